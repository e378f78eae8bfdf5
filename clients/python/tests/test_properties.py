"""E7 for random types and values. Each case has a seed, so a failure comes again."""

import dataclasses
import enum
import itertools
import random
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import NamedTuple, Union
from zoneinfo import ZoneInfo

import pydantic
import pytest
from kit import never, patient, store_as_released, warnings_fail

import hapax
from hapax._digest import run_fingerprint

SEEDS = range(4)
ZONES = UTC, ZoneInfo("Europe/Berlin"), ZoneInfo("Asia/Tokyo")
NOON = datetime(2026, 7, 1, 12, tzinfo=UTC)
# There are few values, so that different types often have the same JSON.
LEAVES = {
    type(None): [None],
    bool: [False, True],
    int: [0, 1, 2**70],
    float: [0.5, float("inf")],
    str: ["", "1", "é"],
    bytes: [b"", b"1"],
    Decimal: [Decimal("1.10"), Decimal(1)],
    uuid.UUID: [uuid.UUID(int=1), uuid.UUID(int=2)],
    date: [date(2026, 1, 1), date(2026, 1, 2)],
    datetime: [NOON.astimezone(ZONES[1]), NOON + timedelta(hours=2), NOON.replace(tzinfo=None)],
}
names = (f"Kind{n}" for n in itertools.count())


def random_type(rng, depth):
    """Return an annotation, and a function that makes a random value of it."""

    def parts(count):
        return zip(*(random_type(rng, depth - 1) for _ in range(count)), strict=True)

    shapes = ["leaf", "leaf", "enum", "subclass"]
    match rng.choice(
        shapes + ["union"] * 4 + ["list", "tuple", "set", "dict", "named", "named", "object"] if depth else shapes
    ):
        case "leaf":
            kind = rng.choice([*LEAVES, int, str, int, str])
            return kind, lambda: rng.choice(LEAVES[kind])
        case "enum":
            base, values = rng.choice([(int, (0, 1)), (str, ("1", "é")), (None, (0, "1"))])
            kind = enum.Enum(next(names), dict(zip("AB", values, strict=True)), type=base)
            return kind, lambda: rng.choice(list(kind))
        case "subclass":
            base = rng.choice([int, str, float, Decimal])
            kind = type(next(names), (base,), {})
            return kind, lambda: kind(rng.choice(LEAVES[base]))
        case "union":
            kinds, makers = parts(rng.randint(2, 3))
            return Union[kinds], lambda: rng.choice(makers)()  # noqa: UP007
        case "list":
            [kind], [make] = parts(1)
            return list[kind], lambda: [make() for _ in range(rng.randrange(3))]
        case "tuple":
            kinds, makers = parts(rng.randint(1, 2))
            return tuple[kinds], lambda: tuple(make() for make in makers)
        case "set":
            kind, make = random_type(rng, 0)
            return set[kind], lambda: {make() for _ in range(rng.randrange(2))}
        case "dict":
            (key, make_key), ([kind], [make]) = random_type(rng, 0), parts(1)
            return dict[key, kind], lambda: {make_key(): make() for _ in range(rng.randrange(2))}
        case shape:
            kinds, makers = parts(rng.randint(1, 2))
            fields = dict(zip("ab", kinds, strict=False))
            build = kind = (NamedTuple if shape == "named" else dataclasses.make_dataclass)(next(names), fields.items())
            if shape == "object" and rng.random() < 0.2:
                config = pydantic.ConfigDict(arbitrary_types_allowed=True, defer_build=True)
                kind = pydantic.create_model(next(names), __config__=config, **{n: (k, ...) for n, k in fields.items()})
                build = kind.model_construct
            return kind, lambda: build(**{name: make() for name, make in zip(fields, makers, strict=True)})


def spelled(value, leaf=lambda value: (type(value).__name__, repr(value)), sequence=lambda kind: kind.__name__):
    """The value with the class of each part. `==` takes Paid("x") for Declined("x"), and 1 for True."""

    def each(items):
        return tuple(spelled(item, leaf, sequence) for item in items)

    if isinstance(value, (list, tuple, set)):
        return sequence(type(value)), each(value)
    if isinstance(value, dict):
        return "dict", each(value), each(value.values())
    if dataclasses.is_dataclass(value) or isinstance(value, pydantic.BaseModel):
        return type(value).__name__, each(vars(value).values())
    return leaf(value)


def meaning(value):
    """As in JSON, a tuple is a list, and text is text whatever its class is."""
    return spelled(
        value,
        lambda one: ("str", str.__str__(one)) if isinstance(one, str) else (type(one).__name__, repr(one)),
        lambda kind: "list" if kind is tuple else kind.__name__,
    )


@pytest.mark.parametrize("seed", SEEDS)
@warnings_fail
def test_a_value_comes_back_equal_and_of_its_own_type(store, seed, caplog):
    rng, client = random.Random(seed), store.client()
    for n in range(250):
        kind, make = random_type(rng, 3)
        value = make()
        for work in (lambda op: value), never:  # noqa: B023
            got = client.run(str(n), work, returns=kind).value
            assert (got, spelled(got)) == (value, spelled(value)), kind
    assert not caplog.text


@pytest.mark.parametrize("seed", SEEDS)
def test_different_values_have_different_fingerprints(seed):
    rng, seen = random.Random(seed), {}
    for _ in range(250):
        make = random_type(rng, 2)[1]
        for value in make(), make(), make():
            first = seen.setdefault(run_fingerprint([value]), value)
            assert meaning(first) == meaning(value)


