"""Digests and canonical JSON (RFC 8785). Other languages compute the same, so nothing here may change."""

import contextlib
import hashlib
import json
import math
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Any, NamedTuple

from ._objects import FROZENDICT
from ._tagged import FingerprintWriter, FrozendictWriter, OtherEncoder, ReleasedWriter, class_counts

_MAX_DEPTH = 128
_MAX_EXACT_INT = 2**53
_TAGGED = "tagged "  # no JSON begins so


class Canonical(NamedTuple):
    """A value that is already in canonical form, so that many fingerprints can contain it at little cost."""

    text: str


_PLAIN = frozenset((type(None), bool, int, float, str, list, tuple, dict, Canonical))


def digest(*parts: str | bytes | int) -> str:
    """SHA-256 of texts, each after its length, and of counts."""
    pieces = []
    for part in parts:
        if isinstance(part, int):
            pieces.append(part.to_bytes(8, "big"))
        else:
            data = part.encode() if isinstance(part, str) else part
            pieces += (len(data).to_bytes(8, "big"), data)
    return hashlib.sha256(b"".join(pieces)).hexdigest()


def run_fingerprint(value: object, other: OtherEncoder | None = None, released: bool = False) -> str:
    if value is None:
        return digest("hapax-run-v1", "none")
    if isinstance(value, str) and (released or not class_counts(value)):
        return digest("hapax-run-v1", "text", value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return digest("hapax-run-v1", "bytes", bytes(value))
    return digest("hapax-run-v1", "json", canonical(value, other, released).text)


def canonical(
    value: object, other: OtherEncoder | None = None, released: bool = False, takes_frozendict: bool = True
) -> Canonical:
    """Return the canonical form of a value.

    A value that is not JSON gets a form that only Python computes. `released` gives the form of v0.4.
    """
    with contextlib.suppress(TypeError, ValueError):
        return Canonical(_canonical(value, 0, not released))
    try:
        form = (ReleasedWriter if released else FingerprintWriter)(other).write(value)
    except TypeError:
        if released or not (FROZENDICT and takes_frozendict):
            raise
        form = FrozendictWriter(other).write(value)
    return Canonical(_TAGGED + json.dumps(form, sort_keys=True, allow_nan=False))


def is_json(value: object) -> bool:
    try:
        return bool(_canonical(value, 0))
    except (TypeError, ValueError):
        return False


def canonical_body(body: bytes) -> bytes | None:
    """Return the canonical form, or None if two different requests could have the same one."""
    try:
        value = json.loads(body.decode(), parse_float=_exact, parse_int=_exact, object_pairs_hook=_unique)
        return _canonical(value, 0).encode()
    except (ValueError, ArithmeticError, RecursionError):
        return None


def _canonical(value: object, depth: int, exact: bool = False) -> str:
    if exact and type(value) not in _PLAIN and class_counts(value):
        raise TypeError(f"a {type(value).__name__} is more than its JSON")
    if isinstance(value, str):
        return encode_basestring(value)
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    if type(value) is int and abs(value) <= _MAX_EXACT_INT:
        return repr(value)
    if isinstance(value, int):
        return _number(_exact(int.__repr__(value)))
    if isinstance(value, float):
        return _number(value)
    if isinstance(value, Canonical):
        return value.text
    if depth >= _MAX_DEPTH:
        raise ValueError(f"a fingerprint may be nested at most {_MAX_DEPTH} deep")
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(_canonical(item, depth + 1, exact) for item in value) + "]"
    if isinstance(value, dict):
        if not all(isinstance(name, str) for name in value):
            raise TypeError("the keys of a dict in a fingerprint must be text")
        names = sorted(value, key=lambda name: name.encode("utf-16-be"))
        pairs = (f"{_canonical(name, 0, exact)}:{_canonical(value[name], depth + 1, exact)}" for name in names)
        return "{" + ",".join(pairs) + "}"
    raise TypeError(f"a fingerprint must be text, bytes or JSON, but this one has a {type(value).__name__}")


def _number(value: float) -> str:
    """Write a number as ECMAScript does."""
    if not math.isfinite(value):
        raise ValueError(f"a fingerprint must be JSON, which has no {value}")
    if value == 0:
        return "0"
    text = float.__repr__(value)
    if 1e-6 <= abs(value) < 1e21:
        return format(Decimal(text), "f").removesuffix(".0")
    return text.replace("e-0", "e-")


def _exact(token: str) -> float:
    value = float(token)
    if Decimal(repr(value)) != Decimal(token):
        raise ValueError(f"{token} has more digits than JSON keeps in every language: pass it as text")
    return value


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    value = dict(pairs)
    if len(value) != len(pairs):
        raise ValueError("a name is in an object twice")
    return value
