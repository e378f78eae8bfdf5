"""A user's program: release_program.py PORT TEXT. It prints what each call has returned, as JSON.

tools/freeze.sh runs it twice with the package of a release, and test_releases.py runs it with today's package
and the records of the first run. Whatever runs returns TEXT. You may add calls, but do not change or remove one,
except by an upgrade step of the changelog.
"""

import asyncio
import contextlib
import dataclasses
import datetime
import enum
import io
import ipaddress
import json
import pathlib
import sys
import uuid
import zoneinfo
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import celery
import celery.exceptions
import redis
import redis.asyncio

import hapax
import hapax.asgi
import hapax.celery
import hapax.wsgi

PORT, TEXT = int(sys.argv[1]), sys.argv[2]
FIRST = TEXT == "stored"
MODES = "hold", "lease", "strict"
BODY = '{"b": 1.0, "a": "é"}'.encode()

client = hapax.Client(redis.Redis("127.0.0.1", PORT), timeout=60)
async_client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=PORT), timeout=60)
loop = asyncio.new_event_loop()
answers: dict[str, str] = {f"name hapax.{name}": "" for name in hapax.__all__}


def note(question: str, call: Callable[..., object], *args: Any, **kwargs: Any) -> None:
    try:
        answers[question] = str(call(*args, **kwargs))
    except Exception as error:
        answers[question] = type(error).__name__


def run(key: str, error: Exception | None = None, **options: Any) -> object:
    def work(operation: hapax.Operation) -> object:
        if error and FIRST:
            raise error
        return {"text": TEXT}

    return tuple(client.run(key, work, **options))


def ask_run() -> None:
    fingerprints = {"none": None, "text": "zoë", "bytes": b"\0\xff", "json": {"b": [1.5, None, 1e21], "é": True}}
    for mode in MODES:
        for kind, fingerprint in fingerprints.items():
            note(f"run {mode} {kind}", run, f"{mode}-{kind}", mode=mode, fingerprint=fingerprint)
            note(f"run {mode} {kind} with another fingerprint", run, f"{mode}-{kind}", mode=mode, fingerprint="other")
        note(f"run {mode} that failed", run, f"{mode}-failed", ValueError(), mode=mode)
        note(f"run {mode} that did nothing", run, f"{mode}-nothing", hapax.NothingDone(), mode=mode)


def ask_decorator(mode: str) -> None:
    @client.idempotent(key=lambda order, *_, **__: f"pay-{mode}-{order}", mode=mode)
    def pay(order: str, cents: int, currency: str = "EUR", *more: int, **notes: str) -> str:
        if order == "failed" and FIRST:
            raise ValueError
        return TEXT

    @client.idempotent(key=lambda order, _: f"refund-{mode}-{order}", fingerprint=lambda order, _: order, mode=mode)
    def refund(order: str, connection: object) -> str:
        return TEXT

    @async_client.idempotent(key=lambda order: f"ship-{mode}-{order}", mode=mode)
    async def ship(order: str) -> str:
        return TEXT

    note(f"decorator {mode}", pay, "1", 5)
    note(f"decorator {mode} by keyword", pay, "1", cents=5, currency="EUR")
    note(f"decorator {mode} with another amount", pay, "1", 6)
    note(f"decorator {mode} with more arguments", pay, "2", 5, "USD", 7, gift="yes")
    note(f"decorator {mode} that failed", pay, "failed", 5)
    note(f"decorator {mode} with a fingerprint", refund, "1", object())
    note(f"decorator {mode} for asyncio", loop.run_until_complete, ship("1"))


class Colour(enum.Enum):
    RED = 1


@dataclasses.dataclass(frozen=True)
class Receipt:
    amount: Decimal
    colour: Colour


@dataclasses.dataclass(frozen=True)
class Bank:
    name: str

    @client.idempotent(key=lambda _, order: f"method-{order}", shared_keys=True)
    def pay(self, order: str) -> str:
        return TEXT


def ask_tagged_values() -> None:
    """Each value that JSON lacks is an argument, and so a part of the fingerprint. It is also in the result."""
    values = {
        "decimal": Decimal("1.10"),
        "uuid": uuid.UUID(int=1),
        "datetime": datetime.datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")),
        "datetime in UTC": datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC),
        "date": datetime.date(2026, 1, 2),
        "time": datetime.time(1, 2, 3, 4),
        "timedelta": datetime.timedelta(1, 2, 3),
        "bytes": b"\0\xff",
        "bytearray": bytearray(b"\0\xff"),
        "path": pathlib.Path("a/b"),
        "posix path": pathlib.PurePosixPath("a/b"),
        "addresses": [ipaddress.ip_address("192.0.2.1"), ipaddress.ip_address("2001:db8::1")],
        "numbers": [2**70, float("inf")],
        "collections": ({1, 2}, frozenset([3]), {4: "a"}, {"$type": "b"}),
        "enum": Colour.RED,
        "object": Receipt(Decimal("5.00"), Colour.RED),
    }

    @client.idempotent(key=lambda kind, _: f"tagged-{kind}")
    def echo(kind: str, value: object) -> tuple[str, Receipt | Colour | Any]:
        return TEXT, value

    @client.idempotent(key=lambda order: f"named-{order}", name="shop.pay")
    def named(order: str) -> str:
        return TEXT

    for kind, value in values.items():
        note(f"tagged {kind}", echo, kind, value)
        note(f"tagged {kind} with another value", echo, kind, None)
    note("decorator with a name", named, "1")
    note("decorator on a method", Bank("first").pay, "1")
    note("decorator on a method of another object", Bank("second").pay, "1")


