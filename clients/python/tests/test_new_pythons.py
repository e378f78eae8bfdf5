"""Annotations that are evaluated only when they are read, lazy imports, and frozendict."""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from types import ModuleType
from typing import Any
from uuid import UUID

import pytest
import redis
from frozen import store_frozen
from kit import never, patient, since, warnings_fail

import hapax
from hapax.testing import MemoryStore

pytestmark = warnings_fail
Define = Callable[[str], Any]

ORDER = UUID(int=1)
SHOP = """
import email
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple, Optional

if TYPE_CHECKING:
    import email.no_such_module
    from uuid import UUID
    from hapax import Operation

@dataclass
class Line:
    amount: Decimal

@dataclass
class Receipt:
    order: UUID
    line: Line

class Pair(NamedTuple):
    order: email.no_such_module.Id
    line: Line | UUID

runs = []

def receipt(order):
    runs.append(order)
    return Receipt(order, Line(Decimal(5)))
"""


@pytest.fixture
def define(monkeypatch: pytest.MonkeyPatch) -> Define:
    """Load a module that has SHOP and more source. The linters never see that source."""

    def define(source: str) -> ModuleType:
        monkeypatch.setitem(sys.modules, "billing", module := ModuleType("billing"))
        exec(SHOP + source, vars(module))
        return module

    return define


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        ("Receipt", "receipt(1)"),
        ("Receipt | UUID", "receipt(1)"),
        ("UUID | list[Receipt] | None", "[receipt(1)]"),
        ("Optional[dict[UUID, Receipt]]", "{'a': receipt(1)}"),
        ("tuple[UUID, Line]", "(1, receipt(1).line)"),
        ("Pair", "Pair(1, receipt(1).line)"),
    ],
)
def test_run_restores_the_classes_beside_an_undefined_name(
    any_client: Any, define: Define, key: str, annotation: str, value: str
) -> None:
    shop = define(f"def pay(operation: Operation) -> {annotation}: return {value}")
    results = [any_client.run(key, shop.pay) for _ in range(2)]
    assert shop.runs == [1]
    expected = shop.pay(None)
    assert repr([tuple(result) for result in results]) == repr([(expected, False), (expected, True)])


def test_a_local_class_that_only_the_annotation_names(any_client: Any, define: Define, key: str) -> None:
    shop = define("""
def make():
    @dataclass
    class Local:
        amount: Decimal
    value = Local(Decimal(5))
    def pay(operation: Operation) -> Local | UUID: return value
    return pay, value
""")
    pay, value = shop.make()
    assert [any_client.run(key, pay).value for _ in range(2)] == [value, value]


@pytest.mark.parametrize("name", ["UUID", "email.no_such_module.Id"])
def test_the_decorators(store: MemoryStore, loop: Any, define: Define, name: str) -> None:
    shop = define(f"""
def key(order: {name}) -> str: return str(order)
def reconcile(attempt: {name}, extra: int = 0) -> None: pass
def pay(order: {name}) -> Receipt: return receipt(order)
async def pay_later(order: {name}) -> Receipt: return receipt(order)
""")
    pay = store.client().idempotent(shop.key, reconcile=shop.reconcile)(shop.pay)
    pay_later = store.async_client(prefix="later:").idempotent(shop.key)(shop.pay_later)
    values = [pay(ORDER), pay(ORDER), *(loop.run_until_complete(pay_later(ORDER)) for _ in range(2))]
    assert values == [shop.Receipt(ORDER, shop.Line(Decimal(5)))] * 4
    assert shop.runs == [ORDER, ORDER]


def test_run_with_a_coroutine_function(store: MemoryStore, loop: Any, define: Define) -> None:
    shop, client = define("async def pay(operation: Operation) -> Receipt: return receipt(1)"), store.async_client()
    values = [loop.run_until_complete(client.run("k", shop.pay)).value for _ in range(2)]
    assert (values, shop.runs) == ([shop.Receipt(1, shop.Line(Decimal(5)))] * 2, [1])


