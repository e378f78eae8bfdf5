"""The calls of the protocol as commands: IDEM in strict mode, and DEDUP otherwise."""

import contextlib
import json
import socket
import time
from typing import Any

from redis.exceptions import NoPermissionError, RedisError

from . import _clock
from ._connection import Connection, Unanswered, fields, has_code
from ._log import log
from ._machine import Kind, Reply
from ._store import CallFailed, Record, Resolution, Spec
from ._stored import Reason, encode_done

_MAX_LABEL_BYTES = 512
_MAX_OWNER_LABEL_BYTES = 95
_ENDLESS_GRACE_MS = 604_800_000  # the server's maximum
_TOO_OLD = "the Hapax server, or a node of its cluster, is too old for this library: upgrade it"
_TOO_LARGE = encode_done(Reason.TOO_LARGE)
_OTHER_MODE = (
    "it has a record of another mode, or of another program. Strict mode cannot read the records of hold and lease "
    "mode, nor can they read its records. Use the earlier mode until its records have expired"
)
_KIND_OF_CLAIM = {
    b"claimed": Kind.GRANTED,
    b"acquired": Kind.GRANTED,
    b"inflight": Kind.RUNNING,
    b"pending": Kind.RUNNING,
    b"lapsed": Kind.LAPSED,
    b"duplicate": Kind.DONE,
    b"completed": Kind.DONE,
    b"conflict": Kind.CONFLICT,
    b"unknown": Kind.UNKNOWN,
}
_KIND_OF_STATE = {
    "claimed": Kind.RUNNING,
    "pending": Kind.RUNNING,
    "accepted": Kind.DONE,
    "completed": Kind.DONE,
    "released": Kind.RELEASED,
    "unknown": Kind.UNKNOWN,
}


