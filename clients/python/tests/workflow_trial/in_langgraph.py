"""Runs the page's graph with an approval, or resumes it from its checkpoint."""

import asyncio
import signal

from graph import builder
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.types import Command
from payments import client

from .events import CENTS, ORDER, note_end, noted


async def checkout(graph):
    thread = {"configurable": {"thread_id": "checkout"}}
    if (await graph.aget_state(thread)).next:
        return (await graph.ainvoke(None, thread))["receipt"]
    waiting = await graph.ainvoke({"id": ORDER, "cents": CENTS}, thread)
    assert waiting["__interrupt__"][0].value == "Pay 500 cents?" and not noted("began")
    # By default the approval is saved while the next node runs, and a kill could make the graph ask again.
    return (await graph.ainvoke(Command(resume="yes"), thread, durability="sync"))["receipt"]


async def work():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    try:
        async with AsyncSqliteSaver.from_conn_string("checkpoints.db") as saver:
            await note_end(checkout(builder.compile(checkpointer=saver)))
    except asyncio.CancelledError:
        pass
    finally:
        await client.drain()


asyncio.run(work())