@since("celery", "5.7", "a task with an undefined name in its annotations")
@pytest.mark.parametrize("options", [[], ["key"], ["key", "fingerprint"]], ids=str)
def test_a_task(store: MemoryStore, define: Define, key: str, options: list[str]) -> None:
    import celery

    from hapax.celery import IdempotentTask

    shop = define("""
def key(order: UUID) -> str: return str(order)
def pay(order: UUID) -> Receipt: return receipt(order)
""")
    app, functions = celery.Celery(set_as_current=False), dict.fromkeys(options, shop.key)
    pay = app.task(base=IdempotentTask, hapax=store.client(), name=key, shared=False, **functions)(shop.pay)
    values = [pay.apply([ORDER], task_id="task-1", throw=True).result for _ in range(2)]
    assert (values, shop.runs) == ([shop.Receipt(ORDER, shop.Line(Decimal(5)))] * 2, [ORDER])


def test_a_record_from_when_the_annotations_had_quotes(db: redis.Redis, define: Define, key: str) -> None:
    patient(db).run(key, define('def pay(operation: "Operation") -> "Receipt": return receipt(1)').pay)
    shop = define("def pay(operation: Operation) -> Receipt: return receipt(1)")
    assert patient(db).run(key, shop.pay) == (shop.Receipt(1, shop.Line(Decimal(5))), True)


def test_a_dict_that_a_release_has_stored(db: redis.Redis, define: Define, key: str) -> None:
    shop = define("def pay(operation: Operation) -> Receipt: return receipt(1)")
    store_frozen(db, "v0.9: a receipt as a dict", key)
    assert patient(db).run(key, shop.pay) == ({"order": 1, "line": {"amount": Decimal(5)}}, True)


@pytest.mark.parametrize("annotation", ["Path", '"Path"', "Path | UUID"])
def test_a_lazy_import(store: MemoryStore, define: Define, annotation: str) -> None:
    shop = define(f"lazy from pathlib import Path\ndef pay(operation: Operation) -> {annotation}: return 'a/b'")
    store.client().run("k", lambda operation: "a/b")
    expected = "a/b" if "|" in annotation else Path("a/b")  # text stays text if the union has a member for any value
    assert store.client().run("k", shop.pay) == (expected, True)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        ("frozendict[str, Decimal]", "frozendict(a=Decimal(5))"),
        ("frozendict[str, int]", "frozendict(a=5)"),
        ("frozendict[int, tuple[int, int]]", "frozendict({1: (2, 3)})"),
        ("frozendict[str, Pair]", "frozendict(a=Pair(1, 2))"),
        ("list[frozendict[str, frozendict[str, Line]]]", "[frozendict(a=frozendict(b=Line(Decimal(5))))]"),
        ("Prices", "Prices(a=Decimal(5))"),
    ],
)
def test_a_frozendict_comes_back_if_the_annotation_has_it(
    any_client: Any, define: Define, key: str, annotation: str, value: str
) -> None:
    shop = define(f"class Prices(frozendict): pass\ndef pay(operation) -> {annotation}: return {value}")
    assert [repr(any_client.run(key, shop.pay).value) for _ in range(2)] == [repr(shop.pay(None))] * 2


@pytest.mark.parametrize("content", [{"a": Decimal(5)}, {"a": 5}, {1: "number", "1": "text"}], ids=str)
def test_a_frozendict_without_an_annotation_is_a_dict(any_client: Any, key: str, content: dict[Any, Any]) -> None:
    assert repr(any_client.run(key, lambda operation: frozendict(content)).value) == repr(content)
    assert any_client.run(key, never) == (content, True)


def test_a_frozendict_as_an_argument(store: MemoryStore) -> None:
    runs = []
    pay = store.client().idempotent(key=lambda prices: "k", name="pay", shared_keys=True)(lambda prices: runs.append(1))
    pay(frozendict(a=Decimal(5), b=1))
    pay(frozendict(b=1, a=Decimal("5.0")))
    with pytest.raises(hapax.KeyReused):
        pay(frozendict(a=Decimal(6), b=1))
    assert runs == [1]


@dataclass
class Cart:
    total: float

    def __post_init__(self) -> None:
        self.index = frozendict(total=self.total)


def test_the_fingerprints_of_a_release_that_ignored_a_frozendict(db: redis.Redis, key: str) -> None:
    def pay(cart: Cart, options: object = frozendict(a=1)) -> str:
        return "again"

    store_frozen(db, "v0.9: a frozendict in a fingerprint", key)
    assert patient(db).idempotent(key=lambda *arguments: key, name="pay", shared_keys=True)(pay)(Cart(1.0)) == "first"
