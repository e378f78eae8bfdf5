"""An MCP server over HTTP whose tool calls the page's payment, and an agent that retries as the page says."""

import asyncio
import os
import sys

from mcp import Client
from mcp.server.mcpserver import MCPServer
from payments import client, may_retry, pay

import hapax

from .events import CENTS, ORDER, note_end

server, port = MCPServer("payments"), int(os.environ["PORT"])


@server.tool()
async def pay_order(order: str, cents: int) -> str:
    try:
        return await pay(order, cents)
    except hapax.HapaxError as error:
        return "call again" if may_retry(error) else f"failed: {error!r}"


async def work():
    try:
        await server.run_streamable_http_async(port=port)
    finally:
        await client.drain()


async def agent():
    while True:
        try:
            async with Client(f"http://127.0.0.1:{port}/mcp") as session:
                result = await session.call_tool("pay_order", {"order": ORDER, "cents": CENTS}, read_timeout_seconds=30)
            if result.content[0].text != "call again":
                return result.content[0].text
        except Exception as error:  # the call has timed out, or the server is down
            print(f"The agent will retry: {error!r}", flush=True)
        await asyncio.sleep(5)


asyncio.run(work() if sys.argv[1] == "work" else note_end(agent()))
