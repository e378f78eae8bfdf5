"""Hapax's own commands on records in memory: docs/commands/idempotency.md. Replies are those of RESP2."""

import itertools
import math
import secrets
from collections.abc import Callable
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from redis.exceptions import ResponseError

_DEFAULT_RETAIN_MS = 7 * 86_400_000
_FLAGS = (b"HOLD", b"RECONCILED", b"FORGET")
_STALE = "STALE The token does not hold this claim"


@dataclass(kw_only=True)
class _Record:
    expires_ms: int


@dataclass(kw_only=True)
class _Once(_Record):
    pass


@dataclass(kw_only=True)
class _Limit(_Record):
    full_ms: Fraction  # when the whole limit is available again


@dataclass(kw_only=True)
class _Idem(_Record):
    fingerprint: bytes
    owner: bytes
    since_ms: int
    result: bytes | None = None


@dataclass(kw_only=True)
class _Dedup(_Record):
    state: bytes = b"claimed"  # or accepted, or released
    token: bytes
    fence: int
    claimed_ms: int
    since_ms: int
    lease_end_ms: int = 0
    retain_ms: int
    hold: bool
    fingerprint: bytes
    attempt: bytes
    label: bytes
    result: bytes | None = None


class Records:
    """Its clock stands still, unless `now_ms` is changed. It is not safe for threads."""

    def __init__(self, now_ms: int) -> None:
        self.now_ms = now_ms
        self._records: dict[bytes, _Record] = {}
        self._fences = itertools.count(1)

    def execute(self, command: bytes, key: bytes, *arguments: bytes) -> Any:
        if command in (b"IDEM", b"DEDUP"):
            command, arguments = command + b"_" + arguments[0], arguments[1:]
        handler: Callable[..., Any] | None = getattr(self, "_do_" + command.decode().lower(), None)
        if not handler:
            raise NotImplementedError(f"a MemoryStore has no {command.decode().replace('_', ' ')}: use a server")
        return handler(key, *arguments)

    def _find[R: _Record](self, key: bytes, kind: type[R]) -> R | None:
        record = self._records.get(key)
        if not record or record.expires_ms <= self.now_ms:
            return None
        if not isinstance(record, kind):
            raise ResponseError("BADRECORD The key has the record of another command")
        return record

    def _do_once(self, key: bytes, ttl_ms: bytes) -> int:
        if self._find(key, _Once):
            return 0
        self._records[key] = _Once(expires_ms=self.now_ms + _positive(ttl_ms))
        return 1

    def _do_limit(self, key: bytes, limit: bytes, window: bytes, cost: bytes) -> list[int]:
        record, window_ms = self._find(key, _Limit), _positive(window)
        unit_ms = Fraction(window_ms, _positive(limit))
        ahead_ms = max(record.full_ms - self.now_ms, Fraction()) if record else Fraction()
        excess_ms = ahead_ms + int(cost) * unit_ms - window_ms
        if allowed := excess_ms <= 0:
            ahead_ms += int(cost) * unit_ms
            self._records[key] = _Limit(expires_ms=self.now_ms + math.ceil(ahead_ms), full_ms=self.now_ms + ahead_ms)
        retry_ms = -1 if int(cost) > int(limit) else max(math.ceil(excess_ms), 0)
        return [int(allowed), max((window_ms - ahead_ms) // unit_ms, 0), retry_ms, math.ceil(ahead_ms)]

    def _do_idem_begin(self, key: bytes, fingerprint: bytes, owner: bytes, ttl_ms: bytes) -> list[bytes]:
        if self._find(key, _Idem):
            return self._do_idem_await(key, fingerprint)
        expires_ms = self.now_ms + _positive(ttl_ms)
        self._records[key] = _Idem(expires_ms=expires_ms, fingerprint=fingerprint, owner=owner, since_ms=self.now_ms)
        return [b"acquired"]

    def _do_idem_await(self, key: bytes, fingerprint: bytes, timeout_ms: bytes = b"0") -> list[bytes]:
        if not (record := self._find(key, _Idem)):
            return [b"missing"]
        if record.fingerprint != fingerprint:
            return [b"conflict"]
        return [b"pending"] if record.result is None else [b"completed", record.result]

    def _do_idem_owns(self, key: bytes, fingerprint: bytes, owner: bytes) -> int:
        record = self._find(key, _Idem)
        return int(bool(record and (record.fingerprint, record.owner, record.result) == (fingerprint, owner, None)))

    def _do_idem_complete(self, key: bytes, fingerprint: bytes, owner: bytes, result: bytes) -> int:
        record = self._find(key, _Idem)
        if (
            not record
            or (record.fingerprint, record.owner) != (fingerprint, owner)
            or record.result not in (None, result)
        ):
            return 0
        record.result = result
        return 1

    def _do_idem_info(self, key: bytes, with_tokens: bytes = b"") -> list[Any] | None:
        if not (record := self._find(key, _Idem)):
            return None
        secret = {"fingerprint": record.fingerprint, "owner": record.owner} if with_tokens else {}
        return _flat(
            state=b"pending" if record.result is None else b"completed",
            age_ms=self.now_ms - record.since_ms,
            ttl_ms=record.expires_ms - self.now_ms,
            result_bytes=len(record.result or b""),
            **secret,
        )

    def _do_get(self, key: bytes) -> bytes | None:
        """Strict mode releases with GET and DELEX, and reads only the end of the value."""
        record = self._find(key, _Idem)
        return record.fingerprint + record.owner + (record.result or b"") if record else None

    def _do_delex(self, key: bytes, if_equal: bytes, value: bytes) -> int:
        return int(self._do_get(key) == value and bool(self._records.pop(key)))

    def _do_set(self, key: bytes, *note: bytes) -> bytes:
        """This is a note, which only an operator reads."""
        return b"OK"

    def _do_dedup_claim(self, key: bytes, lease_ms: bytes, *words: bytes) -> list[Any]:
        options, record, _ = _options(words), self._find(key, _Dedup), _positive(lease_ms)
        fingerprint, attempt = options.get(b"FINGERPRINT", b""), options.get(b"ATTEMPT", b"")
        if record and (refusal := self._refusal(record, fingerprint, attempt)):
            return refusal
        if not record or record.attempt != attempt:
            record = self._records[key] = _Dedup(
                expires_ms=0,
                token=secrets.token_hex(16).encode(),
                fence=next(self._fences),
                claimed_ms=self.now_ms,
                since_ms=self.now_ms,
                retain_ms=int(options.get(b"RETAIN", _DEFAULT_RETAIN_MS)),
                hold=b"HOLD" in options,
                fingerprint=fingerprint or (record.fingerprint if record else b""),
                attempt=attempt,
                label=options.get(b"LABEL", b""),
            )
        self._start_lease(record, lease_ms)
        return [b"claimed", record.token, record.fence]

    def _refusal(self, record: _Dedup, fingerprint: bytes, attempt: bytes) -> list[Any] | None:
        if fingerprint and record.fingerprint and fingerprint != record.fingerprint:
            return [b"conflict"]
        if record.state == b"accepted":
            return [b"duplicate"] if record.result is None else [b"duplicate", record.result]
        if record.state == b"released" and record.attempt == attempt:
            raise ResponseError("STALE This attempt has abandoned its claim")
        if record.state == b"released" or record.attempt == attempt:
            return None
        if self.now_ms < record.lease_end_ms:
            return [b"inflight", record.lease_end_ms - self.now_ms]
        return [b"unknown"] if record.hold else None

    def _start_lease(self, record: _Dedup, lease_ms: bytes) -> None:
        # A client fails an attempt with a lease of 1 ms, and then sleeps. This clock would not move meanwhile.
        record.lease_end_ms = self.now_ms + (0 if _positive(lease_ms) == 1 else int(lease_ms))
        record.expires_ms = record.lease_end_ms + record.retain_ms

    def _do_dedup_renew(self, key: bytes, token: bytes, lease_ms: bytes) -> int:
        record = self._find(key, _Dedup)
        if not record or record.token != token or record.state != b"claimed":
            raise ResponseError(_STALE)
        self._start_lease(record, lease_ms)
        return 1

    def _do_dedup_accept(self, key: bytes, token: bytes, *words: bytes) -> int:
        record = self._settle(key, token, b"accepted", options := _options(words))
        record.result, record.attempt = options.get(b"RESULT"), b""
        return 1

    def _do_dedup_abandon(self, key: bytes, token: bytes, *words: bytes) -> int:
        record = self._settle(key, token, b"released", options := _options(words))
        if b"FORGET" in options:
            record.fingerprint = b""
        return 1

    def _settle(self, key: bytes, token: bytes, state: bytes, options: dict[bytes, bytes]) -> _Dedup:
        record = self._find(key, _Dedup)
        if not record or record.token != token or record.state == b"released":
            raise ResponseError(_STALE)
        if record.state == b"accepted":
            raise ResponseError("SETTLED The token has accepted this claim already")
        if b"RECONCILED" in options and not self._is_unknown(record):
            raise ResponseError("STALE The outcome of this claim is not unknown")
        record.state, record.since_ms, record.lease_end_ms = state, self.now_ms, 0
        record.retain_ms = int(options.get(b"RETAIN", record.retain_ms))
        record.expires_ms = self.now_ms + record.retain_ms
        return record

    def _is_unknown(self, record: _Dedup) -> bool:
        return record.state == b"claimed" and record.hold and self.now_ms >= record.lease_end_ms

    def _do_dedup_info(self, key: bytes, with_tokens: bytes = b"") -> list[Any] | None:
        if not (record := self._find(key, _Dedup)):
            return None
        secret = {name: getattr(record, name) for name in ("token", "fingerprint", "attempt", "result") if with_tokens}
        return _flat(
            state=b"unknown" if self._is_unknown(record) else record.state,
            fence=record.fence,
            lease_ms=max(record.lease_end_ms - self.now_ms, 0),
            accepted_at=record.since_ms if record.state == b"accepted" else 0,
            retain_ms=record.retain_ms,
            ttl_ms=record.expires_ms - self.now_ms,
            age_ms=self.now_ms - record.since_ms,
            hold=int(record.hold),
            claimed_at=record.claimed_ms,
            label=record.label,
            result_bytes=-1 if record.result is None else len(record.result),
            **secret,
        )


def _options(words: tuple[bytes, ...]) -> dict[bytes, bytes]:
    rest = iter(words)
    return {name: b"" if name in _FLAGS else next(rest) for name in rest}


def _positive(word: bytes) -> int:
    if int(word) < 1:
        raise ResponseError(f"a time or a limit must be 1 or more, not {int(word)}")
    return int(word)


def _flat(**fields: object) -> list[Any]:
    return [part for name, value in fields.items() for part in (name.encode(), value)]
