"""Guesses whether `Wallet("bob")` is another object than `Wallet("ann")`, until the question of _sharing is answered.

It compares the constants that the constructor takes from its arguments, and that no method assigns. It reads bytecode,
so it misses cases, such as `self.owner = owner or "house"` since Python 3.12. Only the key keeps objects apart.
The guess stays because existing programs and their records rely on it, and it gets no further case.
"""

import builtins
import dataclasses
import dis
import functools
import inspect
import re
import sys
from collections.abc import Collection, Iterator
from pathlib import PurePath
from types import CodeType, FunctionType, ModuleType
from typing import Any

from . import _objects
from ._function import describe, is_constant

_MAX_DEPTH = 3
_CONSTRUCTORS = ("__init__", "__post_init__", "__new__")
_IDS = ("pk", "id")
# A service object that is made for each request or attempt has such attributes.
_OF_AN_ATTEMPT = re.compile(
    r"(\A|_)((request|req|trace|span|correlation|attempt|run|worker|delivery|invocation)_?(id|uuid)|traceparent"
    r"|attempts?|retry|retries|deadline|timeout|now|timestamp|started|received|pid|hostname)(_(at|s|ms|count))?\Z",
    re.IGNORECASE,
)


class Identity:
    """Finds the parts of the objects that a decorated function is bound to."""

    def __init__(self, function: Any, may_differ: Collection[str]) -> None:
        code = getattr(inspect.unwrap(function), "__code__", None)
        self._package = str(getattr(function, "__module__", "")).partition(".")[0] if code else ""
        self._may_differ = frozenset(may_differ)
        self._assigned = _assigned_in(code) if code else frozenset()

    def parts(self, objects: dict[str, object]) -> Iterator[tuple[str, str]]:
        """Yield names such as `self.owner` with their texts. The fingerprint has the objects that are constants."""
        for name, value in objects.items():
            if not (name in self._may_differ or is_constant(value) or issubclass(type(value), (type, ModuleType))):
                yield from self._parts(value, name, self._assigned, 0)

    def _parts(self, value: Any, path: str, changed: frozenset[str], depth: int) -> Iterator[tuple[str, str]]:
        kind: Any = type(value)
        if is_constant(value):
            yield path, describe(value)
        elif kind.__name__ == "SimpleLazyObject":  # Django's request.user
            yield from self._parts(_objects.attributes(value).get("_wrapped"), path, changed, depth)
        elif depth < _MAX_DEPTH and not issubclass(kind, (list, set)):
            found = _objects.attributes(value)
            given, assigned = _survey(kind, self._package)
            fixed = (given - changed - assigned - self._may_differ) & found.keys()
            # A row is the same row whatever its other columns have.
            for name in [name for name in fixed if name in _IDS and found[name] is not None] or fixed:
                if not (name.startswith("__") or _OF_AN_ATTEMPT.search(name)):
                    yield from self._parts(found[name], f"{path}.{name}", changed | assigned, depth + 1)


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


def _primary_key(kind: Any) -> frozenset[str]:
    """Return its attributes for a model of Django or SQLAlchemy, and none for any other class."""
    if name := getattr(getattr(inspect.getattr_static(kind, "_meta", None), "pk", None), "attname", None):
        return frozenset([name])
    return (
        frozenset(column.key for column in kind.__mapper__.primary_key) if hasattr(kind, "__mapper__") else frozenset()
    )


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
