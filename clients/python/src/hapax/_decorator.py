"""Turns a call of a decorated function into the arguments of `run`."""

import functools
from collections.abc import Callable, Iterator
from typing import Any

from . import _earlier, _sharing
from ._annotation import Annotation, return_hint
from ._call import Call, Fingerprint, constants_of, own_fingerprint, receiver_of, subclass_of
from ._digest import run_fingerprint
from ._function import name_of
from ._options import check_flags
from ._run import annotation_of
from ._signature import signature_of


class Decorated:
    def __init__(
        self,
        function: Callable[..., Any],
        key: Callable[..., str],
        fingerprint: Callable[..., object] | None,
        name: str | None,
        shared_keys: bool,
        options: dict[str, Any],
    ) -> None:
        if not callable(key) or not callable(fingerprint or key):
            raise TypeError("key and fingerprint must be functions, which get the arguments of the decorated function")
        if name is not None and not (isinstance(name, str) and name):
            raise TypeError(f"name must be text that is not empty, not {name!r}")
        check_flags(shared_keys=shared_keys)
        self._function, self._key, self._fingerprint = function, key, fingerprint
        self._options = options
        self._signature = signature_of(function)
        # With the name, a refund never gets the value of the payment that has the same key and arguments.
        self._name = name or name_of(function)
        unnamed = "The function's module, name and captured constants count, unless it has name="
        self._hint = "Two functions cannot share a key" if name else unnamed
        users = [key, fingerprint] if fingerprint else [key]
        self._check_receiver = None if shared_keys else _sharing.check(function, users, has_name=bool(name))

    @functools.cached_property
    def _annotation(self) -> Annotation:
        """It is read at the first call, because a class in it may be defined after the function."""
        returns = self._options.get("returns")
        return Annotation(return_hint(self._function)) if returns is None else annotation_of(returns)

    def invocation(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Return the arguments for `run`."""
        bound = self._signature.bind(*args, **kwargs)
        bound.apply_defaults()
        key = self._key(*bound.args, **bound.kwargs)
        if self._check_receiver:
            self._check_receiver(bound.arguments["self"])
        who = self._name + subclass_of(self._function, bound)
        if self._fingerprint:
            fingerprint = self._of_content(who, self._fingerprint(*bound.args, **bound.kwargs))
        else:
            receiver = receiver_of(self._function, bound)
            constants = constants_of(bound.arguments[receiver]) if receiver else ""
            fingerprint = self._of_arguments(f"{who} on {constants}" if receiver else who, Call(bound, receiver))
            if constants:
                fingerprint = fingerprint._replace(hint="A frozen `self` counts, unless the method has fingerprint=")

        def fn(operation: object) -> Any:
            return self._function(*args, **kwargs)

        return self._options | {"key": key, "fn": fn, "fingerprint": fingerprint, "returns": self._annotation}

    def _of_arguments(self, who: str, call: Call) -> Fingerprint:
        def earlier() -> Iterator[str]:
            try:
                versions = [call.as_released(), call]
            except TypeError, ValueError:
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
