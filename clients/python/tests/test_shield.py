"""shield=True: what a cancellation does before and after the function has begun."""

import asyncio
import contextvars
import dataclasses
import inspect
import sys
import threading

import anyio
import pytest
import redis.asyncio
from kit import HOUR, MODES, TIMEOUT, never, own_warnings

import hapax
from hapax._server_store import ServerStore
from hapax.testing import MemoryStore


class Bank:
    """Answers when the test says so."""

    def __init__(self):
        self.has_it, self.may_answer = asyncio.Event(), asyncio.Event()
        self.paid, self.error = [], None

    async def pay(self, op):
        self.has_it.set()
        await self.may_answer.wait()
        if self.error:
            raise self.error
        self.paid.append(op.id)
        return "receipt"

    async def answer_late(self, caller):
        """Check that the caller waits for the answer."""
        await turns()
        assert not caller.done()
        self.may_answer.set()
        await asyncio.wait([caller])


async def turns():
    """Let each task do all that needs no I/O."""
    for _ in range(50):
        await asyncio.sleep(0)


def connect(to):
    return hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=to.port, socket_timeout=None), timeout=TIMEOUT)


@pytest.fixture
def bank():
    return Bank()


@pytest.fixture
def client(proxy, loop):
    client = connect(proxy)
    yield client
    loop.run_until_complete(client.aclose())


@pytest.fixture
def play(loop):
    """As a decorator, runs a coroutine function at once. It must leave no task behind."""

    def play(scenario):
        loop.run_until_complete(asyncio.wait_for(scenario(), 2 * TIMEOUT))
        assert not asyncio.all_tasks(loop)

    return play


def test_without_a_cancellation_it_is_a_run(client, key, play):
    error = ZeroDivisionError()

    def fail(op):
        raise error

    @play
    async def _():
        assert await client.run(key, lambda op: (1, 2), shield=True) == ([1, 2], False)
        assert await client.run(key, never, shield=True) == await client.run(key, never) == ([1, 2], True)
        with pytest.raises(hapax.KeyReused):
            await client.run(key, never, fingerprint=1, shield=True)
        with pytest.raises(ZeroDivisionError) as raised:
            await client.run(key + "a", fail, shield=True, nothing_done_on=(ZeroDivisionError,))
        assert raised.value is error
        with pytest.raises(ZeroDivisionError):
            await client.run(key + "a", fail, shield=True)
        with pytest.raises(hapax.OutcomeUnknown) as unknown:
            await client.run(key + "a", never, shield=True)
        assert unknown.value.key == key + "a"


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("cancellations", [1, 3])
def test_a_cancellation_waits_until_the_value_is_stored(client, db, key, bank, play, caplog, mode, cancellations):
    @play
    async def _():
        caller = asyncio.create_task(client.run(key, bank.pay, mode=mode, shield=True))
        await bank.has_it.wait()
        for _ in range(cancellations):
            caller.cancel()
            await turns()
        await bank.answer_late(caller)
        assert caller.cancelled()
        # This blocks the loop, so the value was stored before the caller ended.
        assert hapax.Client(db, timeout=TIMEOUT).run(key, never, mode=mode) == ("receipt", True)
        assert caller.cancelling() == cancellations

    assert not caplog.records


def test_a_cancellation_waits_for_the_reply_to_the_store(client, proxy, key, loop, play):
    sent, may_arrive = asyncio.Event(), threading.Event()

    def hold_back(request):
        if b"ACCEPT" in request:
            loop.call_soon_threadsafe(sent.set)
            may_arrive.wait()

    proxy.fault = hold_back

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, lambda op: "receipt", shield=True))
        await sent.wait()
        caller.cancel()
        await turns()
        waits = not caller.done()
        may_arrive.set()
        await asyncio.wait([caller])
        assert waits and caller.cancelled()
        assert await client.run(key, never) == ("receipt", True)


