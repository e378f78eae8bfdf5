"""A digest of the data in any object, which is the same in each process for an object that was made in the same way.

It leaves out what seldom names a caller and often differs: floats, times, and the numbers inside a library's object.
"""

import contextlib
import enum
import functools
import re
from collections import deque
from collections.abc import Callable, Iterator
from decimal import Decimal
from itertools import islice
from pathlib import PurePath
from types import FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any
from uuid import UUID

from ._digest import digest
from ._function import captured, describe
from ._objects import attributes

_MAX_VALUES = 1000  # each call pays for them
_MAX_LIBRARY_DEPTH = 4  # the headers of an HTTP client are within it, and the sockets of its pool are not
_TEXTS = (str, bytes, UUID, PurePath)
_ID = re.compile(r"(\A|_)(id|pk)\Z")
_WITHOUT_CALLERS = ("hapax", "logging", "asyncio")  # packages


def contents(value: object, is_own: Callable[[type], bool]) -> str:
    """This runs no code of the value's class, because that would evaluate a lazy proxy."""
    texts, seen = set(), set()
    values: list[tuple[str, Any, int]] = [("", value, 0)]  # the path, and the depth inside a library's object
    for path, one, depth in values:  # the nearest first
        kind = type(one)
        with contextlib.suppress(Exception):  # another thread may change the value
            is_number = issubclass(kind, (int, Decimal, enum.Enum))
            if issubclass(kind, _TEXTS) or (is_number and (not depth or _ID.search(path))):
                texts.add(f"{path}={describe(one)}")
            elif not is_number and depth <= _MAX_LIBRARY_DEPTH and id(one) not in seen:
                seen.add(id(one))
                inner = depth + bool(depth or not (is_own(kind) or _is_plain(kind)))
                parts = islice(_parts(one, in_library=bool(depth)), _MAX_VALUES - len(values))
                values += ((f"{path}.{name}", part, inner) for name, part in parts)
    return digest(*(text.encode(errors="backslashreplace") for text in sorted(texts)))


def _is_plain(kind: type) -> bool:
    containers = (dict, list, tuple, set, frozenset, deque, SimpleNamespace)
    return issubclass(kind, (*containers, FunctionType, MethodType, functools.partial))


def _parts(value: Any, in_library: bool) -> Iterator[tuple[object, object]]:
    kind = type(value)
    if issubclass(kind, (type, ModuleType)) or str(kind.__module__).partition(".")[0] in _WITHOUT_CALLERS:
        return
    if issubclass(kind, dict):
        for name, item in dict.items(value):
            if not in_library:
                yield "key", name
            if not (in_library and callable(item)):  # a table of callbacks would use up the limit
                yield name if type(name) is str else describe(name), item
    elif base := next((base for base in (list, tuple, deque) if issubclass(kind, base)), None):
        yield from enumerate(base.__iter__(value))
    elif kind in (set, frozenset):
        yield from enumerate(sorted(value, key=describe) if len(value) < _MAX_VALUES else [len(value)])
    elif kind is FunctionType:
        yield from () if in_library else enumerate(captured(value))
    elif kind is MethodType:
        yield "self", value.__self__
    elif kind is functools.partial:
        yield from enumerate((value.func, value.args, value.keywords))
    else:
        yield from (item for item in attributes(value).items() if item[0] != "_pool_id")  # redis-py's is random
