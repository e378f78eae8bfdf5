"""Turns a call of a decorated function into the arguments of `run`."""

import contextlib
import functools
import inspect
import weakref
from collections.abc import Callable, Collection, Iterator
from typing import Any, NamedTuple

from . import _earlier, _sharing
from ._annotation import Annotation, return_hint
from ._call import Call, Fingerprint, constants_of, own_fingerprint, receiver_of, subclass_of
from ._digest import run_fingerprint
from ._errors import key_reused
from ._function import name_of, variables
from ._identity import Identity
from ._marks import Marks
from ._namesakes import Namesake, Runs, has_state
from ._result import Result
from ._run import about, annotation_of
from ._signature import signature_of


class _Guards(NamedTuple):
    """What is compared of the objects that the key does not use."""

    parts: list[tuple[str, str]]  # in every process
    namesakes: list[Namesake]  # in this one


class Invocation(NamedTuple):
    arguments: dict[str, Any]  # for `run`
    namesakes: list[Namesake]

    def value(self, result: Result, prefix: str) -> Any:
        key = self.arguments["key"]
        if result.replayed and any(namesake.has_rival(key) for namesake in self.namesakes):
            with about(key):
                raise key_reused(prefix + key, "the value of another object", _sharing.ADVICE)
        return result.value


class Decorated:
    def __init__(
        self,
        function: Callable[..., Any],
        key: Callable[..., str],
        fingerprint: Callable[..., object] | None,
        name: str | None,
        shared_keys: bool,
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
        if not isinstance(shared_keys, bool):
            raise TypeError(f"shared_keys must be True or False, not {shared_keys!r}")
        self._shared_keys, self._may_differ, self._identity = shared_keys, may_differ, Identity(function, may_differ)
        self._function, self._key, self._fingerprint = function, key, fingerprint
        self._options, self._runs, self._has_name = options, runs, bool(name)
        self._signature = signature_of(function)
        # With the name, a refund never gets the value of the payment that has the same key and arguments.
        self._name = name or name_of(function)
        unnamed = "The function's module, name and captured constants count, unless it has name="
        self._hint = "Two functions cannot share a key" if name else unnamed
        self._namesakes: list[Namesake] = []
        if not (name or shared_keys or may_differ) and variables(function):
            decorated = weakref.ref(self)
            self._namesakes.append(Namesake(lambda: getattr(decorated(), "_unused", None), self._name, runs))

    @property
    def _unused(self) -> dict[str, object]:
        return {} if self._shared_keys else _sharing.unused_variables(self._function, self._key, self._fingerprint)

    @functools.cached_property
    def _annotation(self) -> Annotation:
        """It is read at the first call, because a class in it may be defined after the function."""
        returns = self._options.get("returns")
        return Annotation(return_hint(self._function)) if returns is None else annotation_of(returns)

    def invocation(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Invocation:
        bound = self._signature.bind(*args, **kwargs)
        bound.apply_defaults()
        key = self._key(*bound.args, **bound.kwargs)
        who, captured = self._name + subclass_of(self._function, bound), self._unused
        guards = _Guards([] if self._has_name else list(self._identity.parts(captured)), list(self._namesakes))
        receiver, given = receiver_of(self._function, bound), (bound.args, bound.kwargs)
        ignores_self = receiver and not self._shared_keys and not _sharing.uses_self(self._key, key, *given)
        if self._fingerprint:
            content = self._fingerprint(*bound.args, **bound.kwargs)
            fingerprint = self._of_content(who, content)
            ignores_self = ignores_self and not _sharing.uses_self(self._fingerprint, content, *given)
        else:
            constants = constants_of(bound.arguments[receiver]) if receiver else ""
            who += f" on {constants}" if receiver else ""
            fingerprint = self._of_arguments(who, Call(bound, receiver))
            if constants:
                fingerprint = fingerprint._replace(hint="A frozen `self` counts, unless the method has fingerprint=")
            if ignores_self:
                self._compare_self(who, key, bound, guards)
        if ignores_self:
            _sharing.ask(self._function, {receiver: bound.args[0]}, not self._fingerprint, self._may_differ)
        captured |= self._ignored_by_own_key(key, bound)
        if captured:
            _sharing.ask(self._function, captured, not self._has_name, self._may_differ)

        def fn(operation: object) -> Any:
            for namesake in guards.namesakes:
                namesake.note_run(key)
            return self._function(*args, **kwargs)

        fingerprint = fingerprint._replace(marks=Marks.of(guards.parts, _sharing.ADVICE))
        arguments = {"key": key, "fn": fn, "fingerprint": fingerprint, "returns": self._annotation}
        return Invocation(self._options | arguments, guards.namesakes)

    def _ignored_by_own_key(self, key: str, bound: inspect.BoundArguments) -> dict[str, object]:
        """A key that is a method of the function's object has that object, but may read none of its data."""
        if not inspect.ismethod(self._key) or self._shared_keys or self._fingerprint:
            return {}
        owner = self._key.__self__
        own = {name: value for name, value in variables(self._function).items() if value is owner}
        return {} if not own or _sharing.uses_self(self._key.__func__, key, (owner, *bound.args), bound.kwargs) else own

    def _compare_self(self, who: str, key: str, bound: inspect.BoundArguments, guards: _Guards) -> None:
        receiver, subject = next(iter(bound.arguments.items()))
        if not _sharing.uses_self(self._key, key, bound.args, bound.kwargs, methods_count=True):
            guards.parts.extend(self._identity.parts({receiver: subject}))
        if not self._may_differ and has_state(subject):
            with contextlib.suppress(TypeError):  # a class with __slots__ may allow no weak reference
                guards.namesakes.append(Namesake(weakref.ref(subject), who, self._runs))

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
