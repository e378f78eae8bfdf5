"""The payment provider of examples/agent-tools. Its receipt is the reference that the test's bank has paid."""

import asyncio
import json
import os
from decimal import Decimal
from urllib.request import urlopen


async def transfer(invoice: int, amount: Decimal, reference: str) -> str:
    body = json.dumps({"reference": reference, "cents": int(amount * 100)}).encode()
    with await asyncio.to_thread(urlopen, os.environ["BANK_URL"] + "/payments", body) as response:
        return "receipt of " + json.load(response)["paid"]
