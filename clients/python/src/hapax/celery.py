"""A base class for Celery's tasks."""

import contextlib
import dataclasses
import difflib
import functools
import importlib
import inspect
import warnings
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple
from uuid import NAMESPACE_OID, UUID, uuid5

from celery import Task, current_app, signals
from celery.concurrency.prefork import TaskPool as PreforkPool
from celery.exceptions import Ignore, Reject, Retry
from kombu.utils import json as celery_json

from . import _celery_call, _earlier, _value
from ._annotation import Annotation, Conformed, return_hint
from ._call import Call, Fingerprint
from ._client import Client, RunOptions
from ._connection import block
from ._digest import run_fingerprint
from ._errors import HapaxError, InProgress, NothingDone, NotReplayable, StoreUnavailable
from ._function import check_arguments, check_body, check_kind, describe
from ._log import callers_stack_level, log
from ._lost_id import check_key
from ._machine import Kind
from ._marks import Marks
from ._objects import attributes
from ._operation import Operation
from ._options import (
    DEFAULT_GRACE,
    DEFAULT_LEASE,
    DEFAULT_MODE,
    DEFAULT_RECONCILE_AFTER,
    DEFAULT_RETENTION,
    REQUEUE,
    ErrorClasses,
    Mode,
    Seconds,
    check_names,
    checked_errors,
    seconds,
)
from ._reconcile import Happened, Reconcile, Unresolved
from ._record import Forbidden, read_record
from ._run import RawResult, Run, about
from ._stored import MAX_RESULT_BYTES
from ._sweep import Question

__all__ = ["IdempotentTask"]

_END_PREFIX = "hapax-celery-v1"
_VALUE_PREFIX = b"hapax-celery-json-v1 "  # without it, an older process would replay the type tags as the value
_NESTING = "replaced_task_nesting"
_FIRST_ARGUMENTS = "hapax_first_arguments"  # a header of a retry, which may have other arguments
_FUNCTIONS = ("key", "fingerprint")  # options of @app.task, as the decorator has them
# The attributes that Celery checks before it stores the state RETRY, with values that prevent that. In newer versions,
# the request's ignore_result wins.
_WHILE_REQUEUED = {"ignore_result": True, "store_errors_even_if_ignored": False}
_GRACE_STEP_S = 1  # each delivery counts for at most so much of a grace period
# Names that are not checked for typos, because tasks written for earlier releases may have attributes of their own such
# as `grace` or `hapax_trace`. A typo here only keeps the safe default.
_UNCHECKED = ("grace", "hapax_grace")
_NOTE_KEEP_MS = 31 * 86_400_000  # the longest retention, and a day for the work


