"""The encoding of a stored response: docs/internals/format/operation.md, "HTTP"."""

import functools
import io
from enum import IntEnum
from typing import NamedTuple

Headers = list[tuple[str, str]]  # decoded as Latin-1, as in WSGI

MAX_RESULT_BYTES = (4 << 20) - 256
MAGIC = b"\xf1HR\x01"
NEVER_STORED = frozenset(
    {"Connection", "Content-Length", "Date", "Idempotency-Replayed", "Keep-Alive", "Proxy-Authenticate"}
    | {"Proxy-Authentication-Info", "Proxy-Authorization", "Proxy-Connection", "Set-Cookie", "Set-Cookie2"}
    | {"Te", "Trailer", "Transfer-Encoding", "Upgrade"}
)


class Reason(IntEnum):
    """Why an operation has ended without a stored response."""

    TOO_LARGE = 1
    EXCLUDED = 2
    STREAMED = 3
    ABORTED = 4
    NEVER_RAN = 5


class Response(NamedTuple):
    status: int
    headers: Headers
    body: bytes
    reason: Reason | None = None


@functools.lru_cache(256)
def canonical_name(name: str) -> str:
    return "-".join(map(str.capitalize, name.split("-")))


def has_body(status: int) -> bool:
    return status not in (204, 304)


def encode_done(reason: Reason, status: int = 0) -> bytes:
    return MAGIC + b"\x02" + _number(status) + bytes([reason])


def encode(status: int, headers: Headers, body: bytes) -> bytes:
    """The names of the headers must be canonical."""
    grouped: dict[str, list[str]] = {}
    for name, value in headers:
        grouped.setdefault(name, []).append(value)
    out = [MAGIC, b"\x01", _number(status), _number(len(grouped))]
    for name, values in sorted(grouped.items()):
        out += (_text(name), _number(len(values)), *map(_text, values))
    return b"".join((*out, _number(len(body)), body))


def decode(data: bytes) -> Response:
    """Raise ValueError unless `data` is exactly what `encode` or `encode_done` would write."""
    source = io.BytesIO(data)

    def number() -> int:
        value = 0
        for shift in range(0, 28, 7):
            if not (byte := source.read(1)):
                break
            value |= (byte[0] & 0x7F) << shift
            if byte[0] < 0x80:
                return value
        raise ValueError("the stored response is malformed")

    kind, status = source.read(5)[4:], number()
    if kind == b"\x02":
        reason = Reason(number())
        response, valid = Response(status, [], b"", reason), encode_done(reason, status) == data
    else:
        headers: Headers = []
        for _ in range(number()):
            name = source.read(number()).decode("latin-1")
            headers += ((name, source.read(number()).decode("latin-1")) for _ in range(number()))
        response = Response(status, headers, source.read(number()))
        valid = (
            encode(status, headers, response.body) == data
            and status >= 200
            and (has_body(status) or not response.body)
            and all(name and name == canonical_name(name) and name not in NEVER_STORED for name, _ in headers)
        )
    if not valid or status > 999:
        raise ValueError("the stored response is malformed")
    return response


def _number(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _number(value >> 7)


def _text(text: str) -> bytes:
    return _number(len(text)) + text.encode("latin-1")
