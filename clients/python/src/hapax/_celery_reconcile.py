"""Asks a task's reconciler, for a copy of its message or in the background."""

import contextlib
import dataclasses
from typing import Any

from kombu.utils import json as celery_json

from ._celery_result import storable
from ._client import Client
from ._connection import block
from ._function import check_body
from ._log import log
from ._machine import Kind
from ._operation import Operation
from ._options import seconds
from ._reconcile import Happened, Reconcile, Unresolved
from ._run import Run
from ._sweep import Question

_NOTE_KEEP_MS = 31 * 86_400_000  # the longest retention, and a day for the work


def reconciler_of(task: Any, noted: list[tuple[str, int]]) -> Reconcile | None:
    method, request = task.hapax_reconcile, task.request
    if method is None:
        return None
    try:
        check_body(method, may_be_async=False)
    except TypeError as error:
        raise TypeError(f"hapax_reconcile must be a method that takes (self, attempt): {error}") from None

    def reconcile(attempt: Unresolved) -> Any:
        if not request.is_eager:
            noted.append((attempt.id, attempt.fence))
        task.request_stack.push(request)  # the reconciler has its own thread, and so its own stack
        try:
            verdict = method(attempt)
        finally:
            task.request_stack.pop()
        if isinstance(verdict, Happened):
            return dataclasses.replace(verdict, value=storable(verdict.value, delivered=bool(request.id)))
        return verdict

    return reconcile


def write_note(task: Any, operation: Operation) -> None:
    """Store the task's request, which the background needs to ask about this attempt."""
    client, request = task._hapax_client, task.request
    if not client._sweep.is_running:  # the application has closed the client, as many do after a fork
        reconcile_in_background(task.app, client)
    fields = {name: item for name, item in vars(request).items() if not name.startswith(("_", "hapax_inside"))}
    try:
        note = celery_json.dumps(_as_json(fields) | {"task": task.name, "args": request.args, "kwargs": request.kwargs})
    except Exception as error:  # only pickle can send the arguments
        client._sweep.warn(error)
    else:
        client._sweep.write_note(operation.id, operation.fence, note.encode(), _NOTE_KEEP_MS)


def reconcile_in_background(app: Any, client: Client) -> None:
    tasks = {
        task.name: task
        for task in app.tasks.values()
        if hasattr(task, "_hapax_call") and task.hapax_reconcile and getattr(task, "hapax", None) is client
    }

    def prepare(key: str, fence: int, note: bytes) -> Question | None:
        fields = celery_json.loads(note)
        if not (task := tasks.get(fields["task"])):  # it is another application's
            return None

        def ask() -> None:
            task.push_request(**fields | {"hapax_question": (key, fence)})
            try:
                task(*fields["args"], **fields["kwargs"])  # for the context that its class provides
            finally:
                task.pop_request()

        def wait_for_owner() -> None:
            block(_background_run(task).wait_for_owner(key, fence))

        return Question(seconds(task.hapax_reconcile_after) * 1000, wait_for_owner, ask)

    if tasks:
        pause_s = min(max(seconds(task.hapax_reconcile_after) / 2, 0.1) for task in tasks.values())
        client._sweep.start("celery", min(pause_s, 30), prepare)


def answer(task: Any, key: str, fence: int) -> None:
    """Take the place of the work in a call that the background has made."""
    if block(_background_run(task).reconcile(key, fence)) is Kind.NOTHING_DONE:
        log.warning(
            "The reconciler says that %r did not happen. The broker may still deliver the task again. "
            "If you send it yourself, use the same arguments and task_id=%r. With a new id, it can run twice",
            key,
            task.request.id,
        )


def _background_run(task: Any) -> Run:
    task.push_request(**vars(task.request) | {"hapax_question": None})  # the one that the reconciler sees
    try:
        return Run(task._hapax_client._commands, wait=0, label=None, **task._hapax_options([]))
    finally:
        task.pop_request()


def _as_json(items: dict[str, Any]) -> dict[str, Any]:
    kept = {}
    for name, item in items.items():
        with contextlib.suppress(Exception):
            celery_json.dumps(item)
            kept[name] = item
    return kept
