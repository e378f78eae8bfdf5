"""agent.py ARGUMENTS COMMAND... starts an MCP server over stdio, calls pay_invoice, and prints the answer.

SIGUSR1 makes the agent give up and leave.
"""

import asyncio
import contextlib
import json
import os
import signal
import sys

from mcp import Client, StdioServerParameters, stdio_client


async def main(arguments: str, program: str, *words: str) -> None:
    server = StdioServerParameters(command=program, args=list(words), env=dict(os.environ))
    print("connecting", flush=True)
    async with Client(stdio_client(server)) as client:
        print("connected", flush=True)
        call = asyncio.create_task(client.call_tool("pay_invoice", json.loads(arguments)))
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, call.cancel)
        with contextlib.suppress(asyncio.CancelledError):
            print((await call).content[0].text)


asyncio.run(main(*sys.argv[1:]))
