"""Keeps the ids and the nesting of Celery's callbacks and replacements the same for each copy of a message."""

from typing import Any
from uuid import NAMESPACE_OID, uuid5

_NESTING = "replaced_task_nesting"


def nesting_of(request: Any) -> int:
    return int(request.get(_NESTING) or 0)


def send_nesting(signature: Any, nesting: int) -> None:
    """Tell the task that inherits the id how many tasks it has replaced, also at the end of a chain or a chord."""
    match signature.get("subtask_type"):
        case "chain":
            for last in signature["kwargs"]["tasks"][-1:]:
                send_nesting(last, nesting)
        case "chord":
            if body := signature["kwargs"].get("body"):
                send_nesting(body, nesting)
        case None:
            options = signature.setdefault("options", {})
            options["headers"] = {**(options.get("headers") or {}), _NESTING: nesting}


def fix_ids(signatures: Any, seed: str) -> None:
    """Give the tasks in these callbacks the same ids for every copy, so that they recognise their own copies.

    Celery does so for the tasks of a chain or a chord, but sends a `link` or `link_error` with a new id each time.
    """
    for n, signature in enumerate([signatures] if isinstance(signatures, dict) else signatures or ()):
        options = signature.setdefault("options", {})
        fix_ids(options.get("link"), f"{seed} {n} link")
        if signature.get("subtask_type") in ("chain", "group", "chord"):
            for part in "tasks", "header", "body":
                fix_ids(signature["kwargs"].get(part), f"{seed} {n} {part}")
        elif not options.get("task_id"):
            options["task_id"] = str(uuid5(NAMESPACE_OID, f"{seed} {n}"))
