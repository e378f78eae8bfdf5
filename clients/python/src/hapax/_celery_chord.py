"""Keeps a chord going if a process dies after it has stored the result of a part.

With Redis as the result backend, Celery 5.7 lets the last part claim the chord, and then send its body or its error
callback. If that process dies, only a copy that comes after the claim has expired sends them. Celery has no public
interface for the claim, so this reads its keys. Versions without the claim are not affected.
"""

import weakref
from typing import Any

from celery.backends.redis import RedisBackend
from redis import RedisError

_CLAIM, _SIZE = ".c", ".s"  # the ends of a chord's keys. The size is removed when the chord has ended in any way
_BODY_WAS_SENT = b"done", "done"  # in place of a claim


def chord_is_claimed(task: Any) -> bool:
    """Return whether another delivery has begun to end the chord of the running task, and has not finished."""
    group = task.request.group
    if not task.request.chord or not group or not isinstance(task.backend, RedisBackend):
        return False
    return bool(_read(task.backend, group, _CLAIM) not in (None, *_BODY_WAS_SENT) and _read(task.backend, group, _SIZE))


def redeliver_until_body_is_sent(request: Any, **_: Any) -> None:
    """Celery acknowledges the message of a dead process if its result is stored, though the chord comes after that."""
    task = request.task
    if not hasattr(task, "_hapax_call") or not hasattr(request, "_success_was_stored"):
        return
    group = request.request_dict.get("group")
    if not (group and request.chord and task.acks_late and task.reject_on_worker_lost):
        return
    original: Any = weakref.WeakMethod(request._success_was_stored)  # the worker tracks its requests in weak sets

    def success_was_stored() -> Any:
        if isinstance(task.backend, RedisBackend) and _read(task.backend, group, _CLAIM) not in _BODY_WAS_SENT:
            return False
        return original()()

    request._success_was_stored = success_was_stored


def _read(backend: Any, group: str, suffix: str) -> Any:
    try:
        return backend.client.get(backend.get_key_for_group(group, suffix))
    except RedisError:  # Celery's own next call handles an unreachable backend, as the application has configured it
        return None
