"""correct_programs.py URL PREFIX ATTEMPT... runs programs that follow the manual, and look like mistakes.

Each program gets the number of its attempt, and its work returns that number. All objects of a process stay alive, as
they do during a double click. The output has each program's values, and every warning or error among them.
"""

import asyncio
import collections
import dataclasses
import datetime
import functools
import io
import json
import logging
import sys
import threading
import uuid
import warnings
from decimal import Decimal
from types import SimpleNamespace

import celery
import pydantic
import redis
import redis.asyncio

import hapax

PROGRAMS = {}
alive = []
# What each program uses. They are globals, so that no function captures them by accident.
client = settings = None
attempt = 0


def program(function):
    PROGRAMS[function.__name__.replace("_", " ")] = function
    return function


def keep(value):
    alive.append(value)
    return value


def once(key=lambda *_: "order-7", **options):
    return lambda function: keep(client.idempotent(key=key, **options)(function))


class Payments:
    def __init__(self, user, context):
        self.user, self.context = user, context

    def key_for(self, order):
        return f"{self.user}:{order}"

    def __str__(self):
        return self.user

    def pay(self, order):
        return attempt


def method(context, **options):
    class Service(Payments):
        pay = once(**options)(Payments.pay)

    return keep(Service("ann", context)).pay(7)


def closure_with_the_user_in_its_key(context):
    payments = Payments("ann", context)
    return once(lambda order: f"{payments.user}:{order}")(lambda order: payments.pay(order))(7)


def closure_with_shared_keys(context):
    payments = Payments("ann", context)
    return once(shared_keys=True)(lambda order: payments.pay(order))(7)


WAYS = {
    "the user in the key": functools.partial(method, key=lambda self, order: f"{self.user}:{order}"),
    "the user in the fingerprint": functools.partial(method, fingerprint=lambda self, order: [self.user, order]),
    "shared keys": functools.partial(method, shared_keys=True),
    "a bound method with shared keys": lambda context: once(shared_keys=True)(Payments("ann", context).pay)(7),
    "a closure with the user in its key": closure_with_the_user_in_its_key,
    "a closure with shared keys": closure_with_shared_keys,
}
CONTEXTS = {
    "a renewed token": lambda n: f"token-{n}",
    "other headers": lambda n: {"traceparent": uuid.uuid4().hex},
    "another client": lambda n: Payments(f"replica-{n}", threading.Lock()),
    "a new request": lambda n: SimpleNamespace(id=n, received=datetime.datetime.now()),
}
for way, call in WAYS.items():
    for what, make in CONTEXTS.items():
        PROGRAMS[f"{way} and {what}"] = lambda n, call=call, make=make: call(make(n))


@program
def a_closure_with_the_user_in_its_fingerprint(n):
    payments = Payments("ann", n)
    return once(fingerprint=lambda: payments.user)(lambda: payments.pay(7))()


@program
def a_key_with_the_object_as_a_default(n):
    payments = Payments("ann", n)
    return once(lambda order, of=payments: of.key_for(order))(payments.pay)(7)


@program
def a_key_with_the_object_as_a_global(n):
    global settings
    settings = Payments("ann", n)
    return once(lambda order: settings.key_for(order))(settings.pay)(7)


@program
def a_key_that_is_a_method_of_the_same_object(n):
    payments = Payments("ann", n)
    return once(payments.key_for)(payments.pay)(7)


@program
def an_object_without_data(n):
    class Service:
        def __init__(self):
            self.log, self.hapax = logging.getLogger("shop"), client

        @once(shared_keys=True)
        def pay(self):
            return attempt

    return keep(Service()).pay()


@program
def a_class_method(n):
    class Service:
        calls = n

        @classmethod
        @once()
        def pay(cls):
            return cls.calls

    return Service.pay()


@program
def a_frozen_dataclass(n):
    @dataclasses.dataclass(frozen=True)
    class Account:
        id: int
        pay = once(shared_keys=True)(Payments.pay)

    return keep(Account(1)).pay(7)


@program
def a_frozen_model(n):
    class Account(pydantic.BaseModel, frozen=True):
        id: int
        pay = once(shared_keys=True)(Payments.pay)

    return keep(Account(id=1)).pay(7)


@program
def a_frozen_object_with_a_renewed_token(n):
    @dataclasses.dataclass(frozen=True)
    class Bank:
        token: int
        pay = once(shared_keys=True, fingerprint=lambda self, order: order)(Payments.pay)

    return keep(Bank(n)).pay(7)


@program
def a_closure_over_constants_and_helpers(n):
    fee, kind, encode, log = Decimal(1), Payments, json.dumps, logging.getLogger("shop")
    return once()(lambda: log.debug(encode(str(fee))) or kind("ann", None).pay(7))()


@program
def a_function_that_calls_itself(n):
    @once(lambda left: f"part-{left}")
    def pay(left):
        return pay(left - 1) if left else attempt

    return pay(2)


@program
def a_coroutine_with_shared_keys(n):
    connection = redis.asyncio.Redis.from_url(sys.argv[1])
    waiting, payments = hapax.AsyncClient(connection, prefix=sys.argv[2], timeout=60), Payments("ann", n)

    @waiting.idempotent(key=lambda: "coroutine", shared_keys=True)
    async def pay():
        return payments.pay(7)

    async def serve():
        try:
            return await pay()
        finally:
            await waiting.aclose()

    return asyncio.run(serve())


