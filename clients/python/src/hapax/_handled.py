"""Exceptions that a framework turns into responses.

To a middleware, such a response looks like the handler's own. But its 429 does not mean that nothing was done:
the error handler does not know how far the handler has come.
"""

import contextlib
import sys
from collections.abc import Callable
from typing import Any

from ._hooks import Function, run_before, wrap
from ._log import log
from ._operation import Operation, running

_STATUS_OF = {
    ("django", "Http404"): 404,
    ("django", "PermissionDenied"): 403,
    ("django", "BadRequest"): 400,
    ("django", "SuspiciousOperation"): 400,
    ("django", "MultiPartParserError"): 400,
    ("fastapi", "RequestValidationError"): 422,
}


class ReplacedSuccess(Exception):
    """The handler has succeeded. Whatever the code after it raises or answers, the work is done."""


def note_replaced(operation: Operation) -> None:
    operation._handled.insert(0, ReplacedSuccess())


def note(error: BaseException | None) -> None:
    """The response of the running operation may be made of this exception."""
    if error and (operation := running.get()) and not any(error is one for one in operation._handled):
        operation._handled.append(error)


def note_own(error: BaseException) -> None:
    """The same for an exception that has come out of the handler itself."""
    if (operation := running.get()) and operation._did_nothing(error):
        operation._note(error)
    else:
        note(error)


def judge(operation: Operation, status: int, stores: Callable[[int], bool]) -> None:
    """Tell the operation what its exceptions mean, now that the status of its response is known."""
    errors, operation._handled = operation._handled, []
    # Before a success, the exception may have been that of a request which the handler has made to its own application.
    if status >= 300 and errors and operation._did_nothing(errors[0]):
        operation._note(errors[0])
    if operation._said or (status < 500 and stores(status)):
        return
    for error in errors:
        # The framework's own error for a status is the handler's word, like a response with that status.
        if not (own := _own_status(error, status)) or (own != status and (own >= 500 or stores(own))):
            log.warning(
                "The outcome of operation %s is unknown, because its status %d was made of %s. "
                "If that error proves that nothing was done, list it in nothing_done_on",
                operation.id,
                status,
                type(error).__name__,
            )
            operation._error_type = type(error).__name__
            return operation.outcome_unknown()


def _own_status(error: Any, sent_status: int) -> int | None:
    for kind in type(error).__mro__:
        name = kind.__module__.partition(".")[0], kind.__name__
        if name == ("werkzeug", "HTTPException"):  # abort(response) has no code
            return int(error.code or sent_status)
        if name[1] == "HTTPException" or name == ("rest_framework", "APIException"):
            status = getattr(error, "status_code", None)
            return status if isinstance(status, int) else None
        if name in _STATUS_OF:
            return _STATUS_OF[name]
    return None


def watch_signals() -> None:
    """Django and Flask send a signal for an exception that they answer with 500."""
    for module in "django.core.signals", "flask.signals":
        with contextlib.suppress(KeyError):  # not in use
            sys.modules[module].got_request_exception.connect(_note_unhandled)


def _note_unhandled(sender: object, **details: Any) -> None:
    if operation := running.get():
        operation._note(details.get("exception") or sys.exc_info()[1])


def watch_frameworks() -> None:
    """No framework has a signal for an exception that the application handles."""
    wrap("flask.app", "Flask.preprocess_request", _noting)
    wrap("flask.app", "Flask.dispatch_request", _noting)
    run_before("starlette.middleware.exceptions", "ExceptionMiddleware.__call__", _watch_starlette)
    run_before("django.core.handlers.base", "BaseHandler.process_exception_by_middleware", _note_current)
    run_before("django.core.handlers.base", "BaseHandler.make_view_atomic", _watch_rest_framework)


def _noting(original: Function) -> Function:
    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            return original(*args, **kwargs)
        except Exception as error:
            note(error)
            raise

    return call


def _note_current(handler: object, exception: Exception, request: object) -> None:
    note(exception)


def _watch_rest_framework(handler: object, view: object) -> None:
    """Django imports the views only when it resolves the first request, which it has done by now."""
    run_before("rest_framework.views", "APIView.initialize_request", _watch_api_view)


def _watch_api_view(view: Any, /, *_: Any, **__: Any) -> None:
    """A subclass may override handle_exception, so the hook is on the object."""
    if running.get():
        handle = view.handle_exception

        def note_and_handle(exc: Exception) -> Any:
            note(exc)
            return handle(exc)

        view.handle_exception = note_and_handle


class _Handlers(dict[Any, Any]):
    """Starlette's table of exception handlers. It is read only inside the except clause for an exception."""

    def get(self, key: Any, default: Any = None) -> Any:
        note(sys.exc_info()[1])
        return super().get(key, default)

    def __contains__(self, key: object) -> bool:
        note(sys.exc_info()[1])
        return super().__contains__(key)


async def _watch_starlette(middleware: Any, *_: Any, **__: Any) -> None:
    for name in "_status_handlers", "_exception_handlers":
        if type(handlers := getattr(middleware, name, None)) is dict:
            setattr(middleware, name, _Handlers(handlers))