@pytest.mark.parametrize("eager", [False, True])
def test_a_cancellation_at_any_turn_of_the_loop(loop, play, eager):
    """It is never lost, and the function either runs to its end or does not begin after it."""
    client, seen = MemoryStore().async_client(), set()

    async def cancel_after(turn):
        events = []

        async def pay(op):
            events.append("begun")
            await asyncio.sleep(0)

        caller = asyncio.create_task(client.run(f"order-{turn}", pay, shield=True))
        for _ in range(turn):
            await asyncio.sleep(0)
        in_time, had_begun = caller.cancel(), bool(events)
        await asyncio.wait([caller])
        assert await client.drain()
        assert (caller.cancelled(), bool(events)) == (in_time, had_begun)
        assert (await client.run(f"order-{turn}", pay)).replayed == had_begun
        seen.add((in_time, had_begun))

    @play
    async def _():
        loop.set_task_factory(asyncio.eager_task_factory if eager else None)
        for turn in range(30):
            await cancel_after(turn)

    assert seen >= {(True, True), (False, True), (True, eager)}


@pytest.mark.parametrize("mode", MODES)
def test_a_cancellation_while_the_claim_is_in_flight(client, proxy, key, loop, play, mode):
    claimed = asyncio.Event()
    proxy.lose("silence", "BEGIN" if mode == "strict" else "CLAIM")

    def before_reply(request):
        if key.encode() in request and not claimed.is_set():
            loop.call_soon_threadsafe(claimed.set)

    proxy.before_reply = before_reply

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, never, mode=mode, lease=HOUR, shield=True))
        await claimed.wait()
        caller.cancel()
        await asyncio.wait([caller])
        assert caller.cancelled() and await client.drain(TIMEOUT)
        assert await client.run(key, lambda op: "paid", mode=mode) == ("paid", False)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("then", ["answers", "hangs"])
def test_a_claim_that_swallows_the_cancellation(client, key, play, monkeypatch, mode, then):
    claim, claiming = ServerStore.claim, asyncio.Event()

    async def swallow(*args):
        monkeypatch.undo()
        record = await claim(*args)
        claiming.set()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.Future()
        return record if then == "answers" else await asyncio.Future()

    monkeypatch.setattr(ServerStore, "claim", swallow)

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, never, mode=mode, lease=HOUR, shield=True))
        await claiming.wait()
        caller.cancel()
        await asyncio.wait([caller])
        assert caller.cancelled() and await client.drain(TIMEOUT)
        assert await client.run(key, lambda op: "paid", mode=mode) == ("paid", False)


@pytest.mark.parametrize("owner_is", ["this client", "another process"])
def test_a_cancellation_ends_the_wait_for_another_attempt(client, server, proxy, key, bank, play, owner_is):
    other = connect(server)

    @play
    async def _():
        owner = asyncio.create_task((client if owner_is == "this client" else other).run(key, bank.pay, lease=HOUR))
        await bank.has_it.wait()
        caller = asyncio.create_task(client.run(key, never, wait=HOUR, shield=True))
        await turns()
        while owner_is == "another process" and len(proxy.requests) < 2:
            await asyncio.sleep(0.01)
        caller.cancel()
        await asyncio.wait([caller])
        assert caller.cancelled()
        await bank.answer_late(owner)
        assert owner.result() == ("receipt", False) and await client.drain(TIMEOUT)
        await other.aclose()


def test_an_error_that_nobody_gets_is_logged(client, key, bank, play, caplog):
    bank.error = ConnectionResetError()

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, bank.pay, shield=True))
        await bank.has_it.wait()
        caller.cancel()
        await bank.answer_late(caller)
        assert caller.cancelled()
        with pytest.raises(hapax.OutcomeUnknown):
            await client.run(key, never)

    (record,) = caplog.records
    assert (record.name, record.exc_info[1]) == ("hapax", bank.error) and key in record.message


