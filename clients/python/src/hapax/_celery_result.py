"""What is stored for a task: its value, or the signal of Celery with which it has ended."""

import contextlib
from collections.abc import Callable
from typing import Any, NamedTuple

from celery.exceptions import Ignore, Reject, Retry
from celery.result import AsyncResult, GroupResult
from kombu.utils import json as celery_json

from . import _value
from ._annotation import Annotation, Conformed
from ._celery_canvas import nesting_of
from ._errors import NothingDone
from ._operation import Operation
from ._options import Mode
from ._run import RawResult
from ._stored import MAX_RESULT_BYTES

_RESULTS = (AsyncResult, GroupResult)
_END_PREFIX = "hapax-celery-v1"
VALUE_PREFIX = b"hapax-celery-json-v1 "  # begins a value that has Celery's type tags


class End(NamedTuple):
    """How a task has ended on purpose without a value. It is not stored as JSON, so that it never passes for one."""

    how: str  # "replaced", "ignored" or "rejected"
    nesting: int
    task_id: str

    def encode(self) -> bytes:
        return f"{_END_PREFIX} {self.how} {self.nesting} {self.task_id}".encode()

    @classmethod
    def decode(cls, result: bytes | None) -> End | None:
        match (result or b"").decode(errors="replace").split(" ", 3):
            case [prefix, how, nesting, task_id] if prefix == _END_PREFIX and nesting.isdecimal():
                return cls(how, int(nesting), task_id)
        return None

    def is_before(self, request: Any) -> bool:
        """Return whether this is the end of a task that the request's task replaces."""
        return self.how == "replaced" and self.task_id == request.id and self.nesting < nesting_of(request)


class Body:
    """Calls the task as the function of an operation, and tells Celery's signals from failures."""

    def __init__(self, call: Callable[[Operation], Any], request: Any, delivered: bool, mode: Mode) -> None:
        self._call, self._request, self._delivered, self._mode = call, request, delivered, mode
        self.error: Exception | None = None
        self.began = False

    def __call__(self, operation: Operation) -> Any:
        self.began = True
        try:
            if self._delivered:
                self._request.hapax_inside = True
            return storable(self._call(operation), self._delivered)
        except Exception as error:
            self.error = error
            cause = _cause(error, operation)
            if operation._did_nothing(cause):
                operation._note(cause)
            elif how := self._ending(error, cause):
                return RawResult(End(how, nesting_of(self._request), str(self._request.id)).encode())
            raise
        finally:
            if self._delivered:
                self._request.hapax_inside = False

    def _ending(self, error: Exception, cause: BaseException | None) -> str | None:
        if isinstance(error, Ignore) and self._request.get("hapax_replaced"):
            return "replaced"
        if cause:  # the signal reports a failure, whose effect is unknown
            return None
        if isinstance(error, Ignore):
            return "ignored"
        # In lease mode, a message that returns from a dead-letter queue runs again.
        if isinstance(error, Reject) and not error.requeue and self._mode != "lease":
            return "rejected"
        return None


class TaskAnnotation(Annotation):
    def conform(self, data: object) -> Conformed:
        """Leave the data as it is, so that Celery can send it. With `pydantic=True`, it is a dict and no model."""
        return Conformed(data)

    def names(self, kind: type) -> bool:
        return False

    def _is_subclass(self, kind: type) -> bool:
        return False


def celery_can_send(kind: type) -> bool:
    return _json_can_carry(kind) or issubclass(kind, _RESULTS)


def _json_can_carry(kind: type) -> bool:
    # Return whether Celery's JSON can encode this class.
    #
    # That includes the types of kombu's register_type, and Django's lazy text.
    registered = (*getattr(celery_json, "_encoders", ()), *getattr(celery_json, "textual_types", ()))
    return hasattr(kind, "__json__") or issubclass(kind, registered)


def storable(value: Any, delivered: bool) -> object:
    """Encode a value that only Celery's JSON can carry, such as a Decimal. Leave every other value to `run`."""
    # Celery stores the value of `return other.delay()` in this form. A direct caller would expect the object.
    if delivered and isinstance(value, _RESULTS) and not _json_can_carry(type(value)):
        value = value.as_tuple()
    with contextlib.suppress(Exception):
        _value.encode_plain(value)
        return value
    with contextlib.suppress(Exception):
        result = VALUE_PREFIX + celery_json.dumps(value).encode()
        _value.check_nothing_lost(value, decode(result))
        if len(result) <= MAX_RESULT_BYTES:
            return RawResult(result)
    return value


def decode(result: bytes) -> Any:
    return celery_json.loads(result.removeprefix(VALUE_PREFIX))


def _cause(error: Exception, operation: Operation) -> BaseException | None:
    """The exception for which a task has raised one of Celery's signals.

    A task may catch BankBusy, pay at another bank, and raise Ignore. So an error that the task has handled proves
    nothing (E1), unless the task names it as its reason to run again.
    """
    if isinstance(error, Retry):
        return error.exc if isinstance(error.exc, BaseException) else None
    if not isinstance(error, (Ignore, Reject)):
        return None
    if isinstance(error, Reject) and isinstance(error.reason, BaseException):
        return error.reason
    if isinstance(error.__cause__, NothingDone) or (error.__cause__ and isinstance(error, Reject) and error.requeue):
        return error.__cause__
    handled = error.__cause__ or error.__context__
    return None if operation._did_nothing(handled) else handled
