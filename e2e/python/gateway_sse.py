"""A model behind sse-starlette that sends one token, and then thinks until it is stopped. Usage: gateway_sse.py PORT"""

import asyncio
import json
import sys
from collections.abc import AsyncIterator

import uvicorn
from sse_starlette import EventSourceResponse
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.routing import Route


async def tokens() -> AsyncIterator[str]:
    yield json.dumps({"choices": [{"index": 0, "delta": {"content": "Hello"}}]})
    await asyncio.Event().wait()


async def complete(request: Request) -> EventSourceResponse:
    await request.body()
    return EventSourceResponse(tokens())


app = Starlette(routes=[Route("/v1/chat/completions", complete, methods=["POST"])])
uvicorn.run(app, host="127.0.0.1", port=int(sys.argv[1]))