class Patch(pydantic.BaseModel):
    name: str | None = None
    note: str | None = None


class Receipt(dict):
    def number(self):
        return self["number"]


def run(key="order-7", **options):
    return client.run(key, lambda op: attempt, **options).value


def returning(value, kind):
    return client.run("order-7", lambda op: value, returns=kind).value


def noon(offset_hours):
    return datetime.datetime.fromtimestamp(43200, datetime.timezone(datetime.timedelta(hours=offset_hours)))


def post(caller, hosts=("shop.test",), **options):
    def app(environ, start_response):
        start_response("201 Created", [])
        return [b"%d" % attempt]

    site = hapax.wsgi.IdempotencyMiddleware(app, client, caller=lambda _: caller, prefix=sys.argv[2], **options)
    request = {"REQUEST_METHOD": "POST", "PATH_INFO": "/", "HTTP_IDEMPOTENCY_KEY": "k", "wsgi.input": io.BytesIO()}
    (body,) = {b"".join(site(request | {"HTTP_HOST": host}, lambda *_: None)) for host in hosts}
    return json.loads(body)


class Labelled(hapax.celery.IdempotentTask):
    label = mode = ""


def deliver(id, *args, kwargs=None, **options):
    def pay(order, sent_at=None):
        return attempt

    task = celery.Celery(set_as_current=False).task(base=Labelled, hapax=client, shared=False, **options)(pay)
    return task.apply(args, kwargs, task_id=id, throw=True).result


PROGRAMS |= {
    "a key from a method": lambda n: method(n, key=lambda self, order: self.key_for(order)),
    "a key with the text of self": lambda n: method(n, key=lambda self, order: f"{self}:{order}"),
    "a captured token": lambda n: once(name="pay", shared_keys=True)(lambda: n)(),
    "a partial": lambda n: once(name="pay", shared_keys=True)(functools.partial(lambda a, order: a, n))(7),
    "shared keys in strict mode": lambda n: method(n, shared_keys=True, mode="strict"),
    "a new parameter": lambda n: once(name="pay")((lambda a, note="": attempt) if n > 2 else lambda a: attempt)(7),
    "an optional field that a retry sends as null": lambda n: run(fingerprint=Patch(note=None) if n > 1 else Patch()),
    "one moment in other zones": lambda n: run(fingerprint={"at": noon(n)}),
    "one amount with more zeros": lambda n: run(fingerprint=Decimal("5." + "0" * n)),
    "the order of a guest": lambda n: run("order:1042:customer:None", verbatim_key=True),
    "a customer whose name begins with None": lambda n: run("customer:Nonesuch:7"),
    "an address with None in it": lambda n: run("welcome:jo.None@example.com"),
    "a subclass of dict": lambda n: returning(Receipt(number=n), Receipt).number(),
    "a counter": lambda n: returning(collections.Counter(a=n), collections.Counter[str]).total(),
    "a defaultdict that is annotated as a dict": lambda n: returning(collections.defaultdict(int, a=n), dict)["a"],
    "a caller without an organisation": lambda n: post("None:user_2abc", verbatim_caller=True),
    "a caller with the null of another language": lambda n: post("null:user_2abc"),
    "a caller at a name and at addresses": lambda n: post("ann", ["shop.test", "localhost:80", "10.0.0.7", "[::1]"]),
    "a site with two names": lambda n: post("bob", ["shop.test", "www.shop.test"], route=lambda request: ""),
    "a task that is sent again with a new time": lambda n: deliver("1", 7, n, fingerprint=lambda order, at: order),
    "a task with its own key": lambda n: deliver(str(n), 7, key=lambda order: order),
    "a task whose key takes an omitted argument": lambda n: deliver(str(n), 7, key=lambda order, sent_at: order),
    "a task whose fingerprint takes an omitted argument": lambda n: deliver("1", 7, fingerprint=lambda o, at: o),
    "a task whose key and fingerprint have other names": lambda n: deliver(
        str(n), kwargs={"order": 7, "sent_at": n}, key=lambda o, _: o, fingerprint=lambda o, _: o
    ),
    "a task whose key has its own default": lambda n: deliver(str(n), 7, key=lambda order, sent_at="now": sent_at),
    "a task with options of its own base class": lambda n: deliver("1", 7, label="Billing", mode="live"),
}


def main(url, prefix, *attempts):
    global client, attempt
    events = {name: [] for name in PROGRAMS}
    warnings.simplefilter("error", RuntimeWarning)
    logging.getLogger("hapax").addFilter(lambda record: events[name].append(record.getMessage()))
    with redis.Redis.from_url(url) as db:
        for number, name in enumerate(PROGRAMS):
            client = hapax.Client(db, prefix=f"{prefix}{number}:", timeout=60)
            for attempt in map(int, attempts):
                try:
                    events[name].append(PROGRAMS[name](attempt))
                except Exception as error:
                    events[name].append(repr(error))
            client.close()
    print(json.dumps(events))


if __name__ == "__main__":
    main(*sys.argv[1:])
