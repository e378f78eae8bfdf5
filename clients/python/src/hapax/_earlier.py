"""Finds the records of v0.3, whose ids and fingerprints differ: docs/internals/format/operation.md."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from ._call import Call, Parameter
from ._commands import Commands
from ._digest import run_fingerprint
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
    """Whether an earlier release has a record at `key`. If not, leave a mark there, so that it never makes one."""
    for rounds_left in range(_MARK_ROUNDS, -1, -1):
        record = await read_record(client, mode, key, whole=False)
        if record and not record.label.startswith(_MARK_LABEL):
            return True
        # A mark without its result can still be released, and an older instance would then run the operation.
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
    except (InProgress, KeyReused, OutcomeUnknown, OwnershipLost):
        pass
    except NotRecorded as error:
        raise StoreUnavailable(f"the upgrade mark at {mark.key!r} is not stored yet") from error
    return False


def decorator_fingerprint(function: object, content: object) -> str:
    """It had the name of the function without its module."""
    return run_fingerprint([getattr(function, "__qualname__", None), content], released=True)


def decorator_fingerprints(function: object, call: Call, without: tuple[str, ...]) -> Iterator[str]:
    if call.values.keys() - without <= call.json.keys():
        yield decorator_fingerprint(function, {name: call.json[name] for name in call.values if name not in without})


def task_fingerprints(call: Call) -> Iterator[str]:
    """It had the arguments as they were sent, so yield a fingerprint for each way to send the same call."""
    names = list(call.values)
    for without in call.additions():
        if not call.values.keys() - without <= call.json.keys():
            continue
        for count in range(len(names) + 1):  # of the arguments that were sent by position
            if sent := _as_sent(call, names[:count], [name for name in names[count:] if name not in without]):
                yield run_fingerprint(sent, released=True)
            if count < len(names) and names[count] in without:
                break


def _as_sent(call: Call, by_position: list[str], by_name: list[str]) -> tuple[list[object], dict[str, object]] | None:
    """Return None if Python does not allow this way."""
    args: list[object] = []
    kwargs: dict[str, object] = {}
    for name in by_position:
        if (kind := call.parameters[name].kind) in (Parameter.KEYWORD_ONLY, Parameter.VAR_KEYWORD):
            return None
        args += call.values[name] if kind is Parameter.VAR_POSITIONAL else [call.json[name]]
    for name in by_name:
        if (kind := call.parameters[name].kind) in (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL):
            return None
        kwargs |= call.values[name] if kind is Parameter.VAR_KEYWORD else {name: call.json[name]}
    return args, kwargs
