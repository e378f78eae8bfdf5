"""The error responses of the middleware, in the form of each profile: docs/http.md, "Errors"."""

import json
from typing import Literal

from ._stored import Reason, Response

Profile = Literal["ietf", "stripe", "acp"]

_BASE = "https://github.com/hapaxkv/hapax/blob/main/docs/http.md#"
_CHECK = "whether it took effect before you try again with a new key."
_PROBLEMS = {
    "missing-key": (400, "Idempotency-Key is missing", "the request has no Idempotency-Key header"),
    "malformed-key": (400, "Idempotency-Key is malformed", ""),
    "unknown-caller": (403, "The caller is unknown", ""),
    "unreadable-body": (400, "The request's body could not be read", ""),
    "body-too-large": (413, "The request's body is too large", ""),
    "in-progress": (409, "A request with this Idempotency-Key is in progress", ""),
    "key-reused": (
        422,
        "Idempotency-Key was used for another request",
        "The key was first used for a different request. "
        "If this is a retry, a new key would run it twice: ask the operator of this service to look the key up.",
    ),
    "not-replayable": (
        409,
        "The operation cannot run again, and has no stored response",
        f"The operation has ended, but its response is no longer stored. Check {_CHECK}",
    ),
    "outcome-unknown": (
        409,
        "It is unknown whether this operation took effect",
        "The operation began, but did not end. Do not try again with a new key. "
        "The operator of this service can find out what happened.",
    ),
    "store-unavailable": (
        503,
        "It is unknown whether this operation ran",
        "This request did not run the operation, but an earlier one may have. Send it again with the same key.",
    ),
    "not-recorded": (
        503,
        "The operation ran, but its response could not be stored",
        "The operation may have taken effect. Send the same request again with the same key.",
    ),
    "ownership-lost": (
        503,
        "The operation ran, but this request no longer owns it",
        "To get the response that counts, send the same request again with the same key.",
    ),
}
WHY_NOT_REPLAYED = {
    Reason.TOO_LARGE: "The operation ended with original_status, but its response was too large to store.",
    Reason.EXCLUDED: "The operation ended with original_status. Responses with this status are not stored, and the "
    "operation does not run again. Unless the status means that nothing was done, check whether the operation "
    "took effect before you try again with a new key.",
    Reason.STREAMED: f"The operation began, but its response was a stream, which is not stored. Check {_CHECK}",
    Reason.ABORTED: f"The operation ended without a response. Check {_CHECK}",
    Reason.NEVER_RAN: "The operation was not carried out, and cannot run with this key. Use a new key.",
}
BODY_NOT_STORED = "The operation ended with original_status. This service does not store its responses."
OF_ANOTHER_USER = f"An operation with this key has ended, but its response may belong to another user. Check {_CHECK}"
OF_ANOTHER_STAMP = (
    "An operation with this key exists, and it was for another account, action or host. If this is a retry, a new key "
    "would run it twice: send the original request again, or ask the operator, whose log names what differs."
)
_OWN_CODES = {
    ("stripe", "in-progress"): "idempotency_key_in_use",
    ("acp", "missing-key"): "idempotency_key_required",
    ("acp", "in-progress"): "idempotency_in_flight",
    ("acp", "key-reused"): "idempotency_conflict",
}


class Problem(Exception):
    """Ends a request with an error response. `original` is the status of the operation's own response."""

    def __init__(self, name: str, detail: str = "", original: int = 0) -> None:
        super().__init__(name)
        self.name, self.detail, self.original = name, detail, original
        self.challenge = ""  # a WWW-Authenticate, with which the status is 401

    def response(self, profile: Profile, key_header: str) -> Response:
        name = self.name
        status, title, detail = _PROBLEMS[name]
        title, detail = (text.replace("Idempotency-Key", key_header) for text in (title, self.detail or detail))
        retry = status == 503 or name == "in-progress"
        headers = [("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
        headers += [("Retry-After", "1")] * retry
        if self.challenge:
            status, headers = 401, [*headers, ("Www-Authenticate", self.challenge)]
        headers.append(("Content-Type", "application/problem+json" if profile == "ietf" else "application/json"))
        message = f"{title}. {detail}".strip().replace("original_status", f"status {self.original}")
        coded = {"code": _OWN_CODES.get((profile, name), name.replace("-", "_")), "message": message}
        body: object
        if profile == "stripe":
            kind = {503: "api_error", 409: "idempotency_error", 422: "idempotency_error"}.get(status)
            body = {"error": {"type": kind or "invalid_request_error", **coded}}
            if retry or status == 409:  # Stripe's libraries would retry every 409
                headers.append(("Stripe-Should-Retry", "true" if retry else "false"))
            status = 400 if name == "key-reused" else status
        elif profile == "acp":
            body = {"type": "service_unavailable" if status == 503 else "invalid_request", **coded}
        else:
            every = dict(type=_BASE + name, title=title, status=status, detail=detail, original_status=self.original)
            body = {field: value for field, value in every.items() if value}
        return Response(status, headers, json.dumps(body, separators=(",", ":")).encode())


def is_acp_error(body: bytes) -> bool:
    """Whether this is an error of the Agentic Commerce Protocol. Only the service's own code writes one."""
    try:
        error = json.loads(body)
        return all(isinstance(error[name], str) and error[name] for name in ("type", "code", "message"))
    except ValueError, LookupError, TypeError, RecursionError:
        return False
