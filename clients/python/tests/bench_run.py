"""The CPU time of a new call of `run`, as a multiple of raw: python tests/bench_run.py redis://localhost:6379 [v0.7]

Raw is a digest, JSON of 1 KB and two commands through the same client of redis-py. With the name of a release, its
package runs too. All take turns in one process, and each figure is the median of the rounds' ratios.
"""

import asyncio
import dataclasses
import hashlib
import json
import secrets
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import ModuleType
from typing import Any

import pydantic
import redis
import redis.asyncio
from released import import_release

import hapax

ROUNDS, CALLS, AT_ONCE = 31, 32, 16
REQUEST = {"account": "acct_1042", "cents": 1999, "currency": "EUR"}
Call = Callable[[], Awaitable[object]]


@dataclasses.dataclass
class Line:
    sku: str
    name: str
    cents: int


@dataclasses.dataclass
class Receipt:
    id: str
    paid: bool
    lines: list[Line]


RECEIPT = Receipt("ch_" + "7" * 24, True, [Line(f"sku-{n:04}", "a thing of some use " * 3, 199 + n) for n in range(9)])
VALUE = dataclasses.asdict(RECEIPT)


@dataclasses.dataclass
class PostponedReceipt:
    """As with `from __future__ import annotations`."""

    id: "str"
    paid: "bool"
    lines: "list[Line]"


POSTPONED = PostponedReceipt(RECEIPT.id, RECEIPT.paid, RECEIPT.lines)


class ReceiptModel(pydantic.BaseModel):
    id: str
    paid: bool
    lines: list[Line]


MODEL = ReceiptModel(**VALUE)


def pay(operation: object) -> dict[str, Any]:
    return VALUE


def pay_with_classes(operation: object) -> Receipt:
    return RECEIPT


def pay_with_strings(operation: object) -> "PostponedReceipt":
    return POSTPONED


def pay_with_a_model(operation: object) -> ReceiptModel:
    return MODEL


def raw_claim(request: object = REQUEST) -> tuple[object, ...]:
    key, fingerprint = secrets.token_hex(16), hashlib.sha256(json.dumps(request, sort_keys=True).encode()).hexdigest()
    options = "RETAIN", 60000, "FINGERPRINT", fingerprint, "ATTEMPT", key, "LABEL", key, "HOLD"
    return "DEDUP", "bench:" + key, "CLAIM", 30000, *options


def blocking(url: str, packages: list[ModuleType], fn: Callable[[object], object]) -> list[Call]:
    db = redis.Redis.from_url(url)

    async def raw() -> None:
        claim = raw_claim()
        db.execute_command(*claim[:2], "ACCEPT", db.execute_command(*claim)[1], "RESULT", json.dumps(VALUE))

    def through(client: hapax.Client) -> Call:
        async def run() -> None:
            client.run(secrets.token_hex(16), fn, fingerprint=REQUEST, retention=60)

        return run

    return [raw, *(through(package.Client(db)) for package in packages)]


def with_asyncio(url: str, packages: list[ModuleType]) -> list[Call]:
    db = redis.asyncio.Redis.from_url(url)

    async def raw() -> None:
        claim = raw_claim()
        _, token, *_ = await db.execute_command(*claim)
        await db.execute_command(*claim[:2], "ACCEPT", token, "RESULT", json.dumps(VALUE))

    def through(client: hapax.AsyncClient) -> Call:
        return lambda: client.run(secrets.token_hex(16), pay, fingerprint=REQUEST, retention=60)

    return [raw, *(through(package.AsyncClient(db)) for package in packages)]


async def cpu_s(call: Call, at_once: int) -> float:
    async def repeat() -> None:
        for _ in range(CALLS // at_once):
            await call()

    began = time.process_time()
    await asyncio.gather(*(repeat() for _ in range(at_once)))
    return time.process_time() - began


async def main(url: str, packages: dict[str, ModuleType]) -> None:
    modules = list(packages.values())
    for name, calls, at_once in (
        ("a def", blocking(url, modules, pay), 1),
        ("with dataclasses", blocking(url, modules, pay_with_classes), 1),
        ("with strings", blocking(url, modules, pay_with_strings), 1),
        ("with a model", blocking(url, modules, pay_with_a_model), 1),
        (f"{AT_ONCE} at once", with_asyncio(url, modules), AT_ONCE),
    ):
        rounds = [[await cpu_s(call, at_once) for call in calls] for _ in range(ROUNDS)]
        print(f"{name:16}  raw {statistics.median(one[0] for one in rounds) / CALLS * 1e6:4.0f} us", end="")
        for n, package in enumerate(packages, 1):
            low, median, high = statistics.quantiles(one[n] / one[0] for one in rounds)
            print(f"  {package} {median:.2f} (quartiles {low:.2f} to {high:.2f})", end="")
        print()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        releases = {name: import_release(name, Path(folder)) for name in sys.argv[2:]}
        asyncio.run(main(sys.argv[1], releases | {"now": hapax}))
