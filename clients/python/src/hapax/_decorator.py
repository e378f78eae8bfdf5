"""Turns a call of a decorated function into the arguments of `run`."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Collection, Iterator
from types import FunctionType, MethodType
from typing import Any, NamedTuple

from . import _earlier
from ._annotation import Annotation, return_hint
from ._call import Call, Fingerprint, cleared_fields, constants_of, own_fingerprint, receiver_of, subclass_of
from ._digest import digest, run_fingerprint
from ._function import name_of
from ._identity import Identity, Part, StandIn
from ._marks import Doubt, Marks
from ._namesakes import Namesake, Runs
from ._result import Result
from ._run import annotation_of

_ADVICE = (
    "If these objects do different things, put what tells them apart into the key. If they do the same, name those "
    "attributes or variables in may_differ="
)


class Invocation(NamedTuple):
    arguments: dict[str, Any]  # for `run`
    namesakes: list[Namesake]

    def value(self, result: Result) -> Any:
        for namesake in self.namesakes if result.replayed else ():
            namesake.check_replay(self.arguments["key"])
        return result.value


class Decorated:
    def __init__(
        self,
        function: Callable[..., Any],
        key: Callable[..., str],
        fingerprint: Callable[..., object] | None,
        name: str | None,
        may_differ: Collection[str],
        options: dict[str, Any],
        runs: Runs,
    ) -> None:
        if not callable(key) or not callable(fingerprint or key):
            raise TypeError("key and fingerprint must be functions, which get the arguments of the decorated function")
        if name is not None and not (isinstance(name, str) and name):
            raise TypeError(f"name must be text that is not empty, not {name!r}")
        if isinstance(may_differ, str) or not all(isinstance(one, str) and one.isidentifier() for one in may_differ):
            raise TypeError(f"may_differ must be a list of names, such as ['request_id'], not {may_differ!r}")
        self._identity = Identity(function, may_differ)
        self._namesakes_count = not may_differ  # they compare the whole state
        self._function, self._key, self._fingerprint = function, key, fingerprint
        self._options, self._runs, self._has_name = options, runs, bool(name)
        self._signature = inspect.signature(function)
        # With the name, a refund never gets the value of the payment that has the same key and arguments.
        self._name = name or name_of(function)
        self._hint = ". The function's module, name and captured constants count too, unless it has name=" * (not name)
        self._namesake = Namesake(function, None if name else self._name, runs)

    @functools.cached_property
    def _annotation(self) -> Annotation:
        """It is read at the first call, because a class in it may be defined after the function."""
        returns = self._options.get("returns")
        return Annotation(return_hint(self._function)) if returns is None else annotation_of(returns)

    def invocation(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Invocation:
        bound = self._signature.bind(*args, **kwargs)
        bound.apply_defaults()
        who, namesakes = self._name + subclass_of(self._function, bound), [self._namesake]
        key = self._key(*bound.args, **bound.kwargs)
        parts = self._captured_parts()
        receiver = receiver_of(self._function, bound)
        if self._fingerprint:
            content = self._fingerprint(*bound.args, **bound.kwargs)
            fingerprint = self._of_content(who, content)
            if receiver and not _uses_self(self._key, key, bound) and not _uses_self(self._fingerprint, content, bound):
                parts += self._identity.parts(receiver, bound.arguments[receiver], is_certain=False)
        elif receiver:
            who += f" on {constants_of(bound.arguments[receiver])}"
            namesakes.append(Namesake(bound.arguments[receiver], who, self._runs, is_receiver=True))
            fingerprint = self._of_arguments(who, Call(bound, receiver))
            if not _uses_self(self._key, key, bound):
                parts += self._identity.parts(receiver, bound.arguments[receiver], is_certain=True)
        else:
            fingerprint = self._of_arguments(who, Call(bound))
        marks = self._marks(parts, has_run=namesakes[-1].has_run(key))
        if not self._fingerprint:
            marks = marks.with_doubts(cleared_fields(one for name, one in bound.arguments.items() if name != receiver))

        def fn(operation: object) -> Any:
            for namesake in namesakes:
                namesake.note_run(key)
            return self._function(*args, **kwargs)

        fingerprint = fingerprint._replace(marks=marks)
        arguments = {"key": key, "fn": fn, "fingerprint": fingerprint, "returns": self._annotation}
        return Invocation(self._options | arguments, namesakes if self._namesakes_count else [])

    def _captured_parts(self) -> list[Part]:
        """Those of the object of a bound method, or of what a closure captures, unless `key` captures it too."""
        in_key = {id(one) for one in _variables(self._key).values()}
        objects = {name: one for name, one in _variables(self._function).items() if id(one) not in in_key}
        return [part for name, one in objects.items() for part in self._identity.parts(name, one, not self._has_name)]

    def _marks(self, parts: list[Part], has_run: bool) -> Marks:
        marks = Marks.of(((part.name, part.text) for part in parts if part.is_certain), _ADVICE)
        if not (others := sorted(part for part in parts if not part.is_certain)):
            return marks
        names = ", ".join(part.name for part in others)
        warning = "" if has_run else f"by a {self._name} with other data in one of {names}. {_ADVICE}"
        return marks.with_doubts([Doubt("state", digest(*(text for part in others for text in part[:2])), warning)])

    def _of_arguments(self, who: str, call: Call) -> Fingerprint:
        def earlier() -> Iterator[str]:
            try:
                versions = [call.as_released(), call]
            except (TypeError, ValueError):
                versions = [call]
            for without in call.additions():
                if len(call.values) == len(call.parameters) and len(versions) > 1:  # v0.3 counted `self` too
                    yield from _earlier.decorator_fingerprints(self._function, versions[0], without)
                yield from (version.fingerprint(who, without) for version in versions)

        return Fingerprint(call.fingerprint(who), earlier, self._hint)

    def _of_content(self, who: str, content: object) -> Fingerprint:
        def earlier() -> Iterator[str]:
            released = run_fingerprint(content, released=True)
            yield own_fingerprint(who, released)
            yield _earlier.decorator_fingerprint(self._function, released)

        return Fingerprint(own_fingerprint(who, run_fingerprint(content)), earlier, self._hint)


def _uses_self(function: Callable[..., object], value: object, bound: inspect.BoundArguments) -> bool:
    """Whether the function's value depends on the state of `self`. Then the user has said what tells objects apart."""
    try:
        return bool(function(StandIn(bound.args[0]), *bound.args[1:], **bound.kwargs) != value)
    except Exception:
        return True


def _variables(function: Any) -> dict[str, object]:
    if type(function) is MethodType:
        return {"self": function.__self__}
    if not hasattr(function, "__qualname__"):  # a partial, or an object with __call__
        return {"self": function}
    found: dict[str, object] = {}
    if type(function := inspect.unwrap(function)) is FunctionType:
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with contextlib.suppress(ValueError):  # the variable has no value yet
                found[name] = cell.cell_contents
    return found
