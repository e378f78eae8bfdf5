"""Turns a call of a decorated function into the arguments of `run`."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from types import FunctionType, MethodType
from typing import Any, NamedTuple

from . import _earlier
from ._annotation import Annotation, return_hint
from ._call import Call, Fingerprint, constants_of, own_fingerprint, receiver_of, subclass_of
from ._digest import run_fingerprint
from ._function import name_of
from ._identity import StandIn, identity
from ._marks import Marks
from ._namesakes import Namesake, Runs
from ._result import Result
from ._run import annotation_of

_ADVICE = (
    "If these objects do different things, put what tells them apart into the key. If they do the same, give the "
    "method a fingerprint=, or the function a name="
)


class Invocation(NamedTuple):
    arguments: dict[str, Any]  # for `run`
    namesakes: list[Namesake]
    told_apart: bool  # the key or the marks depend on the function's objects

    def value(self, result: Result) -> Any:
        for namesake in self.namesakes if result.replayed else ():
            namesake.check_replay(self.arguments["key"], self.told_apart)
        return result.value


class Decorated:
    def __init__(
        self,
        function: Callable[..., Any],
        key: Callable[..., str],
        fingerprint: Callable[..., object] | None,
        name: str | None,
        options: dict[str, Any],
        runs: Runs,
    ) -> None:
        if not callable(key) or not callable(fingerprint or key):
            raise TypeError("key and fingerprint must be functions, which get the arguments of the decorated function")
        if name is not None and not (isinstance(name, str) and name):
            raise TypeError(f"name must be text that is not empty, not {name!r}")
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
        objects = self._bound_objects()
        if self._fingerprint:
            fingerprint = self._of_content(who, self._fingerprint(*bound.args, **bound.kwargs))
        elif receiver := receiver_of(self._function, bound):
            who += f" on {constants_of(bound.arguments[receiver])}"
            namesakes.append(Namesake(bound.arguments[receiver], who, self._runs, is_receiver=True))
            fingerprint = self._of_arguments(who, Call(bound, receiver))
            if not self._is_in_key(key, bound):
                objects[receiver] = bound.arguments[receiver]
        else:
            fingerprint = self._of_arguments(who, Call(bound))
        texts = (text for name, one in objects.items() for text in identity(one, name, self._function))
        marks = Marks.of(texts, _ADVICE)
        fingerprint = fingerprint._replace(marks=marks)

        def fn(operation: object) -> Any:
            for namesake in namesakes:
                namesake.note_run(key)
            return self._function(*args, **kwargs)

        arguments = {"key": key, "fn": fn, "fingerprint": fingerprint, "returns": self._annotation}
        return Invocation(self._options | arguments, namesakes, told_apart=not objects or bool(marks.texts))

    def _bound_objects(self) -> dict[str, object]:
        """The object of a bound method, or those that a closure captures, unless `key` captures them too."""
        if self._has_name:
            return {}
        in_key = {id(one) for one in _variables(self._key).values()}
        return {name: one for name, one in _variables(self._function).items() if id(one) not in in_key}

    def _is_in_key(self, key: str, bound: inspect.BoundArguments) -> bool:
        """Whether the key depends on the state of `self`. Then the user has said what tells the objects apart."""
        try:
            return self._key(StandIn(bound.args[0]), *bound.args[1:], **bound.kwargs) != key
        except Exception:
            return True

    def _of_arguments(self, who: str, call: Call) -> Fingerprint:
        def earlier() -> Iterator[str]:
            try:
                versions = [call.as_released(), call]
            except (TypeError, ValueError):
                versions = [call]
            for without in call.additions():
                if len(call.values) == len(call.parameters) and len(versions) > 1:  # f33a9124 counted `self` too
                    yield from _earlier.decorator_fingerprints(self._function, versions[0], without)
                yield from (version.fingerprint(who, without) for version in versions)

        return Fingerprint(call.fingerprint(who), earlier, self._hint)

    def _of_content(self, who: str, content: object) -> Fingerprint:
        def earlier() -> Iterator[str]:
            released = run_fingerprint(content, released=True)
            yield own_fingerprint(who, released)
            yield _earlier.decorator_fingerprint(self._function, released)

        return Fingerprint(own_fingerprint(who, run_fingerprint(content)), earlier, self._hint)


def _variables(function: Any) -> dict[str, object]:
    if type(function) is MethodType:
        return {"self": function.__self__}
    found: dict[str, object] = {}
    if type(function := inspect.unwrap(function)) is FunctionType:
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with contextlib.suppress(ValueError):  # the variable has no value yet
                found[name] = cell.cell_contents
    return found
