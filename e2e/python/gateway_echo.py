"""An application for WSGI, and one for ASGI. See echo in gateway_same_test.go for the answers."""
import hashlib
import itertools
import os
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any

HEADERS = [("Location", "/next"), ("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]
LIMIT = float(os.environ.get("LIMIT", "inf"))
requests = itertools.count(1)


def answer(line: str, headers: dict[str, str], body: bytes) -> tuple[HTTPStatus, bytes]:
    status = HTTPStatus(429 if next(requests) > LIMIT else int(headers.get("x-status", "200")))
    lines = [line, *(f"{name}: {value}" for name, value in sorted(headers.items())), hashlib.sha256(body).hexdigest()]
    return status, b"" if status == HTTPStatus.NO_CONTENT else "\n".join(lines).encode()


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    headers = {name[5:].lower().replace("_", "-"): value for name, value in environ.items() if name.startswith("HTTP_")}
    target = environ.get("RAW_URI") or environ["REQUEST_URI"]
    status, text = answer(f"{environ['REQUEST_METHOD']} {target}", headers, environ["wsgi.input"].read())
    start_response(f"{status.value} {status.phrase}", [*HEADERS, ("Content-Length", str(len(text)))])
    return [text]


async def asgi(scope: dict[str, Any], receive: Callable[[], Awaitable[Any]], send: Callable[[Any], Awaitable[None]]) -> None:
    if scope["type"] != "http":
        return
    body, more = b"", True
    while more:
        message = await receive()
        body, more = body + message.get("body", b""), message.get("more_body", False)
    headers = {name.decode(): value.decode("latin-1") for name, value in scope["headers"]}
    status, text = answer(f"{scope['method']} {scope['raw_path']} {scope['query_string']}", headers, body)
    await send({"type": "http.response.start", "status": status.value, "headers": [(n.encode(), v.encode()) for n, v in HEADERS]})
    await send({"type": "http.response.body", "body": text})