class IdempotentTask(Task):  # type: ignore[misc]
    """Runs a task once, however often its message is delivered: `@app.task(base=IdempotentTask, hapax=client)`.

    The key is the task's id, unless you pass `key=lambda order, amount: order` or override `idempotency_key`. The same
    key with other arguments raises KeyReused. `fingerprint=` chooses what is compared in their place.

    A copy gets the stored value. While another attempt runs or has its grace period, or the server is away, the copy
    goes back into the queue, which does not count as a retry or change the task's state. Arguments and values may be
    whatever Celery's JSON can carry, and whatever `Client.run` takes. The options that begin with `hapax_` are those
    of `run`.

    The grace period after a crash is spent in the queue, so it does not count against the task's `time_limit`.

    In hold mode, a retry runs only if the attempt before it did nothing. Otherwise it ends with OutcomeUnknown, as
    after `Reject` with `requeue`. So name the errors that prove it, or call `hapax.current_operation().release()`:

    >>> @app.task(base=IdempotentTask, hapax=client, autoretry_for=(BankBusy,), nothing_done_on=(BankBusy,))
    ... def pay(order: UUID, amount: Decimal) -> Decimal: ...

    `self.replace()` and `Ignore` end the operation, and a copy is ignored. A copy that gets the stored value sends
    the next tasks of a chain, a chord or a `link` again, with the same ids. So give those this base class too.
    """

    hapax: Client
    hapax_mode: Mode = DEFAULT_MODE
    hapax_lease: Seconds = DEFAULT_LEASE
    hapax_grace: Seconds = DEFAULT_GRACE
    hapax_retention: Seconds = DEFAULT_RETENTION
    hapax_unknown_retention: Seconds | None = None
    hapax_reconcile: Callable[..., Any] | None = None
    """A method, `(self, attempt)`, that answers as the `reconcile` of `Client.run` does. It may use `self.request`.

    A copy that meets an unknown outcome goes back into the queue until `hapax_reconcile_after` has passed. If no
    copy comes, a worker asks in the background. For that, the request is stored until the outcome is known.
    """
    hapax_reconcile_after: Seconds = DEFAULT_RECONCILE_AFTER
    hapax_verbatim_key: bool = False
    hapax_requeue_delay: float = 1  # seconds
    nothing_done_on: ErrorClasses = ()
    """Exceptions that prove that the task has had no effect, also as the `exc` of `self.retry()`."""

    # Without these two, a message is lost if its worker dies.
    acks_late = True
    reject_on_worker_lost = True

    def __init_subclass__(cls, **kwargs: Any) -> None:
        """Reject misspelt options. Celery makes a class of each task, and would silently accept any option."""
        super().__init_subclass__(**kwargs)
        known = [name for name in vars(IdempotentTask) if name.startswith(("hapax_", "nothing_"))]
        # A subclass may have names of its own, so only those that resemble an option are refused.
        like = {*known, *(f"hapax_{name}" for name in RunOptions.__annotations__)}.difference(_UNCHECKED)
        public = (name for name in vars(cls) if name.startswith(("hapax", "nothing")))
        check_names((name for name in public if difflib.get_close_matches(name, like, cutoff=0.82)), known, "a task")
        checked_errors(cls.nothing_done_on)
        if not hasattr(cls.__call__, "_hapax_watched"):
            cls.__call__ = _celery_call.watched(cls.__call__)  # type: ignore[method-assign]
        for name, value in vars(cls).items() if "_decorated" in vars(cls) else ():  # only the options of @app.task
            if name in _UNCHECKED or (not callable(value) and any(name in vars(base) for base in cls.__mro__[1:])):
                continue  # it is an option of the application's own base class
            if f"hapax_{name}" in known:
                advice = f"did you mean hapax_{name}=?"
            elif name in RunOptions.__annotations__ and name not in known:
                advice = "a task has no such option"
            elif (short := name.removeprefix("hapax_")) in _FUNCTIONS and value is not None:
                if callable(value) != _overrides(cls, short):  # an overriding method may read a constant
                    continue
                advice = f"pass a function of the task's arguments, or override idempotency_{short}, but not both"
            else:
                continue
            message = f"the task {cls.__name__} ignores {name}=: {advice}"
            warnings.warn(message, RuntimeWarning, stacklevel=callers_stack_level())

    def idempotency_key(self, *args: Any, **kwargs: Any) -> str | None:
        """Return a key if different messages can mean the same operation. By default the task's id is the key."""
        return None

    def idempotency_fingerprint(self, *args: Any, **kwargs: Any) -> object:
        """Return what must be the same for all messages with one `idempotency_key`.

        Unless you override this, the arguments are compared by name, with their defaults.
        """
        return [args, kwargs]

    @_celery_call.watched
    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return _celery_call.call_next(self, IdempotentTask, args, kwargs)

    def __getattribute__(self, name: str) -> Any:
        found = super().__getattribute__(name)
        if name in _WHILE_REQUEUED and self.request_stack and self.request.get("hapax_requeued"):
            return _WHILE_REQUEUED[name]
        return _celery_call.protected_run(self, found) if name == "run" else found

    def _hapax_call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        request = self.request
        if question := request.get("hapax_question"):  # from the background: the work must not run
            return self._hapax_ask(*question)
        own_key = self._hapax_own_key(args, kwargs)
        # A task that calls itself still sees the request of the outer call.
        delivered = bool(request.id) and not getattr(request, "hapax_inside", False)
        if own_key is not None and delivered and self._hapax_option("key") and self._hapax_ran_by_id():
            own_key = None
        key = f"celery:{self.name}:{request.id if own_key is None else own_key}"
        call = self.run if delivered else functools.partial(Task.__call__, self)
        if (own_key is None and not delivered) or (delivered and self._hapax_is_eager_replacement()):
            return call(*args, **kwargs)
        function: Any = getattr(self, "_orig_run", self.run)  # without the wrapper of autoretry_for
        check_kind(function, may_be_async=False)
        check_arguments(function, args, kwargs)
        fingerprint = self._hapax_id_fingerprint() if own_key is None else self._hapax_fingerprint(args, kwargs)
        if delivered and not request.is_eager:
            _fix_ids(request.callbacks, f"{self.name} {request.id} {_nesting(request)}")
        noted: list[tuple[str, int]] = []

        def work(operation: Operation) -> Any:
            if self.hapax_reconcile and delivered and not request.is_eager:
                noted.append((operation.id, operation.fence))
                self._hapax_write_note(operation)
            return call(*args, **kwargs)

        body = _Body(work, request, delivered, self.hapax_mode)
        # Requeue the message instead of waiting. A wait would count against the task's time limit, and Celery
        # acknowledges a task that exceeds it.
        wait = REQUEUE if delivered and not request.is_eager else 0
        try:
            return self._hapax_run(self._hapax_key(key) if delivered else key, body, fingerprint, wait, noted)
        except HapaxError as error:
            # Requeue only after a retryable error. If the reconciler does not know, the task fails, because a copy that
            # stayed in the queue would run when the record expires.
            if not error.retryable or error is body.error or wait is not REQUEUE:
                raise
            raise self._hapax_requeue(error) from error
        finally:
            for attempt in noted:
                self._hapax_client._sweep.remove_note(*attempt)

    def delay_on_commit(self, /, *args: Any, **kwargs: Any) -> Any:
        """Call `delay` after Django's commit. Celery has this in its class for Django, which `base=` replaces."""
        return self._hapax_django_method("delay_on_commit")(self, *args, **kwargs)

    def apply_async_on_commit(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._hapax_django_method("apply_async_on_commit")(self, *args, **kwargs)

    def _hapax_django_method(self, name: str) -> Any:
        later = getattr(super(IdempotentTask, type(self)), name, None)  # another base class may have its own
        return later or getattr(importlib.import_module("celery.contrib.django.task").DjangoTask, name)

    def replace(self, sig: Any) -> Any:
        self.request.hapax_replaced = True
        _send_nesting(sig, _nesting(self.request) + 1)
        return super().replace(sig)

    def signature_from_request(self, request: Any = None, *args: Any, **kwargs: Any) -> Any:
        signature = super().signature_from_request(request, *args, **kwargs)
        if nesting := _nesting(request or self.request):
            _send_nesting(signature, nesting)
        if first := (request or self.request).get(_FIRST_ARGUMENTS):
            signature.options["headers"] = {**(signature.options.get("headers") or {}), _FIRST_ARGUMENTS: first}
        return signature

    @property
    def _hapax_client(self) -> Client:
        if not isinstance(client := getattr(self, "hapax", None), Client):
            raise TypeError(f"the task {self.name} needs hapax=hapax.Client(...), not {client!r}")
        return client

    def _hapax_option(self, name: str) -> Any:
        """Return the function of `key=` or `fingerprint=`. It gets the task only if its first parameter is `self`."""
        options = vars(type(self))
        function = options.get(f"hapax_{name}", options.get(name))
        if "_decorated" not in options or not callable(function) or _overrides(type(self), name):
            return None
        with contextlib.suppress(ValueError):  # a function in C has no signature
            if next(iter(inspect.signature(function).parameters), "") == "self":
                return functools.partial(function, self)
        return function

    def _hapax_apply(self, function: Callable[..., object], args: Any, kwargs: dict[str, Any]) -> object:
        """Call a key or fingerprint function with the task's arguments.

        The task's defaults are added only if the function needs them, so that no stored key changes.
        """
        try:
            check_arguments(function, args, kwargs)
        except TypeError:
            bound = inspect.signature(self.run).bind(*args, **kwargs)
            bound.apply_defaults()
            args, kwargs = bound.args, bound.kwargs
        return function(*args, **kwargs)

    def _hapax_own_key(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
        key = self._hapax_apply(self._hapax_option("key") or self.idempotency_key, args, kwargs)
        if key is not None and (key == "" or not isinstance(key, (str, int, UUID))):
            raise TypeError(f"idempotency_key must return text that is not empty, an int or a UUID, not {key!r}")
        if key is not None and not self.hapax_verbatim_key:
            check_key(str(key), "hapax_verbatim_key")
        return key

    def _hapax_ran_by_id(self) -> bool:
        """Return whether this message has a record under the task's id. v0.4 ignored `key=`, and stored it there."""
        commands = self._hapax_client._commands
        key = f"{commands.prefix}celery:{self.name}:{self.request.id}"
        try:
            return bool(block(read_record(commands, self.hapax_mode, key, whole=False)))
        except StoreUnavailable as error:
            if self.request.is_eager or isinstance(error, Forbidden):
                raise
            raise self._hapax_requeue(error) from error

    def _hapax_requeue(self, error: HapaxError) -> Exception:
        """Put the message back into the queue, which does not count as a retry. Return what the task raises."""
        delay_s = self.hapax_requeue_delay
        if isinstance(error, InProgress) and error._lapsed:
            delay_s = min(delay_s, _GRACE_STEP_S)
        again = self.signature_from_request(countdown=delay_s, retries=self.request.retries)
        again.apply_async()
        # Do not store the state RETRY. Copies share one state, and Celery's check for SUCCESS is not atomic with its
        # write. So RETRY could overwrite the result, and the copy of a replaced task would never store it again.
        self.request.ignore_result = self.request.hapax_requeued = True
        return Retry(exc=error, when=delay_s, sig=again)  # type: ignore[no-any-return]

    def _hapax_id_fingerprint(self) -> Fingerprint:
        """Return the fingerprint of a task whose key is its id.

        Earlier releases compared no arguments for such a task. The arguments go into marks, and not into the
        fingerprint itself, so that workers of those releases can share the records.
        """
        request = self.request
        first = request.get(_FIRST_ARGUMENTS) or (request.headers or {}).get(_FIRST_ARGUMENTS)
        if not first:
            args, kwargs = list(request.args or ()), request.kwargs or {}
            forms: list[object] = [[args, kwargs]]
            with contextlib.suppress(TypeError):  # a decorator adds arguments, so their names are unknown
                forms.append(inspect.signature(self.run).bind(*args, **kwargs).arguments)
            if own := self._hapax_option("fingerprint"):
                forms = [self._hapax_apply(own, args, kwargs)]
            try:
                first = " ".join(run_fingerprint(form, _as_sent_or_pickled) for form in forms)
            except (TypeError, ValueError, RecursionError) as error:
                first = ""
                log.warning("The arguments of task %s are not compared with those of its copies: %r", self.name, error)
        setattr(request, _FIRST_ARGUMENTS, first)
        marks = Marks.of((("arguments", one) for one in first.split()), "fingerprint= chooses the arguments that count")
        return Fingerprint.of(None)._replace(marks=marks)

    def _hapax_write_note(self, operation: Operation) -> None:
        client, request = self._hapax_client, self.request
        if not client._sweep.is_running:  # the application has closed the client, as many do after a fork
            _reconcile_in_background(self.app, client)
        fields = {name: item for name, item in vars(request).items() if not name.startswith(("_", "hapax_inside"))}
        try:
            note = celery_json.dumps(
                _as_json(fields) | {"task": self.name, "args": request.args, "kwargs": request.kwargs}
            )
        except Exception as error:  # only pickle can send the arguments
            client._sweep.warn(error)
        else:
            client._sweep.write_note(operation.id, operation.fence, note.encode(), _NOTE_KEEP_MS)

    def _hapax_background_run(self) -> Run:
        self.push_request(**vars(self.request) | {"hapax_question": None})  # the one that the reconciler sees
        try:
            return Run(self._hapax_client._commands, wait=0, label=None, **self._hapax_options([]))
        finally:
            self.pop_request()

    def _hapax_ask(self, key: str, fence: int) -> None:
        if block(self._hapax_background_run().reconcile(key, fence)) is Kind.NOTHING_DONE:
            log.warning("The reconciler says that %r did not happen. The task runs if you send it again", key)

    def _hapax_options(self, noted: list[tuple[str, int]]) -> dict[str, Any]:
        return {
            "mode": self.hapax_mode,
            "lease": self.hapax_lease,
            "grace": self.hapax_grace,
            "retention": self.hapax_retention,
            "unknown_retention": self.hapax_unknown_retention,
            "reconcile": self._hapax_reconciler(noted),
            "reconcile_after": self.hapax_reconcile_after,
            "nothing_done_on": self.nothing_done_on,
            "returns": self._hapax_annotation,
            "verbatim_key": True,  # only the user's part of it is checked
        }

    def _hapax_run(self, key: str, body: "_Body", fingerprint: object, wait: int, noted: list[tuple[str, int]]) -> Any:
        """Return the task's value. If the task has ended without one, end each copy in the same way."""
        options = self._hapax_options(noted)
        try:
            value = self._hapax_client.run(key, body, fingerprint=fingerprint, wait=wait, **options).value
        except NotReplayable as error:
            if error is not body.error and error._result and error._result.startswith(_VALUE_PREFIX):
                return _decode(error._result)
            if error is body.error or not (end := _End.decode(error._result)):
                raise
            if end.how == "replaced" and end.task_id != self.request.id:
                # Fail here. With Ignore, a caller that waits for the result of this message would wait for ever.
                with about(key):
                    raise NotReplayable(
                        f"{key!r} was replaced: its value is the result of task {end.task_id}"
                    ) from None
            raise (Reject if end.how == "rejected" else Ignore)(f"the first copy was {end.how}") from None
        if body.error:
            raise body.error
        return _decode(value.result) if isinstance(value, RawResult) else value

    @functools.cached_property
    def _hapax_annotation(self) -> Annotation:
        return _TaskAnnotation(return_hint(getattr(self, "_orig_run", self.run)), also=_celery_can_send)

    def _hapax_reconciler(self, noted: list[tuple[str, int]]) -> Reconcile | None:
        method, request = self.hapax_reconcile, self.request
        if method is None:
            return None
        try:
            check_body(method, may_be_async=False)
        except TypeError as error:
            raise TypeError(f"hapax_reconcile must be a method that takes (self, attempt): {error}") from None

        def reconcile(attempt: Unresolved) -> Any:
            if not request.is_eager:
                noted.append((attempt.id, attempt.fence))
            self.request_stack.push(request)  # the reconciler has its own thread, and so its own stack
            try:
                verdict = method(attempt)
            finally:
                self.request_stack.pop()
            if isinstance(verdict, Happened):
                return dataclasses.replace(verdict, value=_storable(verdict.value))
            return verdict

        return reconcile

    def _hapax_fingerprint(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
        own = self._hapax_option("fingerprint") or self.idempotency_fingerprint
        if getattr(own, "__func__", None) is not IdempotentTask.idempotency_fingerprint:
            return Fingerprint.of(self._hapax_apply(own, args, kwargs), _as_sent)
        try:
            bound = inspect.signature(self.run).bind(*args, **kwargs)
        except TypeError:  # a decorator adds arguments, so their names are unknown
            return Fingerprint.of([args, kwargs], _as_sent)
        call = Call(bound, other=_as_sent)

        def earlier() -> Iterator[str]:
            yield run_fingerprint([args, kwargs], _as_sent, released=True)
            for version in (released := call.as_released()), call:
                yield from (version.fingerprint(self.name, without) for without in version.additions())
            yield from _earlier.task_fingerprints(released)

        return Fingerprint(call.fingerprint(self.name), earlier)

    def _hapax_key(self, key: str) -> str:
        """Return the key of a delivered task, which is a separate one if the task has replaced itself.

        A replacement inherits the task's id, so with the same key it would be mistaken for a copy.
        """
        if not (nesting := _nesting(self.request)):
            return key
        with about(key):
            record = block(
                read_record(self._hapax_client._commands, self.hapax_mode, self._hapax_client._commands.prefix + key)
            )
            if record and record.running:
                raise InProgress(f"another attempt runs {key!r}: try again later")
        end = _End.decode(record.result) if record else None
        if end and end.how == "replaced" and end.task_id == self.request.id and end.nesting < nesting:
            return f"celery-replacement:{nesting}:{key}"
        return key

    def _hapax_is_eager_replacement(self) -> bool:
        """Return whether this is an eager replacement, which runs inside the operation of the task that it replaces."""
        request, outer = self.request, self.request_stack.stack[:-1]
        return request.is_eager and any(one.id == request.id and one.get("hapax_replaced") for one in outer)


class _End(NamedTuple):
    """How a task has ended on purpose without a value. It is not stored as JSON, so that it never passes for one."""

    how: str  # "replaced", "ignored" or "rejected"
    nesting: int
    task_id: str

    def encode(self) -> bytes:
        return f"{_END_PREFIX} {self.how} {self.nesting} {self.task_id}".encode()

    @classmethod
    def decode(cls, result: bytes | None) -> "_End | None":
        match (result or b"").decode(errors="replace").split(" ", 3):
            case [prefix, how, nesting, task_id] if prefix == _END_PREFIX and nesting.isdecimal():
                return cls(how, int(nesting), task_id)
        return None


class _Body:
    """Calls the task as the function of an operation, and tells Celery's signals from failures."""

    def __init__(self, call: Callable[[Operation], Any], request: Any, delivered: bool, mode: Mode) -> None:
        self._call, self._request, self._delivered, self._mode = call, request, delivered, mode
        self.error: Exception | None = None

    def __call__(self, operation: Operation) -> Any:
        try:
            if self._delivered:
                self._request.hapax_inside = True
            return _storable(self._call(operation))
        except Exception as error:
            self.error = error
            cause = _cause(error, operation)
            if operation._did_nothing(cause):
                operation._note(cause)
            elif how := self._ending(error, cause):
                return RawResult(_End(how, _nesting(self._request), str(self._request.id)).encode())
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


class _TaskAnnotation(Annotation):
    def conform(self, data: object) -> Conformed:
        """Leave the data as it is, so that Celery can send it. With `pydantic=True`, it is a dict and no model."""
        return Conformed(data)

    def names(self, kind: type) -> bool:
        return False

    def _is_subclass(self, kind: type) -> bool:
        return False


def _overrides(task: type, name: str) -> bool:
    return getattr(task, f"idempotency_{name}") is not getattr(IdempotentTask, f"idempotency_{name}")


def _celery_can_send(kind: type) -> bool:
    # Return whether Celery's JSON can encode this class.
    #
    # That includes the types of kombu's register_type, and Django's lazy text. Celery 5.2 has neither.
    registered = (*getattr(celery_json, "_encoders", ()), *getattr(celery_json, "textual_types", ()))
    return hasattr(kind, "__json__") or issubclass(kind, registered)


def _as_sent(value: object) -> str:
    return str(celery_json.dumps(value, sort_keys=True))


def _as_sent_or_pickled(value: object) -> str:
    """Encode a value as Celery's JSON does, or else by its attributes, because pickle can send any object."""
    try:
        return _as_sent(value)
    except TypeError:
        return run_fingerprint([describe(value), attributes(value)], _as_sent_or_pickled)


def _as_json(items: dict[str, Any]) -> dict[str, Any]:
    kept = {}
    for name, item in items.items():
        with contextlib.suppress(Exception):
            celery_json.dumps(item)
            kept[name] = item
    return kept


def _storable(value: object) -> object:
    """Encode a value that only Celery's JSON can carry, such as a Decimal. Leave every other value to `run`."""
    with contextlib.suppress(Exception):
        _value.encode_plain(value)
        return value
    with contextlib.suppress(Exception):
        result = _VALUE_PREFIX + celery_json.dumps(value).encode()
        _value.check_nothing_lost(value, _decode(result))
        if len(result) <= MAX_RESULT_BYTES:
            return RawResult(result)
    return value


def _decode(result: bytes) -> Any:
    return celery_json.loads(result.removeprefix(_VALUE_PREFIX))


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


def _nesting(request: Any) -> int:
    return int(request.get(_NESTING) or 0)


def _send_nesting(signature: Any, nesting: int) -> None:
    """Tell the task that inherits the id how many tasks it has replaced. Celery 5.2 counts, but does not send it."""
    match signature.get("subtask_type"):
        case "chain":
            for last in signature["kwargs"]["tasks"][-1:]:
                _send_nesting(last, nesting)
        case "chord":
            if body := signature["kwargs"].get("body"):
                _send_nesting(body, nesting)
        case None:
            options = signature.setdefault("options", {})
            options["headers"] = {**(options.get("headers") or {}), _NESTING: nesting}


def _fix_ids(signatures: Any, seed: str) -> None:
    """Give the tasks in these callbacks the same ids for every copy, so that they recognise their own copies.

    Celery does so for the tasks of a chain or a chord, but sends a `link` with a new id each time.
    """
    for n, signature in enumerate([signatures] if isinstance(signatures, dict) else signatures or ()):
        options = signature.setdefault("options", {})
        _fix_ids(options.get("link"), f"{seed} {n} link")
        if signature.get("subtask_type") in ("chain", "group", "chord"):
            for part in "tasks", "header", "body":
                _fix_ids(signature["kwargs"].get(part), f"{seed} {n} {part}")
        elif not options.get("task_id"):
            options["task_id"] = str(uuid5(NAMESPACE_OID, f"{seed} {n}"))


def _reconcile_in_background(app: Any, client: Client) -> None:
    tasks = {
        task.name: task
        for task in app.tasks.values()
        if isinstance(task, IdempotentTask) and task.hapax_reconcile and getattr(task, "hapax", None) is client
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
            block(task._hapax_background_run().wait_for_owner(key, fence))

        return Question(seconds(task.hapax_reconcile_after) * 1000, wait_for_owner, ask)

    if tasks:
        pause_s = min(max(seconds(task.hapax_reconcile_after) / 2, 0.1) for task in tasks.values())
        client._sweep.start("celery", min(pause_s, 30), prepare)


def _clients(app: Any) -> set[Client]:
    return {task.hapax for task in app.tasks.values() if isinstance(getattr(task, "hapax", None), Client)}


def _start_asking(app: Any) -> None:
    for client in _clients(app):
        _reconcile_in_background(app, client)


def _start_asking_in_pool_process(**_: Any) -> None:
    """The signal's sender does not lead to the app: it is None, or in newer versions of Celery a host name."""
    _start_asking(current_app)


def _start_asking_in_worker(sender: Any, **_: Any) -> None:
    """Cover the pools that run tasks in the worker's own process. The parent of a prefork pool must be able to fork."""
    if not isinstance(sender.pool, PreforkPool):
        _start_asking(sender.app)


def _stop_asking(sender: Any, **_: Any) -> None:
    for client in _clients(sender.app):
        client._sweep.stop()


signals.worker_process_init.connect(_start_asking_in_pool_process)
signals.worker_ready.connect(_start_asking_in_worker)
signals.worker_shutdown.connect(_stop_asking)
