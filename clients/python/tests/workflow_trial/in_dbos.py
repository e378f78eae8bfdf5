"""Runs a workflow with the page's step. DBOS recovers it after a restart."""

import asyncio
import signal

from dbos import DBOS, SetWorkflowID
from payments import client
from steps import charge

from .events import CENTS, ORDER, note_end


@DBOS.workflow()
async def checkout(order, cents):
    return await charge(order, cents)


async def work():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    DBOS(config={"name": "shop", "system_database_url": "sqlite:///dbos.db", "enable_otlp": False})
    DBOS.launch()
    try:
        with SetWorkflowID("checkout"):
            workflow = await DBOS.start_workflow_async(checkout, ORDER, CENTS)
        await note_end(workflow.get_result())
    except asyncio.CancelledError:
        pass
    finally:
        DBOS.destroy()
        await client.drain()


asyncio.run(work())