def test_an_outer_timeout_fires_late(client, key, bank, play):
    async def call(timeout):
        with pytest.raises(TimeoutError):
            async with timeout:
                await client.run(key, bank.pay, shield=True)
        assert bank.paid == [key] and asyncio.current_task().cancelling() == 0
        return await client.run(key, never)

    @play
    async def _():
        caller = asyncio.create_task(call(timeout := asyncio.timeout(None)))
        await bank.has_it.wait()
        timeout.reschedule(0)
        await bank.answer_late(caller)
        assert caller.result() == ("receipt", True)


def test_wait_for_fires_late(client, key, bank, play):
    @play
    async def _():
        call = asyncio.create_task(client.run(key, bank.pay, shield=True))
        await bank.has_it.wait()
        caller = asyncio.create_task(asyncio.wait_for(call, 0))
        await bank.answer_late(caller)
        assert isinstance(caller.exception(), TimeoutError) and bank.paid == [key]


@pytest.mark.parametrize("library", ["asyncio", "anyio"])
def test_a_timeout_inside_ends_the_function(client, key, play, library):
    async def hang(op):
        if library == "asyncio":
            await asyncio.wait_for(asyncio.Future(), 0.001)
        with anyio.fail_after(0):
            await asyncio.Future()

    @play
    async def _():
        with pytest.raises(TimeoutError):
            await client.run(key, hang, shield=True)


def test_a_task_group_waits_for_the_function(client, key, bank, play):
    async def call():
        async with asyncio.TaskGroup() as group:
            group.create_task(client.run(key, bank.pay, shield=True))
            await bank.has_it.wait()
            raise ZeroDivisionError

    @play
    async def _():
        caller = asyncio.create_task(call())
        await bank.has_it.wait()
        await bank.answer_late(caller)
        assert [type(error) for error in caller.exception().exceptions] == [ZeroDivisionError]
        assert await client.run(key, never) == ("receipt", True)


@pytest.mark.parametrize("native", ["never", "before", "after"])
def test_a_scope_of_anyio_does_not_spin(client, key, bank, loop, play, monkeypatch, native):
    """The scope catches its own cancellation, but not one of asyncio."""

    async def call(scope):
        with scope:
            await client.run(key, bank.pay, shield=True)
        assert scope.cancelled_caught and asyncio.current_task().cancelling() == 0

    @play
    async def _():
        caller = asyncio.create_task(call(scope := anyio.CancelScope()))
        await bank.has_it.wait()
        for cancel in {"never": [scope], "before": [caller, scope], "after": [scope, caller]}[native]:
            cancel.cancel()
            await turns()
        callbacks, call_soon = [], loop.call_soon
        with monkeypatch.context() as patch:
            patch.setattr(loop, "call_soon", lambda *args, **kw: callbacks.append(args) or call_soon(*args, **kw))
            await turns()
        await bank.answer_late(caller)
        assert len(callbacks) == 50  # those of `turns` itself
        assert caller.result() is None if native == "never" else caller.cancelled()
        assert await client.run(key, never) == ("receipt", True)


def test_it_works_without_anyio(client, key, bank, play, monkeypatch):
    monkeypatch.delitem(sys.modules, "anyio")

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, bank.pay, shield=True))
        await bank.has_it.wait()
        caller.cancel()
        await bank.answer_late(caller)
        assert caller.cancelled() and bank.paid == [key] and "anyio" not in sys.modules


def test_the_function_has_a_copy_of_the_context(client, key, play):
    user = contextvars.ContextVar("user")

    async def pay(op):
        seen = user.get(), hapax.current_operation() is op
        user.set("bob")
        return seen

    @play
    async def _():
        user.set("ann")
        assert (await client.run(key, pay, shield=True)).value == ["ann", True]
        assert user.get() == "ann"
        with pytest.raises(LookupError):
            hapax.current_operation()