def ask_celery() -> None:
    app = celery.Celery(broker="memory://")

    def task(name: str, **options: Any) -> Callable[..., object]:
        @app.task(base=hapax.celery.IdempotentTask, hapax=client, name=name, **options)
        def pay(order: object, cents: int, currency: str = "EUR") -> str:
            return TEXT

        return lambda *args, id=None, **kwargs: pay.apply(args, kwargs, task_id=id, throw=True).get()

    note("celery by id", task("by_id"), "1", 5, id="task-1")
    by_key = task("by_key", idempotency_key=lambda _, order, *args, **kwargs: order)
    note("celery by key", by_key, "1", 5)
    note("celery by key with another amount", by_key, "1", 6)
    note("celery by key with keywords", by_key, 2, cents=5, currency="USD")
    own = task(
        "own", idempotency_key=lambda _, order, cents: order, idempotency_fingerprint=lambda _, order, cents: cents
    )
    note("celery with a fingerprint", own, uuid.UUID(int=1), 5)
    note("celery with another fingerprint", own, uuid.UUID(int=1), 6)

    @app.task(base=hapax.celery.IdempotentTask, hapax=client, name="tagged", idempotency_key=lambda _, amount: "1")
    def tagged(amount: Decimal) -> object:
        return [TEXT, amount]

    @app.task(base=hapax.celery.IdempotentTask, hapax=client, name="ignored")
    def ignored() -> None:
        if FIRST:
            raise celery.exceptions.Ignore

    note("celery with a tagged value", lambda: tagged.apply([Decimal("1.10")], throw=True).get())
    note("celery that was ignored", lambda: ignored.apply(task_id="task-2").state)


def wsgi(options: dict[str, Any], headers: dict[str, str], body: bytes, status: int) -> tuple[int, bytes]:
    def app(environ: object, start: Callable[..., object]) -> list[bytes]:
        if not status:
            raise ValueError
        start(f"{status} Answer", [("Content-Type", "text/plain")])
        return [TEXT.encode()]

    environ = {
        **{"HTTP_" + name.upper().replace("-", "_"): value for name, value in headers.items()},
        **{"REQUEST_METHOD": "POST", "SCRIPT_NAME": "", "PATH_INFO": "/pay/a b", "QUERY_STRING": "b=1&a=2"},
        **{"CONTENT_TYPE": "application/json", "CONTENT_LENGTH": str(len(body)), "wsgi.input": io.BytesIO(body)},
        **{"SERVER_NAME": "shop.example", "SERVER_PORT": "80", "wsgi.url_scheme": "http"},
    }
    lines = []
    response = hapax.wsgi.IdempotencyMiddleware(app, client, **options)(environ, lambda line, *_: lines.append(line))
    with contextlib.closing(response) if hasattr(response, "close") else contextlib.nullcontext():
        content = b"".join(response)
    return int(lines[-1][:3]), content


def asgi(options: dict[str, Any], headers: dict[str, str], body: bytes, status: int) -> tuple[int, bytes]:
    async def app(scope: object, receive: object, send: Callable[..., Any]) -> None:
        if not status:
            raise ValueError
        await send({"type": "http.response.start", "status": status, "headers": [(b"content-type", b"text/plain")]})
        await send({"type": "http.response.body", "body": TEXT.encode()})

    async def call() -> list[dict[str, Any]]:
        lines = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
        scope = {
            **{"type": "http", "method": "POST", "path": "/pay/a b", "raw_path": b"/pay/a%20b", "scheme": "http"},
            **{"query_string": b"b=1&a=2", "headers": [*lines, (b"content-type", b"application/json")]},
        }
        received, sent = asyncio.Queue(), asyncio.Queue()
        received.put_nowait({"type": "http.request", "body": body})
        await hapax.asgi.IdempotencyMiddleware(app, async_client, **options)(scope, received.get, sent.put)
        return [sent.get_nowait() for _ in range(sent.qsize())]

    start, *rest = loop.run_until_complete(call())
    return start["status"], b"".join(message.get("body", b"") for message in rest)


def ask_http(send: Callable[..., tuple[int, bytes]]) -> None:
    def ask(name: str, headers: dict[str, str], first_status: int = 201, **options: Any) -> None:
        def request(body: bytes) -> str:
            keyed = {"Idempotency-Key": f"{send.__name__}-{name}", **headers}
            status, content = send({"caller": lambda _: "zoë", **options}, keyed, body, first_status if FIRST else 201)
            return f"{status} {content.decode()}" if status < 400 else str(status)

        note(f"{send.__name__} {name}", request, BODY)
        note(f"{send.__name__} {name} with another body", request, b"{}")

    accounts = {"Stripe-Context": "acct_A", "Stripe-Account": "acct_B"}
    for mode in MODES:
        for profile in "ietf", "stripe", "acp":
            ask(f"{mode}-{profile}", {}, mode=mode, profile=profile)
            ask(f"{mode}-{profile}-failed", accounts, 0, mode=mode, profile=profile)
        ask(f"{mode}-accounts", accounts, mode=mode, profile="stripe")
    ask("shared", {}, caller=hapax.SHARED, canonical_json=True)
    ask("route", {"Version": "2"}, route=lambda _: "shop", per_route=True, fingerprint_headers=["Version"])
    ask("fingerprint", {}, fingerprint=lambda _, body: body, prefix="shop:", profile="acp")


ask_run()
for each in MODES:
    ask_decorator(each)
ask_tagged_values()
ask_celery()
ask_http(wsgi)
ask_http(asgi)
loop.run_until_complete(async_client.aclose())
print(json.dumps(answers))
