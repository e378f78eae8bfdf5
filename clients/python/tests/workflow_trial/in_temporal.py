"""The page's worker, and a client that starts its workflow."""

import asyncio
import os
import sys

from temporalio.client import Client

from .events import CENTS, ORDER, note_end


async def call():
    temporal = await Client.connect(f"127.0.0.1:{os.environ['PORT']}")
    await note_end(temporal.execute_workflow("Checkout", args=[ORDER, CENTS], id="checkout", task_queue="payments"))


if sys.argv[1] == "work":
    os.execv(sys.executable, [sys.executable, "worker.py"])
asyncio.run(call())
