"""A WSGI application that reads a request's body, and then appends the request's key to the file effects."""

from collections.abc import Callable
from typing import Any


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    if environ["REQUEST_METHOD"] == "POST":
        environ["wsgi.input"].read()  # Like Django, it does not compare the body with its length.
        with open("effects", "a") as effects:
            effects.write(environ["HTTP_IDEMPOTENCY_KEY"] + "\n")
    start_response("200 OK", [("Content-Length", "0")])
    return []
