"""What makes two calls of a decorated function or of a task the same."""

import contextlib
import inspect
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from ._digest import Canonical, canonical, digest, is_json, run_fingerprint
from ._function import describe, full_name, is_in_class
from ._marks import NO_MARKS, Marks
from ._objects import is_model
from ._tagged import OtherEncoder

Parameter = inspect.Parameter

_MAX_SUBSETS = 256
_VARIABLE: dict[object, object] = {Parameter.VAR_POSITIONAL: (), Parameter.VAR_KEYWORD: {}}


class Fingerprint(NamedTuple):
    """The fingerprint for a new record, and the others that a record of the same call may have."""

    current: str
    earlier: Callable[[], Iterable[str]]  # it may end with TypeError or ValueError, for a call that a release refused
    hint: str = ""  # for the message of KeyReused
    marks: Marks = NO_MARKS

    @classmethod
    def of(cls, value: object, other: OtherEncoder | None = None) -> Fingerprint:
        return cls(run_fingerprint(value, other), lambda: [run_fingerprint(value, other, released=True)])

    def others(self) -> list[str]:
        found: dict[str, None] = {}
        with contextlib.suppress(TypeError, ValueError):
            for one in self.earlier():
                found[one] = None
        return [one for one in found if one != self.current]


class Call:
    """The arguments of a call by name, with the defaults. So it does not matter how they were passed.

    Defaults count, because a call is another call after a default has changed. `receiver` is the name of `self`.
    """

    def __init__(
        self,
        bound: inspect.BoundArguments,
        receiver: str = "",
        other: OtherEncoder | None = None,
        released: bool = False,
    ) -> None:
        bound.apply_defaults()
        self._bound, self._receiver, self._released = bound, receiver, released
        self.parameters, self._other = bound.signature.parameters, other
        self.values = {name: value for name, value in bound.arguments.items() if name != receiver}
        self.json: dict[str, Canonical] = {}  # lacks the defaults that cannot be encoded
        for name, value in self.values.items():
            is_default = value is self.parameters[name].default
            try:  # in stored fingerprints, a frozendict is a default that cannot be encoded
                self.json[name] = canonical(value, other, released, takes_frozendict=not is_default)
            except (TypeError, ValueError) as error:
                if not is_default:
                    raise (TypeError if isinstance(error, TypeError) else ValueError)(
                        f"the argument {name!r} cannot be in a fingerprint: {error}. "
                        "Pass its id instead, or choose the fingerprint yourself"
                    ) from None

    def fingerprint(self, function: str, without: Iterable[str] = ()) -> str:
        parts = []
        for name in self.values.keys() - without:
            kind = self.parameters[name].kind
            if name not in self.json:
                parts.append(("default", name, describe(self.values[name])))
            elif kind is Parameter.VAR_KEYWORD:
                parts += (("named", word, self._canonical(one).text) for word, one in self.values[name].items())
            else:
                positional = kind in (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL)
                parts.append(("positional" if positional else "named", name, self.json[name].text))
        return digest("hapax-call-v1", function, "arguments", *itertools.chain(*sorted(parts)))

    def additions(self) -> Iterator[tuple[str, ...]]:
        """Yield each set of parameters that the function may have gained since the first attempt.

        These have their defaults in this call. With more than 8, only the last ones and the small sets are tried.
        """
        names = [name for name in self.values if self._has_default(name)]
        subsets = (subset for size in range(len(names) + 1) for subset in itertools.combinations(names, size))
        last = (tuple(names[start:]) for start in range(len(names)))
        yield from dict.fromkeys(itertools.chain(itertools.islice(subsets, _MAX_SUBSETS), last))

    def as_released(self) -> Call:
        """The call as v0.4 and earlier releases saw it. Raise TypeError or ValueError if they refused it."""
        return Call(self._bound, self._receiver, self._other, released=True)

    def _canonical(self, value: object) -> Canonical:
        return canonical(value, self._other, self._released)

    def _has_default(self, name: str) -> bool:
        parameter = self.parameters[name]
        try:
            return name not in self.json or self.json[name] == self._canonical(
                _VARIABLE.get(parameter.kind, parameter.default)
            )
        except TypeError, ValueError:  # it has no default, or one that cannot be encoded
            return False


def own_fingerprint(function: str, content: str) -> str:
    """The fingerprint of a call for which the user's function has chosen the content."""
    return digest("hapax-call-v1", function, "own", content)


def receiver_of(function: Any, bound: inspect.BoundArguments) -> str:
    """Return "self" or "cls" if the function is a method. An object that is JSON is an argument like the others."""
    name, receiver = next(iter(bound.arguments.items()), ("", None))
    return name if name in ("self", "cls") and is_in_class(function) and not is_json(receiver) else ""


def constants_of(receiver: Any) -> str:
    """Describe an object that cannot change. The state of any other would differ between an attempt and its retry."""
    if is_model(type(receiver)) and receiver.model_config.get("frozen"):
        return describe(tuple(dict(receiver).values()))
    return describe(receiver).removeprefix(full_name(receiver if isinstance(receiver, type) else type(receiver)))


def subclass_of(function: Any, bound: inspect.BoundArguments) -> str:
    """Return the class of `self` or `cls` if it has inherited this method. Two such classes may do different things."""
    name, receiver = next(iter(bound.arguments.items()), ("", None))
    if name not in ("self", "cls"):
        return ""
    kind = full_name(receiver if isinstance(receiver, type) else receiver.__class__)
    return "" if kind == full_name(function).rpartition(".")[0] else f" of {kind}"
