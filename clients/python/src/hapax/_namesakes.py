"""Guesses whether a replay has the value of another object that is in use, until the question of _sharing is answered.

A process remembers which object has run a key, and compares their whole states. Like _identity, that is a guess which
stays because existing programs rely on it, and gets no further case.
"""

import contextlib
import functools
import gc
import inspect
from collections import OrderedDict
from collections.abc import Callable, Iterable
from itertools import islice
from types import FunctionType, MethodType, ModuleType
from typing import Any

from ._function import MAX_DEPTH, captured, describe
from ._objects import attributes

_MAX_KEYS = 10_000
_MAX_VALUES = 500  # a closure may be decorated for each request, and may reach the whole application

Runs = OrderedDict[tuple[str, str], "Namesake"]  # by name and key, who has run it last


class Namesake:
    """The object of a decorated method, or what a function captures. `subject` returns it, or None once it is gone."""

    def __init__(self, subject: Callable[[], object], name: str, runs: Runs) -> None:
        self._subject, self._name, self._runs = subject, name, runs
        self._first_state = hash(tuple(_state(subject())))

    def note_run(self, key: str) -> None:
        self._runs.pop((self._name, key), None)
        self._runs[self._name, key] = self
        if len(self._runs) > _MAX_KEYS:
            self._runs.popitem(last=False)

    def has_rival(self, key: str) -> bool:
        """Whether another object has run the key, and is still in use."""
        first = self._runs.get((self._name, key))
        if not first or first._first_state == self._first_state or not _differs(first._subject(), self._subject()):
            return False
        gc.collect()  # the function of an earlier request may be garbage, and then this call is its retry
        return first._subject() is not None


def _differs(one: object, other: object) -> bool:
    if one is None or one is other or _state(one) == _state(other):
        return False
    try:
        return (one == other) is not True  # two objects for one row of a database are equal, whatever each has loaded
    except Exception:
        return True


def has_state(subject: object) -> bool:
    return any(True for _ in _parts(subject))


def _state(subject: object) -> list[int]:
    """Hash the values that an object reaches, the nearest first."""
    values = [subject]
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
