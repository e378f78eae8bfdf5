"""What tells an object from the others of its class in every process, such as the owner of `Wallet("bob")`.

Its whole state will not do: a balance or a counter differs between an attempt and its retry. So only the constants are
certain that the constructor takes from its arguments, and that no method assigns. The rest of the state, such as a dict
or an HTTP client, may name a caller or may have changed since the first attempt. It is a reason to warn, not to refuse.
"""

import builtins
import dataclasses
import dis
import enum
import functools
import inspect
import itertools
import re
import sys
from collections.abc import Collection, Iterator
from pathlib import PurePath
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from . import _objects
from ._contents import contents
from ._function import IMMUTABLE, captured, describe

_MAX_DEPTH = 3
_CONSTRUCTORS = ("__init__", "__post_init__", "__new__")
_IDS = ("pk", "id")
# A service object that is made for each request or attempt has such attributes.
_OF_AN_ATTEMPT = re.compile(
    r"(\A|_)((request|req|trace|span|correlation|attempt|run|worker|delivery|invocation)_?(id|uuid)|traceparent"
    r"|attempts?|retry|retries|deadline|timeout|now|timestamp|started|received|pid|hostname)(_(at|s|ms|count))?\Z",
    re.IGNORECASE,
)


class Part(NamedTuple):
    name: str
    text: str
    is_certain: bool  # another text means another caller


class Identity:
    """Finds the parts of the objects that a decorated function is bound to."""

    def __init__(self, function: Any, may_differ: Collection[str]) -> None:
        code = getattr(inspect.unwrap(function), "__code__", None)
        self._package = str(getattr(function, "__module__", "")).partition(".")[0] if code else ""
        self._may_differ = frozenset(may_differ)
        self._assigned = _assigned_in(code) if code else frozenset()
        self._overwritten, self._appended = _changes_of(code) if code else (frozenset(), frozenset())

    def parts(self, name: str, value: object, is_certain: bool) -> Iterator[Part]:
        """Take `self` or a captured variable."""
        kind = type(value)
        if issubclass(kind, (type, ModuleType)) or (kind is FunctionType and not captured(value)):
            return
        if not self._is_ignored(name, value) and not (is_certain and _is_constant(value)):  # the fingerprint has those
            yield from self._parts(value, name, is_certain, self._assigned, 0)

    def _is_ignored(self, name: str, value: object) -> bool:
        return name in self._may_differ or (name in self._appended and issubclass(type(value), (list, set)))

    def _parts(self, value: Any, path: str, is_certain: bool, changed: frozenset[str], depth: int) -> Iterator[Part]:
        kind: Any = type(value)
        if _is_constant(value):
            yield Part(path, describe(value) if is_certain else self._contents(value), is_certain)
            return
        found = _objects.attributes(value)
        given, assigned = _survey(kind, self._package)
        if kind.__name__ == "SimpleLazyObject":  # Django's request.user
            yield from self._parts(found.get("_wrapped"), path, is_certain, changed, depth)
        elif kind.__name__.endswith("Request") and not given and (users := found.keys() & {"user", "_user"}):
            yield from self._parts(found[max(users)], f"{path}.user", False, changed, 0)  # its headers always differ
        elif depth >= _MAX_DEPTH or not (given or self._has_only_attributes(kind)):
            yield Part(path, self._contents(value), False)
        else:
            changed |= assigned
            fixed = (given - changed - self._may_differ) & found.keys()
            # A row is the same row whatever its other columns have.
            ids = [name for name in fixed if name in _IDS and found[name] is not None]
            for name in ids or (fixed if _primary_key(kind) else found.keys() - self._overwritten):
                if not (name.startswith("__") or self._is_ignored(name, found[name]) or _is_method(found[name], value)):
                    counts = is_certain and name in fixed and not _OF_AN_ATTEMPT.search(name)
                    yield from self._parts(found[name], f"{path}.{name}", counts, changed, depth + 1)

    def _has_only_attributes(self, kind: type) -> bool:
        return _is_own(kind, self._package) and not issubclass(kind, (dict, list, tuple))

    def _contents(self, value: object) -> str:
        return contents(value, lambda kind: _is_own(kind, self._package))


def _is_method(member: Any, owner: object) -> bool:
    return type(member) is MethodType and member.__self__ is owner


def _is_constant(value: Any) -> bool:
    if type(value) in (tuple, frozenset):
        return all(map(_is_constant, value))
    return issubclass(type(value), (*IMMUTABLE, enum.Enum))


@functools.lru_cache(maxsize=1000)
def _survey(kind: Any, package: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the attributes that come from the constructor's arguments, and those that a method assigns."""
    if primary_key := _primary_key(kind):
        return primary_key, frozenset()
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


@functools.lru_cache(maxsize=1000)
def _primary_key(kind: Any) -> frozenset[str]:
    """Return its attributes for a model of Django or SQLAlchemy, and none for any other class."""
    if name := getattr(getattr(inspect.getattr_static(kind, "_meta", None), "pk", None), "attname", None):
        return frozenset([name])
    return (
        frozenset(column.key for column in kind.__mapper__.primary_key) if hasattr(kind, "__mapper__") else frozenset()
    )


@functools.lru_cache(maxsize=1000)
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
    """A copy, as in `payment.owner = self.owner`, does not count: it leaves the owner of `self` as it is."""
    steps = list(dis.get_instructions(code))
    names = frozenset(
        store.argval
        for source, target, store in zip(steps, steps[1:], steps[2:], strict=False)
        if store.opname == "STORE_ATTR"
        and not (source.opname == "LOAD_ATTR" and source.argval == store.argval and _loads_local(target, code))
    )
    return names.union(*(_assigned_in(inner) for inner in code.co_consts if isinstance(inner, CodeType)))


@functools.lru_cache(maxsize=1000)
def _changes_of(code: CodeType) -> tuple[frozenset[str], frozenset[str]]:
    """Return the attributes that the function surely assigns, and the collections that it adds to.

    Both differ in each retry, as a balance or a list of sent messages does.
    """
    steps = list(itertools.pairwise(dis.get_instructions(code)))
    return (
        frozenset(step.argval for last, step in steps if step.opname == "STORE_ATTR" and not _loads_local(last, code)),
        frozenset(str(last.argval) for last, step in steps if step.argval in ("append", "add", "extend")),
    )


def _loads_local(step: dis.Instruction, code: CodeType) -> bool:
    """Whether this loads a variable other than `self` and the captured ones."""
    name = step.argval[-1] if isinstance(step.argval, tuple) and "LOAD_FAST" in step.opname else step.argval
    return "LOAD_FAST" in step.opname and name not in ("self", *code.co_freevars)


def _from_arguments(code: CodeType) -> set[str]:
    """Return the attributes that a constructor sets from its arguments alone: `self.owner = name.lower()`.

    One that also uses a global name, as `time.time() + timeout` does, may differ for the same arguments.
    """
    spec = inspect.getargs(code)
    arguments = {*spec.args[1:], spec.varargs, spec.varkw}
    found, uses_argument, uses_other = set(), False, False
    steps = list(dis.get_instructions(code))
    for at, step in enumerate(steps):
        if step.opname == "STORE_ATTR" and uses_argument and not uses_other:
            found.add(step.argval)
            match steps[at + 1 : at + 3]:
                case [target, store] if [target.argval] == spec.args[:1] and store.opname == "STORE_ATTR":
                    continue  # the next target of `self.a, self.b = a, b`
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
