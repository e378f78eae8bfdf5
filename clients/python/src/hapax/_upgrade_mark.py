"""Finds a request's record at an id with fewer parts, or blocks that id: docs/internals/format/operation.md.

A Django project that gains a second database or its first router gets ids with the tenant. During that deploy, and
after its rollback, an instance with one database still uses the id without the tenant. The *upgrade mark* at that id
makes it answer 503 to a retry, which it would otherwise run again.
"""

import contextlib
from dataclasses import replace

from ._commands import Commands
from ._errors import InProgress, KeyReused, NotRecorded, OutcomeUnknown, OwnershipLost, StoreUnavailable
from ._machine import Kind, Reply
from ._options import Mode
from ._record import read_record
from ._runner import Attempt
from ._store import CallFailed, Record, Spec

_MARK_LABEL = "upgrade mark: "
MARK = b"hapax-httpidem-moved-v1"
_MARK_ROUNDS = 3  # another request begins the mark, this one finishes it, and sees it finished


async def has_older_record(client: Commands, mode: Mode, key: str, mark: Spec | None) -> bool:
    """Whether an operation has its record at `key`. If not, leave `mark` there, so that no instance makes one."""
    for rounds_left in range(_MARK_ROUNDS, -1, -1):
        record = await read_record(client, mode, key, whole=False)
        if record and not record.label.startswith(_MARK_LABEL):
            return True
        # A mark without its result can still be released, and another instance would then run the operation.
        if not mark or (record and record.ended):
            return False
        if rounds_left and await (_finish_mark if record else _write_mark)(client, mark):
            return False
    raise StoreUnavailable(f"the upgrade mark at {key!r} could not be written")


def mark_label(id: str) -> str:
    return f"{_MARK_LABEL}the operation is {id}"


async def _finish_mark(client: Commands, mark: Spec) -> bool:
    """Finish the mark of another request, which may have died. Return False if only another read can tell."""
    record = await read_record(client, mark.options.mode, mark.key)
    if not record or record.ended or not record.label.startswith(_MARK_LABEL):
        return False
    mark = replace(mark, fingerprint=record.fingerprint or mark.fingerprint)
    if record.state == "released":
        return await _write_mark(client, mark)
    with contextlib.suppress(CallFailed):
        runner = client._runner
        await runner.store.complete(mark, Record(Reply(Kind.RUNNING), record.token), MARK, runner.timeout_ms)
    return False


async def _write_mark(client: Commands, mark: Spec) -> bool:
    try:
        if isinstance(attempt := await client._runner.begin(mark), Attempt):
            await attempt.store(MARK)
            return True
    except InProgress, KeyReused, OutcomeUnknown, OwnershipLost:
        pass
    except NotRecorded as error:
        raise StoreUnavailable(f"the upgrade mark at {mark.key!r} is not stored yet") from error
    return False
