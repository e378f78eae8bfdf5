"""The CPU time of a new call with 100 KB of data: python tests/bench_wide.py redis://localhost:6379 [v0.15]

The baseline is Python's JSON of that data, one SHA-256 and two commands. It takes turns with Hapax and with AWS Lambda
Powertools, on the same server. Each row is a line of JSON with a figure for each turn: Hapax's microseconds as "cpu",
and the ratios to the baseline as "value" and "powertools". With the name of a release, its package runs too.
"""

import asyncio
import gc
import importlib
import io
import json
import secrets
import sys
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any, NamedTuple

import celery
import pydantic
import redis
import redis.asyncio
from aws_lambda_powertools.utilities import idempotency
from aws_lambda_powertools.utilities.idempotency.persistence.cache import CachePersistenceLayer
from aws_lambda_powertools.utilities.idempotency.serialization.pydantic import PydanticSerializer
from bench_run import REQUEST, Call, raw_claim
from released import import_release

import hapax

TURNS, CALLS, RETENTION_S = 11, 5, 60
RECEIPT = {"id": "ch_1042", "paid": True}


class Line(pydantic.BaseModel):
    sku: str
    name: str
    quantity: int
    price: float
    gift: bool


class Order(pydantic.BaseModel):
    lines: list[Line]


ORDER = Order(
    lines=[
        Line(sku=f"sku-{n:04}", name=f"a thing of some use, no. {n}", quantity=n % 9, price=n / 4 + 0.99, gift=n < 99)
        for n in range(1000)
    ]
)
DICTS = ORDER.model_dump()
BODY = json.dumps(DICTS, separators=(",", ":")).encode()


class Row(NamedTuple):
    name: str
    baseline: Call
    through: Callable[[ModuleType], Call]  # takes a package of Hapax
    powertools: Call | None = None


def new_key() -> str:
    return secrets.token_hex(16)


def as_call(function: Callable[[], object]) -> Call:
    async def call() -> None:
        function()

    return call


def plain(data: object) -> object:
    return data.model_dump(mode="json") if isinstance(data, pydantic.BaseModel) else data


def to_json(data: object) -> bytes:
    return json.dumps(plain(data)).encode()


def baseline(db: redis.Redis, argument: Callable[[], object], value: object) -> Call:
    def call() -> None:
        claim = raw_claim(plain(argument()))
        db.execute_command(*claim[:2], "ACCEPT", db.execute_command(*claim)[1], "RESULT", to_json(value))

    return as_call(call)


def with_powertools(url: str, argument: object, value: object) -> Call:
    """Powertools takes its key from a hash of the whole argument, so a new prefix makes each call a new one."""
    store = CachePersistenceLayer(client=redis.Redis.from_url(url, decode_responses=True))
    context = SimpleNamespace(get_remaining_time_in_millis=lambda: 30000)
    config = idempotency.IdempotencyConfig(expires_after_seconds=RETENTION_S, lambda_context=context)
    serializer = PydanticSerializer(type(value)) if isinstance(value, pydantic.BaseModel) else None

    def call() -> None:
        once = idempotency.idempotent_function(
            lambda order: value,
            data_keyword_argument="order",
            persistence_store=store,
            config=config,
            output_serializer=serializer,
            key_prefix=new_key(),
        )
        once(order=argument)

    return as_call(call)


def function_row(name: str, url: str, argument: object, value: object) -> Row:
    db = redis.Redis.from_url(url)

    def through(package: ModuleType) -> Call:
        once = package.Client(db).idempotent(
            key=lambda order: new_key(), name="pay", shared_keys=True, retention=RETENTION_S, returns=type(value)
        )
        pay = once(lambda order: value)
        return as_call(lambda: pay(argument))

    return Row(name, baseline(db, lambda: argument, value), through, with_powertools(url, argument, value))


def middleware(package: ModuleType, module: str, app: object, client: object) -> Any:
    kind = importlib.import_module(f"{package.__name__}.{module}").IdempotencyMiddleware
    return kind(app, client, caller=lambda request: "ann", canonical_json=True, retention=RETENTION_S)


def check_created(status: int) -> None:
    if status != 201:
        raise RuntimeError(f"the middleware has answered {status}, so the application has not run")


