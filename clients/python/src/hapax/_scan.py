"""DEDUP SCAN over all groups, with a cluster cursor. It goes through the slots in their order, and skips none."""

import functools
from collections.abc import Iterator

from ._connection import NEEDS_CLUSTER, Connection, Unanswered, block
from ._errors import StoreUnavailable
from ._slots import SLOTS

_FIRST_CURSOR = 1 << 62
_SLOT_SHIFT = 32


def scan(connection: Connection, *options: object) -> Iterator[bytes]:
    """Yield each key at least once. If a group does not answer, search the others, and then raise StoreUnavailable."""
    cursor, failure = _FIRST_CURSOR, None
    while True:
        try:
            following, keys = block(connection.retry(functools.partial(_page, connection, cursor, options)))
        except StoreUnavailable as error:
            slot = connection.map.after_group(_slot(cursor))
            if slot == SLOTS:
                raise
            cursor, failure = _FIRST_CURSOR | slot << _SLOT_SHIFT, error
            continue
        yield from keys
        if not (cursor := following):
            break
    if failure:
        raise failure


def _slot(cursor: int) -> int:
    return (cursor >> _SLOT_SHIFT) % SLOTS


async def _page(connection: Connection, cursor: int, options: tuple[object, ...]) -> tuple[int, list[bytes]]:
    slot = _slot(cursor)
    following, keys = await connection.send("DEDUP", "SCAN", cursor, *options, slot=slot)
    if int(following) != cursor:
        return int(following), keys
    if not connection.is_cluster:
        raise StoreUnavailable(f"cannot search all keys, because {NEEDS_CLUSTER}")
    await connection.reload_map(slot)  # a command without a key gets no MOVED
    raise Unanswered(f"no group serves slot {slot}")
