"""Finds the records of v0.3, whose ids and fingerprints differ: docs/internals/format/operation.md."""

from collections.abc import Iterator

from ._call import Call, Parameter
from ._digest import run_fingerprint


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