@pytest.mark.parametrize(("outer", "inner"), [(True, False), (True, True), (False, True)])
def test_only_the_outermost_shield_protects_both_runs(client, key, bank, play, outer, inner):
    async def order(op):
        receipt, _ = await client.run(key + "pay", bank.pay, shield=inner)
        assert hapax.current_operation() is op
        return receipt

    @play
    async def _():
        caller = asyncio.create_task(client.run(key, order, shield=outer))
        await bank.has_it.wait()
        caller.cancel()
        await bank.answer_late(caller)
        assert caller.cancelled() and await client.run(key + "pay", never) == ("receipt", True)
        if outer:
            assert await client.run(key, never) == ("receipt", True)
        else:
            with pytest.raises(hapax.OutcomeUnknown):
                await client.run(key, never)


@pytest.mark.parametrize("drains", [True, False])
def test_asyncio_run_ends_the_function_unless_it_is_drained(server, db, key, bank, caplog, drains):
    client = connect(server)

    async def main():
        caller = asyncio.create_task(client.run(key, bank.pay, shield=True))
        try:
            await bank.has_it.wait()
            caller.cancel()
        finally:
            if drains:
                assert not await client.drain(0)
                bank.may_answer.set()
                assert await client.drain(TIMEOUT) and caller.cancelled()

    asyncio.run(main())
    retry = hapax.Client(db, timeout=TIMEOUT)
    if drains:
        assert retry.run(key, never) == ("receipt", True) and "await drain()" not in caplog.text
    else:
        assert "await drain()" in caplog.text
        with pytest.raises(hapax.OutcomeUnknown):
            retry.run(key, never)


def test_drain_waits_for_a_call_whose_task_has_not_started(client, key, play):
    @play
    async def _():
        caller = asyncio.create_task(client.run(key, lambda op: "receipt", shield=True))
        await asyncio.sleep(0)
        assert await client.drain(TIMEOUT) and caller.result() == ("receipt", False)


@dataclasses.dataclass
class Receipt:
    id: int


def test_warnings_name_the_users_line(client, key, play, caplog):
    async def unstorable(op) -> threading.Thread | None:
        return None

    @client.idempotent(key=lambda: key + "decorated", shield=True, shared_keys=True)
    async def decorated():
        return Receipt(1)

    @play
    async def _():
        with pytest.warns(hapax.ReturnTypeWarning) as warned:
            line = inspect.currentframe().f_lineno
            await client.run(key + "before", unstorable, shield=True)
            await client.run(key + "after", lambda op: Receipt(1), shield=True)
            await decorated()
        assert [(one.filename, one.lineno - line) for one in own_warnings(warned)] == [(__file__, n) for n in (1, 2, 3)]
        await client.run(key + ":None", lambda op: 1, shield=True)
        assert '":None"' in caplog.records[0].stack_info


def test_the_decorator_shields_and_keeps_the_fingerprint(client, key, bank, play):
    async def pay(order, shield):
        return [await bank.pay(hapax.current_operation()), shield]

    options = {"key": lambda order, shield: order, "name": "pay", "shared_keys": True}
    plain, shielded = client.idempotent(**options)(pay), client.idempotent(**options, shield=True)(pay)

    @play
    async def _():
        caller = asyncio.create_task(shielded(key, shield=False))  # this argument is the function's own
        await bank.has_it.wait()
        caller.cancel()
        await bank.answer_late(caller)
        assert caller.cancelled() and await plain(key, shield=False) == ["receipt", False]
        assert await plain(key + "other", shield="oak") == ["receipt", "oak"]

    assert bank.paid == [key, key + "other"]


def test_bad_options(client, db, key, loop):
    with pytest.raises(TypeError, match="shield must be True or False, not 'false'"):
        loop.run_until_complete(client.run(key, never, shield="false"))
    with pytest.raises(TypeError, match="shield must be True or False, not 1"):
        client.idempotent(key=str, shield=1)
    with pytest.raises(TypeError, match="shield"):
        hapax.Client(db).idempotent(key=str, shield=True)
