"""A process that can start no thread, as at the system's limit or while Python exits."""

import contextlib
import threading
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest
import redis
from kit import HOUR, Clock, Proxy, eventually, never, patient

import hapax
from hapax._connection import block
from hapax._renewer import Job, Renewers


@contextlib.contextmanager
def no_thread_starts() -> Iterator[None]:
    """Only the library's threads are refused, because the proxy needs its own."""
    start = threading.Thread.start

    def refuse(thread: threading.Thread) -> None:
        if thread.name == "hapax":
            raise RuntimeError("can't start new thread")
        start(thread)

    with mock.patch.object(threading.Thread, "start", refuse):
        yield


@pytest.mark.parametrize("mode", ["hold", "lease"])
@pytest.mark.parametrize("retry_by", ["the same client", "another client"])
def test_the_claim_is_released(client: Any, db: redis.Redis, key: str, mode: str, retry_by: str) -> None:
    with no_thread_starts(), pytest.raises(RuntimeError, match="can't start new thread"):
        client.run(key, never, mode=mode, lease=HOUR)
    assert client.drain(0)
    retrying = client if retry_by == "the same client" else patient(db)
    assert retrying.run(key, lambda operation: 7, mode=mode) == (7, False)


@pytest.mark.parametrize("then", ["drain", "run"])
def test_a_result_in_the_backlog_waits_for_a_thread(
    connect: Any, proxy: Proxy, clock: Clock, db: redis.Redis, key: str, then: str
) -> None:
    """Strict mode has no renewals, so its work runs without a thread."""
    client = connect(proxy)
    proxy.lose("request", "COMPLETE", meanwhile=clock.time_out)
    with no_thread_starts(), pytest.raises(hapax.NotRecorded):
        client.run(key, lambda operation: 7, mode="strict")
    assert client.drain(60) if then == "drain" else client.run(key + "other", lambda operation: 1, mode="strict")
    assert eventually(lambda: patient(db).run(key, never, mode="strict"), [hapax.InProgress]) == (7, True)


def test_a_thread_keeps_a_job_whose_slot_has_moved() -> None:
    groups, moved, renewed = {"k": "first"}, threading.Event(), threading.Event()
    renewers = Renewers(False, contextlib.nullcontext, groups.get)

    async def renew() -> float | None:
        if groups["k"] == "second":
            return renewed.set()
        moved.wait()
        groups["k"] = "second"
        return 0

    renewers.add(Job(renew, 0, key="k"))
    with no_thread_starts():
        moved.set()
        eventually(renewed.is_set)
    block(renewers.close())