def wsgi_row(name: str, url: str, body: bytes) -> Row:
    db = redis.Redis.from_url(url)
    request = {"REQUEST_METHOD": "POST", "PATH_INFO": "/", "CONTENT_TYPE": "application/json"}

    def app(environ: object, start_response: Callable[..., object]) -> list[bytes]:
        start_response("201 Created", [])
        return [to_json(RECEIPT)]

    def through(package: ModuleType) -> Call:
        site = middleware(package, "wsgi", app, package.Client(db))

        def post() -> None:
            own = {"HTTP_IDEMPOTENCY_KEY": new_key(), "CONTENT_LENGTH": str(len(body)), "wsgi.input": io.BytesIO(body)}
            b"".join(site(request | own, lambda status, headers: check_created(int(status[:3]))))

        return as_call(post)

    return Row(name, baseline(db, lambda: json.loads(body), RECEIPT), through)


def asgi_row(name: str, url: str, body: bytes) -> Row:
    db = redis.asyncio.Redis.from_url(url)

    async def raw() -> None:
        claim = raw_claim(json.loads(body))
        _, token, *_ = await db.execute_command(*claim)
        await db.execute_command(*claim[:2], "ACCEPT", token, "RESULT", to_json(RECEIPT))

    async def app(scope: object, receive: object, send: Callable[..., Any]) -> None:
        await send({"type": "http.response.start", "status": 201})
        await send({"type": "http.response.body", "body": to_json(RECEIPT)})

    async def receive() -> dict[str, object]:
        return {"type": "http.request", "body": body}

    async def send(message: dict[str, Any]) -> None:
        if message["type"] == "http.response.start":
            check_created(message["status"])

    def through(package: ModuleType) -> Call:
        site = middleware(package, "asgi", app, package.AsyncClient(db))

        async def post() -> None:
            headers = [(b"idempotency-key", new_key().encode()), (b"content-type", b"application/json")]
            await site({"type": "http", "method": "POST", "path": "/", "headers": headers}, receive, send)

        return post

    return Row(name, raw, through)


def celery_row(name: str, url: str, argument: object) -> Row:
    """The task runs in this process, so no broker counts. Its key is its id."""
    db = redis.Redis.from_url(url)

    def through(package: ModuleType) -> Call:
        def pay(order: object) -> object:
            return RECEIPT

        base = importlib.import_module(f"{package.__name__}.celery").IdempotentTask
        options = {"hapax": package.Client(db), "hapax_retention": RETENTION_S}
        task = celery.Celery(set_as_current=False).task(base=base, shared=False, **options)(pay)

        def deliver() -> None:
            task.push_request(id=new_key(), args=[argument], kwargs={})  # as a worker does
            try:
                task(argument)
            finally:
                task.pop_request()

        return as_call(deliver)

    return Row(name, baseline(db, lambda: argument, RECEIPT), through)


def rows(url: str) -> Iterator[Row]:
    yield function_row("an argument of 100 KB: dicts", url, DICTS, RECEIPT)
    yield function_row("an argument of 100 KB: pydantic models", url, ORDER, RECEIPT)
    yield function_row("a value of 100 KB: pydantic models", url, REQUEST, ORDER)
    yield wsgi_row("WSGI with canonical_json, 100 KB", url, BODY)
    yield asgi_row("ASGI with canonical_json, 100 KB", url, BODY)
    yield celery_row("Celery, an argument of 100 KB", url, DICTS)


async def cpu_us(call: Call) -> float:
    began = time.process_time()
    for _ in range(CALLS):
        await call()
    return (time.process_time() - began) / CALLS * 1e6


async def measure(row: Row, releases: dict[str, ModuleType]) -> dict[str, object]:
    calls = {"baseline": row.baseline, "value": row.through(hapax)}
    calls |= {name: row.through(package) for name, package in releases.items()}
    if row.powertools:
        calls["powertools"] = row.powertools
    for call in calls.values():
        await call()  # it connects, and fills the caches
    gc.freeze()  # or whoever starts a full collection would pay for the objects of all imported modules
    turns = [{name: await cpu_us(call) for name, call in calls.items()} for _ in range(TURNS)]
    ratios = {name: [round(turn[name] / turn["baseline"], 3) for turn in turns] for name in calls if name != "baseline"}
    return {"row": f"Python, {row.name}", "cpu": [round(turn["value"], 1) for turn in turns], **ratios}


async def main(url: str, releases: dict[str, ModuleType]) -> None:
    for row in rows(url):
        print(json.dumps(await measure(row, releases)), flush=True)


if __name__ == "__main__":
    warnings.filterwarnings("ignore", "RedisCachePersistenceLayer")  # its successor inherits this warning
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(main(sys.argv[1], {name: import_release(name, Path(folder)) for name in sys.argv[2:]}))
