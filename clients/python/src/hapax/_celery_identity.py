"""The key and the fingerprint of a task's call."""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator
from typing import Any
from uuid import UUID

from kombu.utils import json as celery_json

from . import _earlier
from ._call import Call, Fingerprint
from ._digest import json_part, run_fingerprint
from ._function import check_arguments, describe
from ._log import log
from ._lost_id import check_key
from ._marks import Marks
from ._objects import attributes
from ._signature import signature_of

FIRST_ARGUMENTS = "hapax_first_arguments"  # a header of a retry, which may have other arguments


class Identity:
    """Asks a task's options and methods which operation a call is. `base` has the methods that count as not set."""

    def __init__(self, task: Any, base: Any) -> None:
        self._task, self._base = task, base

    def option(self, name: str) -> Any:
        """Return the function of `key=` or `fingerprint=`. It gets the task only if its first parameter is `self`."""
        options = vars(type(self._task))
        function = options.get(f"hapax_{name}", options.get(name))
        if "_decorated" not in options or not callable(function) or overrides(type(self._task), self._base, name):
            return None
        with contextlib.suppress(ValueError):  # a function in C has no signature
            if next(iter(signature_of(function).parameters), "") == "self":
                return functools.partial(function, self._task)
        return function

    def _apply(self, function: Callable[..., object], args: Any, kwargs: dict[str, Any]) -> object:
        """Call a key or fingerprint function with the task's arguments.

        The task's defaults are added only if the function needs them, so that no stored key changes.
        """
        try:
            check_arguments(function, args, kwargs)
        except TypeError:
            bound = signature_of(self._task.run).bind(*args, **kwargs)
            bound.apply_defaults()
            args, kwargs = bound.args, bound.kwargs
        return function(*args, **kwargs)

    def own_key(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
        key = self._apply(self.option("key") or self._task.idempotency_key, args, kwargs)
        if key is not None and (key == "" or not isinstance(key, (str, int, UUID))):
            raise TypeError(f"idempotency_key must return text that is not empty, an int or a UUID, not {key!r}")
        if key is not None and not self._task.hapax_verbatim_key:
            check_key(str(key), "hapax_verbatim_key")
        return key

    def id_fingerprint(self) -> Fingerprint:
        """Return the fingerprint of a task whose key is its id.

        The arguments go into marks, and not into the fingerprint itself, because stored records have none in theirs.
        """
        request = self._task.request
        first = request.get(FIRST_ARGUMENTS) or (request.headers or {}).get(FIRST_ARGUMENTS)
        if not first:
            args, kwargs = list(request.args or ()), request.kwargs or {}
            own = self.option("fingerprint")
            forms = [self._apply(own, args, kwargs)] if own else self._as_sent_and_by_name(args, kwargs)
            try:
                first = " ".join(run_fingerprint(form, _as_sent_or_pickled) for form in forms)
            except (TypeError, ValueError, RecursionError) as error:
                first = ""
                log.warning(
                    "The arguments of task %s are not compared with those of its copies: %r", self._task.name, error
                )
        setattr(request, FIRST_ARGUMENTS, first)
        texts = tuple(("arguments", one) for one in sorted(first.split()))
        marks = Marks(texts, "fingerprint= chooses the arguments that count")
        return Fingerprint.of(None)._replace(marks=marks)

    def _as_sent_and_by_name(self, args: list[Any], kwargs: dict[str, Any]) -> list[object]:
        with contextlib.suppress(TypeError, ValueError, RecursionError):  # JSON is written only once for both forms
            json_part(dict.fromkeys(kwargs), 1)
            args, kwargs = [json_part(one, 2) for one in args], {name: json_part(kwargs[name], 2) for name in kwargs}
        forms: list[object] = [[args, kwargs]]
        with contextlib.suppress(TypeError):  # a decorator adds arguments, so their names are unknown
            forms.append(signature_of(self._task.run).bind(*args, **kwargs).arguments)
        return forms

    def fingerprint(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Fingerprint:
        own = self.option("fingerprint") or self._task.idempotency_fingerprint
        if getattr(own, "__func__", None) is not self._base.idempotency_fingerprint:
            return Fingerprint.of(self._apply(own, args, kwargs), _as_sent)
        try:
            bound = signature_of(self._task.run).bind(*args, **kwargs)
        except TypeError:  # a decorator adds arguments, so their names are unknown
            return Fingerprint.of([args, kwargs], _as_sent)
        call = Call(bound, other=_as_sent)

        def earlier() -> Iterator[str]:
            yield run_fingerprint([args, kwargs], _as_sent, released=True)
            for version in (released := call.as_released()), call:
                yield from (version.fingerprint(self._task.name, without) for without in version.additions())
            yield from _earlier.task_fingerprints(released)

        return Fingerprint(call.fingerprint(self._task.name), earlier)


def or_of_an_id(own: Fingerprint) -> Fingerprint:
    """Also accept the record of a task whose key was its id."""
    return own._replace(earlier=lambda: itertools.chain([Fingerprint.of(None).current], own.earlier()))


def overrides(task: type, base: type, name: str) -> bool:
    return getattr(task, f"idempotency_{name}") is not getattr(base, f"idempotency_{name}")


def _as_sent(value: object) -> str:
    return str(celery_json.dumps(value, sort_keys=True))


def _as_sent_or_pickled(value: object) -> str:
    """Encode a value as Celery's JSON does, or else by its attributes, because pickle can send any object."""
    try:
        return _as_sent(value)
    except TypeError:
        return run_fingerprint([describe(value), attributes(value)], _as_sent_or_pickled)