class ServerStore:
    """The `Store` on a Hapax server."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def claim(self, spec: Spec, attempt: str, resent: bool, limit_ms: float) -> Record:
        try:
            if spec.options.mode == "strict":
                return await self._begin(spec, _owner(spec, attempt), resent, limit_ms)
            return await self._claim(spec, attempt, limit_ms)
        except CallFailed as error:
            if has_code(error, "BADRECORD"):
                raise CallFailed(error.kind, f"{_OTHER_MODE} ({error})") from error.__cause__
            raise

    async def _claim(self, spec: Spec, attempt: str, limit_ms: float) -> Record:
        options = spec.options
        grace_ms = _ENDLESS_GRACE_MS if spec.only_counts else options.claim_grace_ms
        state, *rest = await self._send(
            limit_ms,
            *(b"DEDUP", spec.key, b"CLAIM", options.lease_ms, b"RETAIN", options.claim_retention_ms),
            *[b"FINGERPRINT", spec.fingerprint] * bool(spec.fingerprint),
            *(b"ATTEMPT", attempt, b"LABEL", _cut(spec.label, _MAX_LABEL_BYTES)),
            *[b"HOLD"] * (options.mode == "hold"),
            *[b"GRACE", grace_ms] * bool(grace_ms),
        )
        reply = Reply(_KIND_OF_CLAIM[state])
        if reply.kind is Kind.GRANTED:
            return Record(reply, token=rest[0], fence=rest[1])
        return Record(reply, result=rest[0] if reply.kind is Kind.DONE and rest else None)

    async def _begin(self, spec: Spec, owner: bytes, resent: bool, limit_ms: float) -> Record:
        idem, claim = (b"IDEM", spec.key), (spec.fingerprint, owner)
        state, *result = await self._send(limit_ms, *idem, b"BEGIN", *claim, spec.options.retention_ms)
        kind = _KIND_OF_CLAIM[state]
        if kind is Kind.RUNNING and resent and await self._send(limit_ms, *idem, b"OWNS", *claim):
            kind = Kind.GRANTED  # BEGIN answers "pending" even to its owner
        return Record(Reply(kind), token=owner, result=result[0] if result else None)

    async def look(self, spec: Spec, attempt: str, limit_ms: float) -> Record:
        strict = spec.options.mode == "strict"
        info = fields(await self._send(limit_ms, b"IDEM" if strict else b"DEDUP", spec.key, b"INFO", b"WITHTOKENS"))
        if info is None:
            return Record(Reply(Kind.ABSENT))
        kind = _KIND_OF_STATE[info["state"]]
        if strict:
            return Record(Reply(kind, mine=info["owner"] == _owner(spec, attempt)), token=info["owner"])
        mine = info.get("attempt") == attempt.encode()
        return Record(
            Reply(kind, mine, unknown_for_ms=info["retain_ms"] - info["ttl_ms"]),
            token=info["token"].encode(),
            fence=info["fence"],
            result=info.get("result"),
            label=info.get("label", ""),
            claimed_at_unix_ms=info.get("claimed_at", 0),
        )

    async def renew(self, spec: Spec, own: Record, limit_ms: float) -> None:
        await self._send(limit_ms, b"DEDUP", spec.key, b"RENEW", own.token, spec.options.lease_ms)

    async def complete(self, spec: Spec, own: Record, result: bytes, limit_ms: float) -> None:
        try:
            if spec.options.mode != "strict":
                await self._end(spec, limit_ms, b"ACCEPT", own.token, b"RESULT", result)
            elif not await self._send(limit_ms, b"IDEM", spec.key, b"COMPLETE", spec.fingerprint, own.token, result):
                raise CallFailed(Kind.STALE, "the record is not this attempt's")
        except CallFailed as error:
            if has_code(error, "SETTLED"):
                await self._check_settled(spec, result, limit_ms)
            elif _is_over_limit(error) and len(result) > len(_TOO_LARGE):
                log.error("The result of %r is not stored: %s", spec.key, error)
                await self.complete(spec, own, _TOO_LARGE, limit_ms)  # the operation must end even so
            else:
                raise

    async def _check_settled(self, spec: Spec, result: bytes, limit_ms: float) -> None:
        """The claim is accepted already: by an earlier copy of this call, or by an operator with the same token."""
        try:
            stored = (await self.look(spec, "", limit_ms)).result
        except CallFailed as error:
            if isinstance(error.__cause__, NoPermissionError):
                return
            raise
        if stored not in (None, result):
            raise CallFailed(Kind.STALE, "an operator has stored another result")

    async def release(self, spec: Spec, own: Record, limit_ms: float, forget: bool = False) -> None:
        if spec.options.mode != "strict":
            await self._abandon(spec, limit_ms, forget, own.token)
            return
        try:
            # IDEM has no release, so delete the record. Its last bytes are its owner, so a late DELEX cannot remove
            # another attempt's record.
            record = await self._send(limit_ms, b"GET", spec.key)
            if record and record.endswith(own.token):
                await self._send(limit_ms, b"DELEX", spec.key, b"IFEQ", record)
        except CallFailed as error:
            if not (isinstance(error.__cause__, NoPermissionError) or has_code(error, "PROTECTED")):
                raise
            await self.complete(spec, own, encode_done(Reason.NEVER_RAN), limit_ms)  # retries then need a new key

    async def fail(self, spec: Spec, own: Record, limit_ms: float) -> None:
        await self._send(limit_ms, b"DEDUP", spec.key, b"RENEW", own.token, 1)
        await _clock.sleep(0.002, self._connection.is_async)  # so that the next attempt finds the lease ended

    async def note_failure(self, spec: Spec, own: Record, kind: str, detail: str, limit_ms: float) -> None:
        note = {"fence": own.fence, "kind": kind, "detail": detail, "host": socket.gethostname()}
        await self._set_note(spec, b"failure", note, spec.options.claim_retention_ms, limit_ms)

    async def _set_note(self, spec: Spec, name: bytes, note: dict[str, Any], keep_ms: float, limit_ms: float) -> None:
        key = spec.key.encode() + b"\xff" + name  # no text has this byte, so no operation has this key
        text = json.dumps({"at_ms": time.time_ns() // 1_000_000, **note})
        with contextlib.suppress(CallFailed):  # the user may lack the permission
            await self._send(limit_ms, b"SET", key, text, b"PX", keep_ms)

    async def resolve(self, spec: Spec, seen: Record, resolution: Resolution, limit_ms: float) -> None:
        options, detail = spec.options, resolution.detail
        knows = resolution.kind is not Kind.UNKNOWN
        keep_ms = options.retention_ms if knows else options.claim_retention_ms
        failure = None
        try:
            if resolution.kind is Kind.DONE:
                await self._end(spec, limit_ms, b"ACCEPT", seen.token, b"RESULT", resolution.result, b"RECONCILED")
            elif resolution.kind is Kind.NOTHING_DONE:
                await self._abandon(spec, limit_ms, spec.forgets, seen.token, b"RECONCILED")
        except CallFailed as error:
            if error.kind is Kind.NO_REPLY:  # the note would cost the caller another timeout
                raise
            failure = error
            if error.kind is Kind.STALE:  # another retry was quicker, or the owner is back
                raise
            detail = f"the answer was not applied: {error}"
            keep_ms = options.claim_retention_ms
            log.warning("The reconciler has answered for %r, but %s", spec.key, detail)
        note = {
            "fence": seen.fence,
            "said": resolution.kind.value if knows else "unsure",
            "detail": _cut(detail, _MAX_LABEL_BYTES).decode(),
        }
        await self._set_note(spec, b"reconciler", note, keep_ms, limit_ms)
        if failure:
            raise failure

    async def _abandon(self, spec: Spec, limit_ms: float, forget: bool, *words: bytes) -> None:
        await self._end(spec, limit_ms, b"ABANDON", *words, *[b"FORGET"] * forget)

    async def _end(self, spec: Spec, limit_ms: float, *action: bytes) -> None:
        """Send ACCEPT or ABANDON, with the final retention if the claim has a longer one."""
        options = spec.options
        retain = (b"RETAIN", options.retention_ms) if options.claim_retention_ms > options.retention_ms else ()
        await self._send(limit_ms, b"DEDUP", spec.key, *action, *retain)

    async def _send(self, limit_ms: float, *command: Any) -> Any:
        try:
            return await self._connection.send_to_leader(*command, limit_s=limit_ms / 1000)
        except Unanswered as error:
            kind = Kind.NO_REPLY if error.sent else Kind.REFUSED
            raise CallFailed(kind, f"the Hapax server did not answer: {error}", is_outage=True) from error
        except RedisError as error:
            if has_code(error, "STALE", "SETTLED"):
                raise CallFailed(Kind.STALE, error) from error
            if str(error).startswith(("syntax error", "wrong number of arguments")):
                raise CallFailed(Kind.REFUSED, f"{_TOO_OLD} ({error})") from error
            kind = Kind.BROKEN if has_code(error, "BADRECORD", "WRONGTYPE") else Kind.REFUSED
            raise CallFailed(kind, error) from error


def _is_over_limit(error: CallFailed) -> bool:
    """Whether a result, or its whole record, is longer than the server's proto-max-bulk-len."""
    return "exceeds maximum allowed size" in str(error) or "invalid bulk length" in str(error)


def _owner(spec: Spec, attempt: str) -> bytes:
    """Return the owner of an IDEM record. It includes the label, for which the record has no other place."""
    return f"v{attempt[1:]} ".encode() + _cut(spec.label, _MAX_OWNER_LABEL_BYTES)


def _cut(text: str, size_bytes: int) -> bytes:
    return text.encode(errors="replace")[:size_bytes].decode(errors="ignore").encode()
