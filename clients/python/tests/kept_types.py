"""`make lint` checks this file with mypy --strict. It also fails if a line with "type: ignore" has no error."""

from dataclasses import dataclass
from decimal import Decimal
from typing import NewType, assert_type

import hapax
from hapax.django import idempotent
from hapax.testing import MemoryStore

OrderId = NewType("OrderId", str)
Json = int | str | list["Json"] | dict[str, "Json"]

client, async_client = MemoryStore().client(), MemoryStore().async_client()


@dataclass
class Receipt:
    order: OrderId
    parts: list["Receipt"]


@client.idempotent(key=lambda order, amount: order, mode="lease", nothing_done_on=(OSError,))
def pay(order: OrderId, amount: Decimal) -> Receipt:
    return Receipt(order, [])


@async_client.idempotent(key=lambda order: order)
async def describe(order: OrderId) -> Json:
    return {"order": [order]}


@idempotent
def view(request: object, order: int) -> str:
    return ""


class Shop:
    @client.idempotent(key=lambda self, order: order, name="shop.refund", shared_keys=True)
    def refund(self, order: OrderId) -> Decimal:
        return Decimal(1)


def values_keep_their_types(order: OrderId) -> None:
    value, replayed = client.run("k", lambda op: Receipt(OrderId(op.id), []))
    assert_type(value, Receipt)
    assert_type(replayed, bool)
    assert_type(client.run("k", lambda op: order), hapax.Result[OrderId])
    assert_type(pay(order, amount=Decimal(1)), Receipt)
    assert_type(Shop().refund(order), Decimal)
    assert_type(view(None, 1), str)


async def awaited_values_keep_their_types(order: OrderId) -> None:
    assert_type((await async_client.run("k", lambda op: describe(order))).value, Json)
    assert_type((await async_client.run("k", lambda op: op.fence, wait=1)).value, int)
    assert_type(await describe(order), Json)


def an_annotation_for_an_earlier_release_still_holds() -> hapax.Result:
    return client.run("k", lambda op: 1)


async def mistakes_are_found(order: OrderId) -> None:
    pay("text", Decimal(1))  # type: ignore[arg-type]
    Shop().refund()  # type: ignore[call-arg]
    client.run("k", lambda op: 1, mode="held")  # type: ignore[arg-type]
    client.idempotent(key=str, retension=1)  # type: ignore[call-arg]
    client.idempotent(key=str, lease="30")  # type: ignore[arg-type]
    await async_client.run("k", lambda op: 1, wiat=1)  # type: ignore[call-overload]
