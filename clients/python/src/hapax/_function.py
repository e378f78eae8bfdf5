"""What a function is, and whether it can be the body of an operation."""

import contextlib
import dataclasses
import datetime
import enum
import functools
import inspect
import sys
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path, PurePath
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any
from uuid import UUID

from ._signature import signature_of

MAX_DEPTH = 6  # closures can refer to each other
IMMUTABLE = (type(None), str, bytes, int, float, Decimal, UUID, PurePath, datetime.date, datetime.timedelta)
_NOT_PLAIN = inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR


def check_kind(function: Any, may_be_async: bool) -> None:
    """Raise TypeError if a call would not run the function's body."""
    if not callable(function):
        raise TypeError(f"expected a function, not {type(function).__name__}: pass the function without calling it")
    for body in function, type(function).__call__:
        if inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body):
            raise TypeError(f"{function!r} is a generator function, which has no value to store: return a list")
        if inspect.iscoroutinefunction(body) and not may_be_async:
            raise TypeError(f"{function!r} is a coroutine function: use hapax.AsyncClient")


def check_arguments(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """Raise TypeError if the function does not take these arguments."""
    try:
        signature = signature_of(function, follow_wrapped=False)  # a wrapper may add arguments
    except ValueError:  # some functions in C have no signature
        return
    signature.bind(*args, **kwargs)


def check_body(function: Any, may_be_async: bool) -> None:
    """Raise TypeError unless `run` can call the function."""
    code = function.__code__ if type(function) is FunctionType else None
    if code and code.co_argcount == 1 and not code.co_kwonlyargcount and not code.co_flags & _NOT_PLAIN:
        return  # the usual case, without the cost of inspect.signature
    check_kind(function, may_be_async)
    try:
        check_arguments(function, (None,), {})
    except TypeError as error:
        raise TypeError(f"the function must take one argument, as in `lambda op: ...`: {error}") from None


def name_of(function: Any) -> str:
    """Tell a function from all others, in every process. At the top of a module, this is such as `billing.pay`."""
    if not hasattr(function, "__qualname__"):
        raise TypeError(f"{function!r} has no name of its own: pass name=")
    return describe(function) if type(function) is MethodType else _describe_function(function, 0)


def describe(value: Any, depth: int = 0) -> str:
    """Return a text that is the same in every process. For an object that can change, that is the name of its class.

    Stored fingerprints depend on these texts, so they may not change.
    """

    def each(*values: Any) -> list[str]:
        return [describe(one, depth + 1) for one in values] if depth < MAX_DEPTH else []

    kind = type(value)  # isinstance would evaluate a lazy proxy, such as Flask's request
    if issubclass(kind, enum.Enum):
        return f"{full_name(kind)}.{value.name}"
    if issubclass(kind, IMMUTABLE):
        return repr(value)
    if issubclass(kind, ModuleType):
        return _module_name(vars(value))
    if issubclass(kind, tuple):
        return f"({','.join(each(*value))})"
    if issubclass(kind, frozenset):
        return f"{{{','.join(sorted(each(*value)))}}}"
    if issubclass(kind, functools.partial):
        return f"partial({','.join(each(value.func, value.args, *sorted(value.keywords.items())))})"
    if kind is MethodType:
        return ":".join(each(value.__self__, value.__func__))
    if kind is CodeType:
        return f"code({','.join(each(value.co_code, value.co_names, value.co_consts))})"
    if issubclass(kind, type) or kind is type(len):
        return full_name(value)
    if kind is FunctionType or type(inspect.getattr_static(value, "__wrapped__", None)) is FunctionType:
        return _describe_function(value, depth)
    if dataclasses.is_dataclass(kind) and value.__dataclass_params__.frozen:
        return f"{full_name(kind)}({','.join(each(*(getattr(value, f.name) for f in dataclasses.fields(kind))))})"
    return full_name(kind)


def _describe_function(function: Any, depth: int) -> str:
    parts = [describe(one, depth + 1) for one in captured(inspect.unwrap(function))] if depth < MAX_DEPTH else []
    return full_name(function) + (f"[{','.join(parts)}]" if parts else "")


def captured(function: Any) -> list[object]:
    """What tells a function from others of its name: the variables of a closure, and the code of a lambda."""
    if type(function) is not FunctionType:
        return []
    code = [function.__code__] if function.__code__.co_name == "<lambda>" else []
    return [*code, *(value for name, value in closure_of(function).items() if name != "__class__")]


def closure_of(function: Any) -> dict[str, object]:
    found = {}
    for at, cell in enumerate(getattr(function, "__closure__", None) or ()):
        with contextlib.suppress(ValueError):  # the variable has no value yet
            found[function.__code__.co_freevars[at]] = cell.cell_contents
    return found


def is_in_class(function: Any) -> bool:
    """Whether the function is defined in the body of a class."""
    owner = getattr(function, "__qualname__", "").rpartition(".")[0]
    return bool(owner) and not owner.endswith("<locals>")


def is_constant(value: Any) -> bool:
    if type(value) in (tuple, frozenset):
        return all(map(is_constant, value))
    return issubclass(type(value), (*IMMUTABLE, enum.Enum))


def full_name(value: Any) -> str:
    """The module and the qualified name of a function or a class."""
    module = getattr(value, "__module__", None) or ""
    names = getattr(value, "__globals__", None)  # the class of functions has a descriptor here
    if not isinstance(names, dict) or names.get("__name__") != module:
        names = getattr(sys.modules.get(module), "__dict__", {"__name__": module})
    return f"{_module_name(names)}.{getattr(value, '__qualname__', type(value).__qualname__)}"


def _module_name(names: dict[str, Any]) -> str:
    """Take the globals of a module. The main program gets the name that it has when it is imported."""
    name = str(names.get("__name__"))
    if name not in ("__main__", "__mp_main__"):
        return name
    if (spec := names.get("__spec__")) and spec.name != "__main__":
        return str(spec.name)
    return _script_name(names["__file__"]) if names.get("__file__") else "__main__"


@functools.cache
def _script_name(file: str) -> str:
    path = Path(file).absolute()
    parts = [path.stem]
    for folder in path.parents:
        if parts != ["__main__"] and not (folder / "__init__.py").exists():
            break
        parts.insert(0, folder.name)
    return ".".join(parts)
