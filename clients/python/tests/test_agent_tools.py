"""The MCP server of examples/agent-tools/README.md, with the client of the official SDK."""

import asyncio
import re
import sys
from types import ModuleType, SimpleNamespace

import pytest
from kit import ROOT, since


@since("starlette", "0.49.1", "the SDK of MCP")
def test_an_agent_that_retries_pays_once(store, loop, monkeypatch):
    from mcp import Client

    transfers, bank_has_it, bank_answers = [], asyncio.Event(), asyncio.Event()

    async def transfer(invoice, amount, reference):
        transfers.append(reference)
        if invoice == 9:
            raise TimeoutError
        if invoice == 10:
            bank_has_it.set()
            await bank_answers.wait()
        return f"transfer-{len(transfers)}"

    guide = ModuleType("guide")
    monkeypatch.setitem(sys.modules, "bank", SimpleNamespace(transfer=transfer))
    monkeypatch.setitem(sys.modules, "guide", guide)
    exec(re.search(r"```python\n(.*?)```", (ROOT / "examples/agent-tools/README.md").read_text(), re.S)[1], vars(guide))

    async def pay(invoice, amount):
        async with Client(guide.server) as session:  # each call is of an agent that has restarted
            result = await session.call_tool("pay_invoice", {"invoice": invoice, "amount": amount})
        return result.content[0].text if result.is_error else result.structured_content

    async def agent():
        assert await pay(7, "5.00") == await pay("7", 5) == {"id": "transfer-1", "amount": "5.00"}
        assert "another amount" in await pay(7, 6)
        assert (await pay(8, 5))["id"] == "transfer-2"  # a new key is a new request
        await pay(9, 5)
        assert "pay:9 may have been made. Do not pay again" in await pay(9, 5)
        async with Client(guide.server) as session:
            impatient = asyncio.create_task(session.call_tool("pay_invoice", {"invoice": 10, "amount": 5}))
            await bank_has_it.wait()
            impatient.cancel()  # the SDK then cancels the tool
            await asyncio.sleep(0)
            await session.list_tools()  # the server has now read the cancellation
            bank_answers.set()
            with pytest.raises(asyncio.CancelledError):
                await impatient
        assert await pay(10, 5) == {"id": "transfer-4", "amount": "5"}

    loop.run_until_complete(agent())
    assert transfers == ["pay:7", "pay:8", "pay:9", "pay:10"]
