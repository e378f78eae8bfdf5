"""What the middleware for ASGI and for WSGI have in common."""

import contextlib
import enum
import inspect
import re
import sys
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, fields, replace
from typing import Any, Generic, NamedTuple, TypeVar

from . import _caller, _cors, _django, _earlier, _redirect, _request, _stored
from ._commands import Commands
from ._digest import digest
from ._errors import InProgress, KeyReused, NotRecorded, OutcomeUnknown, OwnershipLost, StoreUnavailable
from ._log import log
from ._operation import running
from ._options import (
    DEFAULT_LEASE,
    DEFAULT_MODE,
    DEFAULT_RECONCILE_AFTER,
    DEFAULT_RETENTION,
    DEFAULT_WAIT,
    Mode,
    Seconds,
    check_names,
    checked_options,
)
from ._problems import BODY_NOT_STORED, WHY_NOT_REPLAYED, Problem, Profile
from ._reconcile import Happened, Reconcile, Reconciler
from ._record import Forbidden, read_record
from ._request import Request
from ._runner import Attempt, Replay
from ._store import Spec
from ._stored import Headers, Reason, Response, canonical_name, has_body

App = TypeVar("App")
ClientT = TypeVar("ClientT")
ReadBody = Callable[[], Awaitable[bytes]]  # it can be called again, and raises Problem

# The entry of the scope or environ with the operations that outer middleware runs. A context variable will not do:
# it can pass to another request, which would then run unprotected.
OWNED = "hapax.owned"