def equal_to(value, rng):
    """Another way to write the same value."""
    if isinstance(value, datetime):
        return value.astimezone(rng.choice(ZONES)) if value.tzinfo else value.replace(fold=1)
    if isinstance(value, dict):
        return {equal_to(name, rng): equal_to(item, rng) for name, item in reversed(value.items())}
    if isinstance(value, tuple) and hasattr(value, "_make"):
        return value._make(equal_to(item, rng) for item in value)
    if type(value) in (list, tuple, set):
        return (frozenset if type(value) is set else type(value))(equal_to(item, rng) for item in value)
    if dataclasses.is_dataclass(value):
        return type(value)(*(equal_to(item, rng) for item in vars(value).values()))
    if isinstance(value, str):
        return str.__str__(value)
    if type(value) is Decimal:
        return value * Decimal("1.00")
    return float(value) if type(value) is int and value < 2**53 else value


@pytest.mark.parametrize("seed", SEEDS)
def test_equal_values_have_the_same_fingerprint(seed):
    rng = random.Random(seed)
    for _ in range(250):
        value = random_type(rng, 3)[1]()
        other = equal_to(value, rng)
        assert (other, run_fingerprint(other)) == (value, run_fingerprint(value))


class Paid(NamedTuple):
    id: str


class Declined(NamedTuple):
    reason: str


class Money(int):
    def __new__(cls, cents, currency):
        money = super().__new__(cls, cents)
        money.currency = currency
        return money


class Order(pydantic.BaseModel, use_enum_values=True):
    at: datetime
    currency: enum.Enum("Currency", {"EUR": "EUR"}, type=str) = "EUR"
    fee: Decimal = 0
    rate: float = 1


class Receipt(pydantic.BaseModel):
    cents: int
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)


@dataclasses.dataclass
class Slip:
    cents: int
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)


def test_a_union_of_named_tuples_may_change_its_order(store):
    for value in Paid("x"), Declined("x"):
        assert repr(store.client().run(repr(value), lambda op: value, returns=Paid | Declined)[0]) == repr(value)  # noqa: B023
        assert repr(store.client().run(repr(value), never, returns=Declined | Paid).value) == repr(value)


def test_a_number_with_attributes(store):
    for _ in range(2):
        assert store.client().run("k", lambda op: Money(5, "JPY"), returns=Money).value.currency == "JPY"
    with pytest.warns(hapax.ReturnTypeWarning, match="Money"):
        store.client().run("bare", lambda op: [Money(5, "JPY")])


def test_a_model_after_a_trip_through_json():
    order = Order(at=NOON.astimezone(ZONES[1]))
    again = Order.model_validate_json(order.model_dump_json(warnings=False))
    assert (again, run_fingerprint(again)) == (order, run_fingerprint(order))


def test_values_that_have_the_same_json():
    from werkzeug.datastructures import MultiDict

    forms = [MultiDict([("to", "ann"), ("to", last)]) for last in ("bob", "eve")]
    values = [Paid("x"), Declined("x"), ("x",), Money(5, "EUR"), Money(5, "JPY"), 5, *forms, {"to": "ann"}]
    assert len(set(map(run_fingerprint, values))) == len(values)


@pytest.mark.parametrize("kind", [Receipt, Slip, list[Receipt]])
def test_the_defaults_of_a_verdict_are_made_once(store, kind):
    verdict = hapax.Happened([{"cents": 5}] if kind == list[Receipt] else {"cents": 5})
    store.client().run("k", lambda op: op.outcome_unknown())
    options = {"returns": kind, "reconcile": lambda attempt: verdict, "reconcile_after": 0}
    first, again = (store.client().run("k", never, **options).value for _ in range(2))
    assert first == again != verdict.value


@pytest.mark.parametrize(
    ("kind", "result", "warning"), [(Paid | Declined, b'["x"]', "several classes"), (Slip, b'{"cents":5}', "makes up")]
)
def test_a_doubtful_value_of_a_release_opens_with_a_warning(db, key, caplog, kind, result, warning):
    store_as_released(db, "hapax:" + key, None, result)
    assert isinstance(patient(db).run(key, never, returns=kind).value, kind)
    assert warning in caplog.text


@pytest.mark.parametrize(
    ("way", "stored"),
    [
        ("run", "a329c3e54870bdbdcab57df07e164c4b449c8e37028a3929a907014a6a17b5ea"),
        ("run tagged", "6f42cf5e5db88dfe5cfd683fe835d4fd72e82692c1bd5a4e4178be180d5d8c8b"),
        ("decorator", "97dbee088a45cbee65fffd9335a0811de0803dc1ff1f0fe3573cc238f6b3f854"),
        ("decorator tagged", "3bd00cbb6d132cbdee206009890ea6fd3f7727f7d265a41ba3838e53d5584e30"),
        ("own", "b0c2594262033af94d05cb1d6c56bdedf1891231679d6c67fafee462748bf9b4"),
        ("own tagged", "777aa943eb9ae03afe26bc50be8d8b699acfe2c018b6a656c61ef1a5f5192ab3"),
    ],
)
def test_the_fingerprints_of_v0_4_find_their_records(db, key, way, stored):
    store_as_released(db, "hapax:" + key, stored, b'"old"')
    assert call_with_changed_forms(patient(db), key, way, 5) == "old"
    with pytest.raises(hapax.KeyReused):
        call_with_changed_forms(patient(db), key, way, 6)


def call_with_changed_forms(client, key, way, cents):
    value = [Paid("x"), Money(cents, "EUR")]
    if way.endswith("tagged"):
        value += [Order(at=NOON.astimezone(ZONES[1])), 1.0, frozenset([1])]
    if way.startswith("run"):
        return client.run(key, lambda op: "new", fingerprint=value).value
    own = (lambda value: value) if way.startswith("own") else None
    return client.idempotent(key=lambda value: key, fingerprint=own, name="pay")(lambda value: "new")(value)
