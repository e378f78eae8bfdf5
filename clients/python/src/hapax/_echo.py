"""The request headers that a profile repeats in each response."""

import re

from ._problems import Profile
from ._request import Request
from ._stored import Response

_ECHOED = ("Idempotency-Key", "Request-Id")
_SENDABLE = re.compile(r"[\t\x20-\x7e\x80-\xff]*")  # servers refuse other characters in a header


def echo(profile: Profile, request: Request, response: Response) -> Response:
    """Change a replay or an error, which the application has not seen.

    In the Agentic Commerce Protocol, each response repeats two headers of its own request. So stored values, which
    belong to the first request, are removed.
    """
    if profile != "acp":
        return response
    headers = [(name, value) for name, value in response.headers if name not in _ECHOED]
    headers += [
        (name, value) for name in _ECHOED for value in request.header(name.lower()) if _SENDABLE.fullmatch(value)
    ]
    return response._replace(headers=headers)