_KEY_HEADER = "Idempotency-Key"
_MAX_RESPONSE_BYTES = 4_128_768
_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)  # of a method or a header
_VALUE = re.compile(r"[\t\x20-\x7e\x80-\xff]*")  # of a header
_ASK_AGAIN = frozenset({401, 403, 407, 408, 411, 417, 419, 421, 425, 426, 428, 429, 431})
_STORED_HEADERS = frozenset(
    {"Allow", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Location"}
    | {"Content-Type", "Etag", "Expires", "Last-Modified", "Link", "Location", "Retry-After", "Vary"}
    | {"Www-Authenticate", "X-Content-Type-Options"}
)
_PROBLEM_OF: dict[type, str] = {
    InProgress: "in-progress",
    KeyReused: "key-reused",
    OutcomeUnknown: "outcome-unknown",
    NotRecorded: "not-recorded",
    OwnershipLost: "ownership-lost",
}


class Shared(enum.Enum):
    SHARED = enum.auto()


SHARED = Shared.SHARED
"""As `caller`: all callers share their keys. Anybody who knows a key and its request can read the response."""


class Owned(NamedTuple):
    """A request whose handler must run."""

    attempt: Attempt
    request: Request
    raw: Any  # the scope or the environ
    name: str  # the record's key without what a profile or a redirect adds

    @contextlib.contextmanager
    def handling(self, environ: dict[str, Any]) -> Iterator[None]:
        """Make this the current operation while a handler of WSGI or Django runs."""
        accepted = environ.pop("HTTP_ACCEPT_ENCODING", None)  # a later client may not accept the same encoding
        around = environ.get(OWNED, ())
        environ[OWNED] = (*around, self)
        outer = running.set(self.attempt.operation)
        try:
            yield
        finally:
            running.reset(outer)
            environ[OWNED] = around
            if accepted is not None:
                environ["HTTP_ACCEPT_ENCODING"] = accepted


@dataclass(eq=False)
class Middleware(Generic[App, ClientT]):
    """The options of all adapters for HTTP. docs/http.md has their rules.

    Functions get the request: the ASGI scope, the WSGI environ, or Django's request. Times are seconds or timedeltas.
    """

    app: App
    client: ClientT
    _: KW_ONLY
    caller: Callable[[Any], Any] | Shared
    """Returns the identity that authentication has proven: text, an int or a UUID. None or an exception gives 403.

    An exception that shows an outage, such as a database's OperationalError or a timeout, gives 503.
    """
    mode: Mode = DEFAULT_MODE
    """What a retry gets if the handler raises or its process dies: 409 in "hold" and "strict", a run in "lease"."""
    profile: Profile = "ietf"
    """The convention that your clients expect for errors and headers: "ietf", "stripe" or "acp"."""
    methods: Collection[str] = ("POST", "PATCH")
    """Requests with other methods pass without a key."""
    skip: Callable[[Any], bool] | None = None
    """Returns True for requests that the middleware leaves alone, such as those for a login."""
    label: Callable[[Any], str] | None = None
    """Returns the text that operators see. Set it if `caller` returns a secret, because the default has the caller."""
    optional: bool = False
    """Lets a request without a key run without protection. Otherwise it gets 400."""
    header: str = _KEY_HEADER
    """The header that has the key."""
    key: Callable[[Any, bytes], str | None] | None = None
    """Returns the key in place of `header`, or None if there is none. After an exception, the client gets 400.

    It gets the request and its body, before `caller` does: `key=lambda request, body: json.loads(body)["id"]`.
    """
    prefix: str = "httpidem:"
    """Begins the keys in the server. Services that share their records need the same prefix."""
    lease: Seconds = DEFAULT_LEASE
    """After so long without a renewal, the process counts as dead. The default is 30 seconds."""
    retention: Seconds = DEFAULT_RETENTION
    """How long a response is kept. After that, a retry runs again. The default is 24 hours."""
    unknown_retention: Seconds | None = None
    """How long an unknown outcome is kept. The default is 30 days, whatever `retention` is."""
    reconcile: Reconcile | None = None
    """Gets a `hapax.Unresolved` when a retry meets an unknown outcome that is older than `reconcile_after`.

    Returns `hapax.Happened(status=..., headers=..., body=...)`, `hapax.DidNotHappen()`, or None if it does not know.
    """
    reconcile_after: Seconds = DEFAULT_RECONCILE_AFTER
    """How long an outcome must be unknown before `reconcile` is asked. The default is 60 seconds."""
    wait: Seconds = DEFAULT_WAIT
    """How long a retry waits for a running attempt before it gets 409. The default is 0."""
    max_body: int = 1 << 20
    """A request with more bytes gets 413."""
    max_response: int = 1 << 20
    """A response with more bytes is sent, but not stored. A retry gets 409 `not-replayable`."""
    store_body: bool = True
    """With False, only the status is stored. A retry gets 409 `not-replayable`, with that as `original_status`.

    A 307 or 308 also keeps its Location, because the request that follows it is found by that.
    """
    route: Callable[[Any], str] | None = None
    """Returns a name that counts in the fingerprint, such as the tenant's host."""
    per_route: bool = False
    """Gives each method and `route` its own keys."""
    canonical_json: bool = False
    """Ignores spaces and the order of names in a JSON body."""
    fingerprint_headers: Collection[str] = ()
    """Headers that must be the same in a retry, such as `["Api-Version"]`."""
    fingerprint: Callable[[Any, bytes], bytes] | None = None
    """Gets the request and its body. Returns what must be the same in a retry, in place of method, URL and body."""
    replay_headers: Collection[str] = ()
    """Further headers of the response to store, or `["*"]` for all. Cookies are never stored."""
    store_status: Callable[[int], bool] | None = None
    """Says whether a response with this status is stored. If not, the key is free again, except in strict mode."""
    no_upgrade_marks: bool = False
    """With the profiles stripe and acp, this saves two writes. Set it when no instance of f33a9124 is left."""

    def __post_init__(self) -> None:
        self._commands = self._commands_of(self.client)
        self._options = checked_options(
            mode=self.mode,
            lease=self.lease,
            retention=self.retention,
            unknown_retention=self.unknown_retention,
            wait=self.wait,
            reconcile_after=self.reconcile_after,
            reconciles=self.reconcile is not None,
        )
        self._mark_options = replace(self._options, wait_ms=0, unknown_retention_ms=0, reconciles=False)
        self._caller_reader = _caller.CallerReader()
        self._reconciler = None
        if self.reconcile is not None:
            self._reconciler = Reconciler(self.reconcile, self._encode_verdict, self._commands._runner.is_async)
        if self.caller is not SHARED and not callable(self.caller):
            raise TypeError("caller must be a function that returns who has sent the request, or hapax.SHARED")
        if self.profile not in ("ietf", "stripe", "acp"):
            raise ValueError(f"profile must be 'ietf', 'stripe' or 'acp', not {self.profile!r}")
        if "{" in self.prefix or "}" in self.prefix:
            raise ValueError(f"prefix must have no braces, but is {self.prefix!r}")
        if self.max_body < 0 or not 0 <= self.max_response <= _MAX_RESPONSE_BYTES:
            raise ValueError(f"max_body must be 0 or more, and max_response 0 to {_MAX_RESPONSE_BYTES}")
        for name in "methods", "fingerprint_headers", "replay_headers":
            if isinstance(getattr(self, name), str):
                raise TypeError(f"{name} must be a list of names, not one text")
        for name in "optional", "per_route", "canonical_json", "store_body", "no_upgrade_marks":
            if not isinstance(value := getattr(self, name), bool):  # the text "false" would count as True
                raise TypeError(f"{name} must be True or False, not {value!r}")
        # A name that no request has would turn the protection off.
        methods = list(self.methods)
        if not methods or not all(map(_is_name, methods)):
            raise ValueError(f"methods must have one or more names such as 'POST', but is {methods!r}")
        if not _is_name(self.header):
            raise ValueError(f"header must be the name of a header, not {self.header!r}")
        if self.key and self.header != _KEY_HEADER:
            raise ValueError("key and header exclude each other: read the header in the function")
        for name in "skip", "label", "key", "route", "fingerprint", "store_status":
            if function := getattr(self, name):
                setattr(self, name, _plain(name, function))
        self.methods = frozenset(method.upper() for method in methods)
        self._fingerprint_headers = sorted(set(map(canonical_name, self.fingerprint_headers)))
        self._stored_headers = _STORED_HEADERS | set(map(canonical_name, self.replay_headers))
        if never := self._stored_headers & _stored.NEVER_STORED:
            raise ValueError(f"replay_headers has {', '.join(sorted(never))}, which is never stored")
        # Django and Flask turn an exception into a response, which would look like the handler's own.
        for module in "django.core.signals", "flask.signals":
            with contextlib.suppress(KeyError, RuntimeError):  # not in use, or an old Flask without blinker
                sys.modules[module].got_request_exception.connect(_note_exception)

    def _commands_of(self, client: Any) -> Commands:
        raise NotImplementedError

    def _with_host(self, raw: Any, host: str) -> Any:
        """Return a copy of the scope or environ with another Host."""
        raise NotImplementedError

    async def _preflight(self, raw: Any, request: Request) -> Headers:
        """Return the headers with which the application answers a CORS preflight for this request."""
        raise NotImplementedError

    def _entries(self, raw: Any) -> Mapping[str, Any]:
        """Return the scope or environ."""
        return raw  # type: ignore[no-any-return]

    async def _prepare(self, raw: Any, request: Request, read: ReadBody) -> Owned | Response | None:
        """Return the operation to run, the response to send, or None if the request runs without protection."""
        try:
            if not (key := await self._key(raw, request, read)):
                return None
            caller = await self._caller(raw)
            return await self._begin(raw, request, caller, key, await read())
        except Problem as problem:
            return self._refusal(problem)

    async def _key(self, raw: Any, request: Request, read: ReadBody) -> bytes | None:
        """Return None if the request runs unprotected."""
        if self.skip and self.skip(raw):
            return None
        optional = self.optional or self.profile == "stripe"
        if not self.key:
            values = request.header(self.header.lower())
            return None if optional and not values else _request.parse_key(values, self.profile)
        self._check_complete(request, body := await read())
        try:
            key = self.key(raw, body)
            if not isinstance(key, str | None):
                raise TypeError(f"key must return text or None, not {type(key).__name__}")
            if key or optional:
                return key.encode() if key else None
        except Exception:
            log.warning("A request gets 400, because the function `key` has failed", exc_info=True)
            raise Problem("malformed-key", "the key of the request could not be read") from None
        raise Problem("missing-key", "the request has no key")

    async def _caller(self, raw: Any) -> str:
        if isinstance(self.caller, Shared):
            return ""
        try:
            caller = self.caller(raw)
            if self._commands._connection.is_async and hasattr(caller, "__await__"):
                async with _django.async_request_cycle():
                    caller = await caller
            text = self._caller_reader.text_of(caller)
        except Exception as error:
            raise _caller.problem_of(error) from None
        if not text:
            raise Problem("unknown-caller")
        return text

    def _announced_bytes(self, request: Request) -> int | None:
        length = next(iter(request.header("content-length")), "")
        if not length:
            return None
        if not (length.isascii() and length.isdigit() and len(length) < 20):
            raise Problem("unreadable-body")
        self._check_size(int(length))
        return int(length)

    def _check_size(self, size_bytes: int) -> None:
        if size_bytes > self.max_body:
            raise Problem("body-too-large", f"The body may have at most {self.max_body} bytes.")

    def _check_complete(self, request: Request, body: bytes) -> None:
        """Without the part that something else has read, two payments would look the same."""
        length = self._announced_bytes(request)
        if len(body) < length if length is not None else request.header("transfer-encoding") and not body.strip():
            raise Problem(
                "unreadable-body", "The body is empty or incomplete. Send an empty body with Content-Length: 0."
            )

    async def _begin(self, raw: Any, request: Request, caller: str, key: bytes, body: bytes) -> Owned | Response | None:
        """Return the response to replay, or None if an outer middleware already runs this operation."""
        self._check_complete(request, body)
        route = self._route(raw)
        operation = caller, key, (request.method, route) if self.per_route else None
        older_id = _request.operation_id(*operation)
        name = self._record_key(older_id)
        if any(outer.name == name and not outer.attempt.ended for outer in self._entries(raw).get(OWNED, ())):
            return None
        key_space = _request.key_space(request, self.profile)
        id = _request.operation_id(*operation, *key_space) if key_space else older_id
        content = self._content(raw, request, route, body)
        words = caller, request.method, request.paths[0], key.decode(errors="replace")
        label = " ".join(filter(None, (self.label(raw),) if self.label else words))
        try:
            if id != older_id and await self._has_older_record(older_id, id, content):
                id = older_id
            begun = await self._claim(request, id, content, label)
        except (InProgress, KeyReused, OutcomeUnknown) as error:
            raise Problem(_PROBLEM_OF[type(error)]) from None
        except StoreUnavailable as error:
            log.error("A request for %r gets 503: %s", self._record_key(id), error)
            raise Problem("store-unavailable") from None
        return self._replay(begun) if isinstance(begun, Replay) else Owned(begun, request, raw, name)

    def _record_key(self, id: str) -> str:
        return f"{self.prefix}{{{id}}}"

    def _route(self, raw: Any) -> str:
        route = self.route(raw) if self.route else ""
        if not isinstance(route, str):
            raise TypeError(f"route must return text, not {type(route).__name__}")
        return route

    def _content(self, raw: Any, request: Request, route: str, body: bytes) -> str:
        """Return the request's fingerprint."""
        if not self.fingerprint:
            return _request.fingerprint(request, body, route, self._fingerprint_headers, self.canonical_json)
        own = self.fingerprint(raw, body)
        if not isinstance(own, (bytes, str)):
            raise TypeError(f"fingerprint must return bytes, not {type(own).__name__}")
        return digest("hapax-httpidem-own-fingerprint-v1", own)

    async def _has_older_record(self, older_id: str, id: str, content: str) -> bool:
        key = self._record_key(older_id)
        mark = Spec(key, older_id, content, _earlier.mark_label(id), self._mark_options)
        return await _earlier.has_older_record(self._commands, self.mode, key, None if self.no_upgrade_marks else mark)

    async def _claim(self, request: Request, id: str, content: str, label: str) -> Attempt | Replay:
        """Claim `id`, or the id after the redirect that has led here."""
        hops = 0
        while True:
            spec = Spec(self._record_key(id), id, content, label, self._options)
            try:
                return await self._commands._runner.begin(spec, self._reconciler)
            except KeyReused:
                if not (hop := await _redirect.next_hop(request, id, hops, self._read_result)):
                    raise
                id, hops = hop

    async def _read_result(self, id: str) -> bytes | None:
        try:
            record = await read_record(self._commands, self.mode, self._record_key(id))
        except Forbidden:
            return None
        return record.result if record else None

    def _replay(self, replay: Replay) -> Response:
        if not replay.result:
            raise Problem("not-replayable")
        try:
            stored = _stored.decode(replay.result)
        except ValueError as error:
            log.error("A request for %r gets 503: %s", replay.key, error)
            raise Problem("store-unavailable") from None
        if stored.reason:
            by_choice = stored.reason is Reason.TOO_LARGE and not self.store_body
            raise Problem(
                "not-replayable", BODY_NOT_STORED if by_choice else WHY_NOT_REPLAYED[stored.reason], stored.status
            )
        mark = "Idempotency-Replayed" if self.profile == "ietf" else "Idempotent-Replayed"
        return _with_length(stored._replace(headers=[*stored.headers, (mark, "true")]))

    def _refusal(self, problem: Problem) -> Response:
        return _with_length(problem.response(self.profile, self.header))

    async def _readable(self, raw: Any, request: Request, response: Response) -> Response:
        """Add CORS headers to a response that does not come from the application."""
        if not _cors.is_cross_origin(request):
            return response
        answer: Headers = []
        outer = running.set(None)  # an exception in the preflight says nothing about an operation around it
        try:
            if not _django.passes_preflights_to_views(self.app):
                answer = await self._preflight(raw, request)
        except Exception:
            log.warning("A response has no CORS headers, because the application's preflight failed", exc_info=True)
        finally:
            running.reset(outer)
        return _cors.readable(request, response, answer)

    async def _end(
        self, owned: Owned, status: int, headers: Headers, body: bytes, unstored: Reason | None = None
    ) -> Response | None:
        """End the operation. Return a problem if the handler's response must not be sent.

        A body over `max_response` may be only the beginning. `unstored` says why there is no body to store.
        """
        attempt, headers = owned.attempt, [(canonical_name(name), value) for name, value in headers]
        named, unstored = dict(headers), Reason.TOO_LARGE if len(body) > self.max_response else unstored
        length = named.get("Content-Length", "")
        cut_short = not unstored and has_body(status) and length.isdecimal() and len(body) < int(length)
        reason = Reason.ABORTED if cut_short or not 200 <= status <= 999 else attempt.operation._said
        if reason or not self._stores(status, named) or self._redirects_to_itself(owned, status, headers):
            # The whole body has arrived, so a 408 comes from a timeout, and the handler may still run behind it.
            reason = reason or (Reason.ABORTED if status == 408 else Reason.EXCLUDED)
            await attempt.end(reason, 0 if reason == Reason.ABORTED else status)
            return None
        result = (
            _stored.encode_done(unstored, status)
            if unstored
            else self._result(status, headers, body, self._stored_headers)
        )
        if status in _redirect.STATUSES:  # only this record leads to the next operation, whose outcome may be unknown
            attempt.keep_longer()
        try:
            await attempt.store(result)
        except (NotRecorded, OwnershipLost, KeyReused) as error:
            log.error("The response of a handler is not sent: %s", error)
            return _cors.readable(owned.request, self._refusal(Problem(_PROBLEM_OF[type(error)])), headers)
        return None

    def _result(self, status: int, headers: Headers, body: bytes, wanted: Collection[str]) -> bytes:
        if self.store_body:
            return _encode(status, headers, body, wanted)
        if status in _redirect.STATUSES:
            return _encode(status, headers, b"", ["Location"])
        return _stored.encode_done(Reason.TOO_LARGE, status)

    def _encode_verdict(self, verdict: Happened) -> bytes:
        return self._result(*_checked_verdict(verdict), ["*"])

    def _redirects_to_itself(self, owned: Owned, status: int, headers: Headers) -> bool:
        """If a redirect from http to https were stored, the request that follows it would get it as a replay."""
        url = _redirect.target(owned.request, status, headers)
        # A relative Location cannot change the scheme or the host, so it comes from a handler that may have acted.
        if not url or not url.netloc or not _redirect.is_same_url(owned.request, url):
            return False
        return self._route(self._with_host(owned.raw, url.netloc)) == self._route(owned.raw)

    def _stores(self, status: int, headers: dict[str, str]) -> bool:
        ietf = self.profile == "ietf"
        is_problem = not ietf or headers.get("Content-Type") == "application/problem+json"
        if status == 409 and is_problem and headers.get("Retry-After"):
            return False  # in-progress from another service: each retry would be told to ask again
        if self.store_status:
            return self.store_status(status)
        if status >= 500:
            return self.profile == "stripe" or (ietf and self.mode == "hold")
        return status not in _ASK_AGAIN


def check_options(options: Collection[str], owner: str) -> None:
    check_names(options, [field.name for field in fields(Middleware) if field.kw_only], owner)


def note_handled(owned: Owned, error: BaseException, status: int) -> None:
    """The application has turned an exception into a response. Below 500, that is the operation's answer."""
    if status >= 500 or owned.attempt.operation._did_nothing(error):
        owned.attempt.operation._note(error)


def _encode(status: int, headers: Headers, body: bytes, wanted: Collection[str]) -> bytes:
    """Return the result to store. The names of the headers must be canonical."""
    hop_by_hop = {canonical_name(n.strip()) for name, v in headers if name == "Connection" for n in v.split(",")}
    wanted = dict(headers).keys() - _stored.NEVER_STORED if "*" in wanted else wanted
    kept = [(name, value) for name, value in headers if name in wanted and name not in hop_by_hop]
    result = _stored.encode(status, kept, body if has_body(status) else b"")
    return result if len(result) <= _stored.MAX_RESULT_BYTES else _stored.encode_done(Reason.TOO_LARGE, status)


def _checked_verdict(verdict: Happened) -> tuple[int, Headers, bytes]:
    status, body = verdict.status, verdict.body.encode() if isinstance(verdict.body, str) else verdict.body
    if verdict.value is not None or not isinstance(status, int) or not 200 <= status <= 999:
        raise ValueError("middleware needs hapax.Happened(status=..., body=...), with a status of 200 to 999")
    if not isinstance(body, (bytes, bytearray)):
        raise TypeError(f"the body must be bytes or text, not {type(body).__name__}")
    headers = list(verdict.headers.items() if isinstance(verdict.headers, Mapping) else verdict.headers)
    for name, value in headers:
        if not (_is_name(name) and isinstance(value, str) and _VALUE.fullmatch(value)):
            raise ValueError(f"the header {name!r} needs a valid name, and one line of Latin-1 text")
    return status, [(canonical_name(name), value) for name, value in headers], body


def _is_name(value: object) -> bool:
    return isinstance(value, str) and bool(_NAME.fullmatch(value))


def _plain(name: str, function: Callable[..., Any]) -> Callable[..., Any]:
    """A coroutine counts as True, so an async `skip` would let every request run unprotected."""
    refusal = f"{name} must be a plain function: only caller and reconcile may be async"
    if not callable(function):
        raise TypeError(f"{name} must be a function, not {function!r}")
    if inspect.iscoroutinefunction(function):
        raise TypeError(refusal)

    def call(*arguments: Any) -> Any:
        if hasattr(answer := function(*arguments), "__await__"):
            raise TypeError(refusal)
        return answer

    return call


def _with_length(response: Response) -> Response:
    if has_body(response.status):
        response.headers.append(("Content-Length", str(len(response.body))))
    return response


def _note_exception(sender: object, **details: Any) -> None:
    if operation := running.get():
        operation._note(details.get("exception") or sys.exc_info()[1])
