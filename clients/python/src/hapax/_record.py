"""Reads the record of an operation without claiming it."""

from typing import NamedTuple

from redis.exceptions import NoPermissionError, RedisError

from ._commands import Commands
from ._errors import StoreUnavailable
from ._options import Mode


class Record(NamedTuple):
    state: str  # of DEDUP INFO or IDEM INFO
    label: str
    fingerprint: str
    result: bytes | None
    token: bytes
    lapsed: bool  # in lease mode, the lease has ended and nobody has taken over

    @property
    def running(self) -> bool:
        return self.state in ("claimed", "pending") and not self.lapsed

    @property
    def ended(self) -> bool:
        return self.state in ("accepted", "completed")


class Forbidden(StoreUnavailable):
    """The user's ACL does not allow reading records."""


async def read_record(client: Commands, mode: Mode, key: str, whole: bool = True) -> Record | None:
    """Return None if there is no record. Without `whole`, only the state and the label are read."""
    try:
        info = await (client.idem_info(key, tokens=True) if mode == "strict" else client.dedup_info(key, tokens=whole))
        if info is None:
            return None
        fingerprint, label, result = info.get("fingerprint") or b"", info.get("label", ""), info.get("result")
        if mode == "strict":
            label = info["owner"].partition(b" ")[2].decode(errors="replace")
            if whole and info["state"] == "completed":
                result = (await client.idem_await(key, fingerprint, 0)).result
    except RedisError as error:
        kind = Forbidden if isinstance(error, NoPermissionError) else StoreUnavailable
        raise kind(f"the Hapax server has refused to read {key!r}: {error}", key=key) from error
    token = info["owner"] if mode == "strict" else info.get("token", "").encode()
    lapsed = info["state"] == "claimed" and info["lease_ms"] == 0
    return Record(info["state"], label, fingerprint.decode(errors="replace"), result, token, lapsed)
