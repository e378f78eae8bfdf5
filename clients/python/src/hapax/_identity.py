"""What tells an object from the others of its class in every process, such as the owner of `Wallet("bob")`.

Its whole state will not do: a balance or a counter differs between an attempt and its retry. So only the attributes
count that the constructor takes from its arguments, and that no method assigns.
"""

import builtins
import dataclasses
import dis
import enum
import functools
import inspect
import sys
from collections.abc import Iterator
from pathlib import PurePath
from types import CodeType, FunctionType
from typing import Any

from . import _objects
from ._function import IMMUTABLE, describe

_MAX_DEPTH = 3
_CONSTRUCTORS = ("__init__", "__post_init__", "__new__")
_IDS = ("pk", "id")


def identity(value: Any, path: str, user: Any) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each part. `user` is the decorated function."""
    code = getattr(inspect.unwrap(user), "__code__", None)
    package = str(getattr(user, "__module__", "")).partition(".")[0]
    return _parts(value, path, package, _assigned_in(code) if code else frozenset(), 0)


def _parts(value: Any, path: str, package: str, changed: frozenset[str], depth: int) -> Iterator[tuple[str, str]]:
    kind: Any = type(value)
    if depth and _is_constant(value):
        yield path, describe(value)
    elif depth < _MAX_DEPTH and not issubclass(kind, (type, FunctionType)):
        found = _objects.attributes(value)
        if kind.__name__ == "SimpleLazyObject":  # Django's request.user
            yield from _parts(found.get("_wrapped"), path, package, changed, depth)
            return
        given, assigned = _survey(kind, package)
        changed |= assigned
        names = [name for name in given - changed if name in found]
        # A row is the same row whatever its other columns have.
        for name in [name for name in names if name in _IDS and found[name] is not None] or names:
            yield from _parts(found[name], f"{path}.{name}", package, changed, depth + 1)


def _is_constant(value: Any) -> bool:
    if type(value) in (tuple, frozenset):
        return all(map(_is_constant, value))
    return issubclass(type(value), (*IMMUTABLE, enum.Enum))


@functools.lru_cache(maxsize=1000)
def _survey(kind: Any, package: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the attributes that come from the constructor's arguments, and those that a method assigns."""
    if primary_key := getattr(getattr(inspect.getattr_static(kind, "_meta", None), "pk", None), "attname", None):
        return frozenset([primary_key]), frozenset()  # a model of Django
    if hasattr(kind, "__mapper__"):  # a model of SQLAlchemy
        return frozenset(column.key for column in kind.__mapper__.primary_key), frozenset()
    given: set[str] = set()
    assigned: set[str] = set()
    # A library's object, such as a request or a connection, differs between attempts in ways that we cannot know.
    for base in (base for base in kind.__mro__ if _is_own(base, package)):
        if _objects.is_model(base):
            given |= {name for name, field in base.model_fields.items() if not field.default_factory}
        elif dataclasses.is_dataclass(base):
            given |= {f.name for f in dataclasses.fields(base) if f.init and f.default_factory is dataclasses.MISSING}
        elif type(constructor := inspect.unwrap(vars(base).get("__init__", object))) is FunctionType:
            given |= _from_arguments(constructor.__code__)
        for name, member in vars(base).items():
            for code in _codes(member) if name not in _CONSTRUCTORS else ():
                assigned |= _assigned_in(code)
    return frozenset(given), frozenset(assigned)


def _is_own(kind: type, package: str) -> bool:
    top = kind.__module__.partition(".")[0]
    folders = PurePath(getattr(sys.modules.get(kind.__module__), "__file__", None) or "").parts
    return top == package or not (top in sys.stdlib_module_names or {"site-packages", "dist-packages"} & {*folders})


def _codes(member: Any) -> list[CodeType]:
    parts: list[Any] = [member.fget, member.fset] if type(member) is property else [member]
    functions = [inspect.unwrap(one) for one in parts if type(one) in (FunctionType, classmethod, staticmethod)]
    return [one.__code__ for one in functions if type(one) is FunctionType]


@functools.lru_cache(maxsize=1000)
def _assigned_in(code: CodeType) -> frozenset[str]:
    names = frozenset(step.argval for step in dis.get_instructions(code) if step.opname == "STORE_ATTR")
    return names.union(*(_assigned_in(inner) for inner in code.co_consts if isinstance(inner, CodeType)))


def _from_arguments(code: CodeType) -> set[str]:
    """Return the attributes that a constructor sets from its arguments alone: `self.owner = name.lower()`.

    One that also uses a global name, as `time.time() + timeout` does, may differ for the same arguments.
    """
    spec = inspect.getargs(code)
    arguments = {*spec.args[1:], spec.varargs, spec.varkw}
    found, uses_argument, uses_other = set(), False, False
    for step in dis.get_instructions(code):
        if step.opname == "STORE_ATTR" and uses_argument and not uses_other:
            found.add(step.argval)
        if step.opname.startswith(("STORE_", "POP_TOP", "POP_JUMP", "RAISE_")):
            uses_argument = uses_other = False
        if "LOAD_FAST" in step.opname or step.opname == "LOAD_DEREF":
            loaded = step.argval if isinstance(step.argval, tuple) else (step.argval,)  # one step may do two things
            uses_argument |= not arguments.isdisjoint(loaded[step.opname.startswith("STORE_") :])
        uses_other |= step.opname == "LOAD_GLOBAL" and not hasattr(builtins, step.argval)
    return found


class StandIn:
    """Takes the place of `self` in a call of `key`. It has only the constants of the object's class."""

    def __init__(self, value: object) -> None:
        self.__value = value

    def __getattr__(self, name: str) -> object:
        found = inspect.getattr_static(type(self.__value), name)
        if name in _objects.attributes(self.__value) or not _is_constant(found):
            raise AttributeError(name)
        return found
