"""What a compiled annotation depends on, so that it can be used again while nothing of that has changed."""

import collections
import re
import types
from collections.abc import Mapping
from typing import Any, NamedTuple

Names = Mapping[str, Any]

_MISSING = object()
_PATH = re.compile(r"[^\W\d]\w*(?:\s*\.\s*\w+)*")
_TYPING = ("types", "typing", "typing_extensions")


class _Binding(NamedTuple):
    scopes: tuple[Names, ...]
    ends_in_function: bool  # the names of the function come last. They differ from call to call, and are not kept
    name: str
    attributes: tuple[str, ...]


class Bindings:
    """The value of each name that the strings of an annotation use, and the fields of its pydantic models.

    Evaluating the strings again would cost a good part of what compiling does.
    """

    def __init__(self) -> None:
        self.is_complete = True  # nothing else can change the result
        self.uses_function = False
        self._values: list[tuple[_Binding, object]] = []
        self._seen: set[object] = set()
        self._fields: dict[Any, list[tuple[str, object]]] = {}

    def add_source(self, source: str, names: Names, of_function: Names) -> None:
        """Note the names in a string that is evaluated with `names`."""
        scopes, ends_in_function = _scopes(names, of_function)
        self.is_complete &= "(" not in source  # a call may return anything
        for path in _PATH.findall(source):
            name, *attributes = (part.strip() for part in path.split("."))
            binding = _Binding(scopes, ends_in_function, name, tuple(attributes))
            value = _look_up(binding, of_function)
            self.is_complete &= _is_immutable(value)  # an item of a dict may be another one later
            self.uses_function |= ends_in_function
            if (key := (*map(id, scopes), ends_in_function, path)) not in self._seen:
                self._seen.add(key)
                self._values.append((binding, value))

    def add_model(self, model: Any) -> None:
        """pydantic builds the fields of a model again when a name has been defined late."""
        self._fields[model] = _fields_of(model)

    def hold(self, of_function: Names) -> bool:
        """Whether each name still has its value for a function with these names."""
        if not self.is_complete or any(_look_up(one, of_function) is not value for one, value in self._values):
            return False
        return all(_fields_of(model) == fields for model, fields in self._fields.items())


def _scopes(names: Names, of_function: Names) -> tuple[tuple[Names, ...], bool]:
    if names is of_function:
        return (), True
    if not isinstance(names, collections.ChainMap):
        return (names,), False
    outer, ends_in_function = _scopes(names.maps[-1], of_function)
    return (*names.maps[:-1], *outer), ends_in_function


def _look_up(binding: _Binding, of_function: Names) -> object:
    scopes, ends_in_function, name, attributes = binding
    if ends_in_function:
        scopes = (*scopes, *getattr(of_function, "maps", (of_function,)))  # a ChainMap itself is several times slower
    for scope in scopes:
        if name in scope:
            value = scope[name]
            break
    else:
        return _MISSING
    try:
        for attribute in attributes:
            value = getattr(value, attribute)
    except Exception:  # a lazy module may raise anything
        return _MISSING
    return value


def _is_immutable(value: object) -> bool:
    if value is _MISSING or value is None or isinstance(value, (type, str, types.ModuleType)):
        return True
    return type(value).__module__ in _TYPING and not isinstance(value, types.SimpleNamespace)


def _fields_of(model: Any) -> list[tuple[str, object]]:
    return [(name, (id(field.annotation), field.annotation)) for name, field in model.model_fields.items()]
