"""Tells apart functions that have one fingerprint, such as the bound methods of two objects of one class.

The state of an object cannot be in a fingerprint, because a retry must be recognised after the state has changed.
So a process remembers which function has run a key, and does not replay the value to another function.
"""

import contextlib
import functools
import gc
import inspect
import weakref
from collections import OrderedDict
from collections.abc import Callable, Iterable
from itertools import islice
from types import FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from ._errors import KeyReused
from ._function import MAX_DEPTH, captured, describe
from ._objects import attributes

_MAX_KEYS = 10_000
_MAX_VALUES = 500  # a closure may be decorated for each request, and may reach the whole application


class _Run(NamedTuple):
    """The function, or the object of the method, that has run a key last."""

    subject: Callable[[], object]  # a weak reference
    first_state: int


Runs = OrderedDict[tuple[str, str], _Run]  # by name and key


class Namesake:
    """A decorated function, or the object of a decorated method. Without a `name`, nothing is compared."""

    def __init__(self, subject: object, name: str | None, runs: Runs, is_receiver: bool = False) -> None:
        self._subject, self._runs = subject, runs
        self._name = name if name and any(True for _ in _parts(subject)) else ""
        self._first_state = hash(tuple(_state(subject))) if self._name else 0
        self._is_receiver = is_receiver

    def note_run(self, key: str) -> None:
        if not self._name:
            return
        self._runs.pop((self._name, key), None)
        with contextlib.suppress(TypeError):  # a class with __slots__ may allow no weak reference
            self._runs[self._name, key] = _Run(self._reference(), self._first_state)
        if len(self._runs) > _MAX_KEYS:
            self._runs.popitem(last=False)

    def has_run(self, key: str) -> bool:
        """Whether this very function or object has run the key, whatever its state is now."""
        run = self._runs.get((self._name, key))
        return run is not None and run.subject() is self._subject

    def check_replay(self, key: str) -> None:
        """Raise KeyReused if the value is that of another function or object which is still in use."""
        run = self._runs.get((self._name, key))
        if not run or not self._differs(run.subject(), run.first_state):
            return
        gc.collect()  # the function of an earlier request may be garbage, and then this call is its retry
        if run.subject() is not None:
            raise KeyReused(
                f"{key!r} has the value of another {self._name}, which is bound to another object or captures one. "
                "Give each its own keys. If they do the same, name what differs in may_differ=",
                key=key,
                operation_id=key,
            )

    def _reference(self) -> Callable[[], object]:
        if self._is_receiver:
            return weakref.ref(self._subject)
        namesake = weakref.ref(self)  # it lives as long as the decorated function
        return lambda: getattr(namesake(), "_subject", None)

    def _differs(self, other: object, first_state: int) -> bool:
        """Objects that were equal at first, or are equal now, stand for the same thing."""
        if other is None or other is self._subject or first_state == self._first_state:
            return False
        return _state(other) != _state(self._subject) and not _same_entity(other, self._subject)


def _same_entity(one: object, other: object) -> bool:
    """Two objects for one row of a database are equal, whatever each has loaded."""
    try:
        return (one == other) is True
    except Exception:
        return False


def _state(function: object) -> list[int]:
    """Hash the values that a function reaches, the nearest first."""
    values = [function]
    for value in values:
        with contextlib.suppress(Exception):  # for example if another thread changes the value
            values += islice(_parts(value), _MAX_VALUES - len(values))
    return [_hash(value) for value in values]


def _hash(value: object) -> int:
    """Hash a value without its parts."""
    try:
        return hash(describe(value, MAX_DEPTH))
    except Exception:  # for example from the __repr__ of a subclass
        return 0


def _parts(value: Any) -> Iterable[object]:
    """This runs no code of the value's class, because that would evaluate a lazy proxy."""
    kind = type(value)
    if kind in (str, bytes, int, float, bool, type(None)) or issubclass(kind, (type, ModuleType)):
        return
    if kind is MethodType:
        yield from (value.__self__, value.__func__)
    elif kind is FunctionType:
        yield from captured(inspect.unwrap(value))
    elif kind is functools.partial:
        yield from (value.func, value.args, value.keywords)
    elif issubclass(kind, dict):
        yield from (part for item in dict.items(value) for part in item)
    elif issubclass(kind, (list, tuple)):
        yield from list.__iter__(value) if issubclass(kind, list) else tuple.__iter__(value)
    elif kind in (set, frozenset):
        yield from sorted(islice(value, _MAX_VALUES), key=_hash)
    else:
        yield from _parts(attributes(value))
