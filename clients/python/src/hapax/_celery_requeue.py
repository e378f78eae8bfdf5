"""Decides how long a task waits in the worker, and puts its message back into the queue."""

import contextlib
import math
import time
from typing import Any

from celery.exceptions import Reject, Retry, SoftTimeLimitExceeded
from kombu import serialization
from kombu.exceptions import SerializerNotInstalled

from ._celery_route import keep_route
from ._celery_worker import time_limit_s
from ._errors import HapaxError, InProgress
from ._log import log

# The attributes that Celery checks before it stores the state RETRY, with values that prevent that. In newer versions,
# the request's ignore_result wins.
WHILE_REQUEUED = {"ignore_result": True, "store_errors_even_if_ignored": False}
_GRACE_STEP_S = 1  # a time in the queue counts for at most so much of a grace period
_REJECT_PAUSE_S = 1  # a rejected message comes back at once
# The third part of a message's body, which a serializer may unpack.
_NO_CANVAS = {"callbacks": None, "errbacks": None, "chain": None, "chord": None}


def requeue_after_s(task: Any) -> float | None:
    """Return how much of a grace period this delivery may spend in the worker. None: all, and then it does the work.

    A wait counts against a time limit, and Celery acknowledges a task that exceeds it. So a task with a limit leaves
    the work to its next delivery. It waits at all because a backlog makes each further delivery slow.
    """
    limit_s = time_limit_s(task)
    return None if limit_s == math.inf else (limit_s or 0) / 3


def requeue(task: Any, error: HapaxError) -> Exception:
    """Put the message back into the queue, which does not count as a retry. Return what the task raises."""
    delay_s = task.hapax_requeue_delay
    if isinstance(error, InProgress) and error._lapsed:
        delay_s = min(delay_s, _GRACE_STEP_S)
    try:
        again = task.signature_from_request(countdown=delay_s, retries=task.request.retries)
        keep_route(again, task.app)
        _keep_serializer(again, task)
        again.apply_async()
    except Exception as failure:
        if not task.acks_late:  # the broker no longer has the message
            raise
        return _reject(task, failure)
    # Do not store the state RETRY. Copies share one state, and Celery's check for SUCCESS is not atomic with its
    # write. So RETRY could overwrite the result, and the copy of a replaced task would never store it again.
    task.request.ignore_result = task.request.hapax_requeued = True
    return Retry(exc=error, when=delay_s, sig=again)  # type: ignore[no-any-return]


def _keep_serializer(signature: Any, task: Any) -> None:
    """Celery would use the task's own serializer. If that is JSON, it changes arguments that were sent with pickle."""
    content_type = (task.request.get("properties") or {}).get("content_type")
    if content_type == serialization.registry.name_to_type.get(task.serializer):  # several can share a type
        return
    if name := serialization.registry.type_to_name.get(content_type):
        with contextlib.suppress(SerializerNotInstalled):  # the application has only registered a decoder
            serialization.dumps((signature.args, signature.kwargs, _NO_CANVAS), serializer=name)
            signature.options.setdefault("serializer", name)


def _reject(task: Any, failure: Exception) -> Exception:
    """Let the broker keep the message that it has. A task that failed would be acknowledged."""
    reason = f"The task {task.name}[{task.request.id}] must wait, but its message cannot be published: {failure!r}"
    with contextlib.suppress(SoftTimeLimitExceeded):
        log.warning("%s. It is rejected, so that the broker delivers it again", reason)
        time.sleep(min(_REJECT_PAUSE_S, (time_limit_s(task) or math.inf) / 6))
    return Reject(reason, requeue=True)  # type: ignore[no-any-return]
