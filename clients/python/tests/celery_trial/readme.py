"""The canvas of the README, run as it is written. One order is shipped, and the other fails and is refunded."""

import functools
import re
from decimal import Decimal
from types import SimpleNamespace
from uuid import UUID

import celery
from kit import PACKAGE

import hapax

from .plan import Job

_ORDERS = {"good": ["parcel1", "parcel2"], "bad": ["parcel3", "lost"]}
EFFECTS = [
    *("charge good", "ship parcel1", "ship parcel2", "notify good"),
    *("charge bad", "ship parcel3", "ship lost", "refund bad"),
]


def jobs():
    """Each step loses its connection to the broker before it ends."""
    return [Job(name, "cut", canvas="link_error" * (name == "ship lost")) for name in EFFECTS]


def load(app, client=None, pay=None):
    """Add the README's tasks to the application. `pay` gets the name of each effect."""
    own = SimpleNamespace(task=functools.partial(app.task, shared=False))  # or later applications would get the tasks
    names = {"app": own, "client": client, "celery": celery, "hapax": hapax, "UUID": UUID, "Decimal": Decimal}
    names["charge"] = lambda id, amount: pay("charge " + id.rpartition(":")[2])
    steps = {step: lambda name, step=step: pay(f"{step} {name}") for step in ("ship", "notify", "refund")}
    names |= {"shop": SimpleNamespace(**steps), "__name__": "readme"}
    for block in re.findall(r"```python\n(.*?)```", (PACKAGE / "README.md").read_text(encoding="utf-8"), re.S):
        if "@app.task" in block:
            exec(block, names)
    return names["checkout"]


def send(app):
    checkout = load(app)
    for order, parcels in _ORDERS.items():
        checkout(order, 5, parcels)
