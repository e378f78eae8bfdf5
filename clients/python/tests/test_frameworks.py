"""Real frameworks in real servers, and Celery with real workers."""

import contextlib
import gzip
import http.client
import json
import os
import socket
import subprocess
import sys
import threading

import pytest
from kit import PROGRAMS, Process, end_lease, eventually, never, patient

import hapax

STACKS = {
    "fastapi": "uvicorn",
    "around_fastapi": "uvicorn",
    "flask": "gunicorn",
    "django_wsgi": "gunicorn",
    "django_asgi": "uvicorn",
}


@contextlib.contextmanager
def serve(server, program, app, factory=False):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        fd = listener.fileno()
        if program == "uvicorn":
            flags = ["--fd", fd, app] + ["--factory"] * factory
        else:  # with --preload the client is made before the fork
            flags = ["--bind", f"fd://{fd}", "--preload", "--threads", 8, app + "()" * factory]
        command = sys.executable, "-m", program, "--log-level", "warning", *flags
        with Process(*command, keep=[fd], HAPAX_URL=server.url, HOME=str(server.folder)):
            yield listener.getsockname()[1]


def start(port, path, key, body=b"{}", **headers):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    connection.request("POST", path, body, {"Idempotency-Key": key, "Content-Type": "application/json", **headers})
    return connection


def post(*args, **kwargs):
    with contextlib.closing(start(*args, **kwargs)) as connection:
        response = connection.getresponse()
        body = response.read()
    body = gzip.decompress(body) if response.headers["Content-Encoding"] else body
    return (
        response.status,
        json.loads(body) if "json" in response.headers.get("Content-Type", "") else {},
        response.headers,
    )


@pytest.mark.parametrize("stack", STACKS)
def test_a_framework(server, db, key, stack):

    def ask(name, how, **options):
        status, body, headers = post(port, f"/{key}{name}/{how}", key + name, **options)
        return body.get("code") or (status, body.get("runs"), "Idempotent-Replayed" in headers)

    def settled(name, how):
        return eventually(lambda: (got := ask(name, how)) != "idempotency_in_flight" and got)

    with serve(server, STACKS[stack], "apps:" + stack, factory=True) as port:
        # Compression, outside in FastAPI and inside in Django, is not stored. Chunks make no difference.
        assert ask("a", "pay", accept_encoding="gzip") == (200, 1, False)
        assert ask("a", "pay", body=iter([b"{", b"}"])) == (200, 1, True)
        assert post(port, f"/{key}a/pay", key + "a")[2]["Content-Encoding"] is None
        assert ask("a", "pay", body=b"[]") == "idempotency_conflict"

        assert (ask("b", "raise"), settled("b", "raise")) == ((500, None, False), "outcome_unknown")
        db.set(f"ledger:{key}b", 7)
        assert settled("b", "raise") == (201, 7, True)
        assert [ask("c", "nothing") for _ in range(2)] == [(500, None, False), (200, 2, False)]

        with contextlib.closing(start(port, f"/{key}d/slow", key + "d")):  # this client leaves
            eventually(lambda: db.get(f"pid:{key}d"))
        assert ask("d", "slow") == "idempotency_in_flight"
        db.set(f"go:{key}d", 1)
        assert settled("d", "slow") == (200, 1, True)

        if stack == "fastapi":  # a background task does not hold the response back
            assert [ask("e", "background") for _ in range(2)] == [(200, 1, False), (200, 1, True)]
        if stack == "flask":  # gunicorn starts another worker
            with contextlib.closing(start(port, f"/{key}f/slow", key + "f")):
                os.kill(int(eventually(lambda: db.get(f"pid:{key}f"))), 9)
            assert eventually(lambda: ask("f", "slow"), [ConnectionError]) == "idempotency_in_flight"
            assert db.get(f"runs:{key}f") == b"1"


def test_the_examples_replay_each_other_and_pass_the_probe(server, key):
    with serve(server, "uvicorn", "fastapi_app:app") as one, serve(server, "gunicorn", "flask_app:app") as two:
        for ports, token in ((one, two), "alice-token"), ((two, one), "bob-token"):
            first, second = (
                post(p, "/payments?%C3%A9", key, b'{"amount":5}', authorization="Bearer " + token) for p in ports
            )
            assert first[:2] == second[:2] and (first[0], first[1]["amount"]) == (201, 5)
            assert [reply[2]["Idempotency-Replayed"] for reply in (first, second)] == [None, "true"]
            assert post(ports[0], "/payments", key, authorization="Bearer wrong")[0] == 403
        for port in one, two:
            checks = probe(port)
            # Two checks are races, which prove nothing if the wrong request wins.
            decided = [c for c in checks if c["check"] != "in-progress" and "was not marked as a replay" not in str(c)]
            assert {check["verdict"] for check in decided} == {"holds"}, checks


def probe(port):
    command = [PROGRAMS / "hapax", "probe", f"http://127.0.0.1:{port}/payments", "--yes", "--json"]
    command += ["-H", "Authorization: Bearer alice-token", "--other-caller", "Authorization: Bearer bob-token"]
    command += ["-d", '{"amount":1}', "--other-data", '{"amount":2}']
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    assert done.returncode in (0, 4), done.stdout
    return json.loads(done.stdout)


def test_celery(server, db, key, monkeypatch):
    monkeypatch.setenv("HAPAX_URL", server.url)
    import tasks

    def outcome(name):
        return eventually(lambda: db.lpop(f"ends:{key}{name}")).decode()

    flags = "--concurrency=3", "--without-mingle", "--without-gossip", "--without-heartbeat"
    with Process(sys.executable, "-m", "celery", "-A", "tasks", "worker", *flags, C_FORCE_ROOT="1"):
        # The same message twice, and two messages with one key. The second waits without using up its retries.
        for name, task, id in ("a", tasks.held, key), ("b", tasks.named, None):
            for _ in range(2):
                task.apply_async((key + name, "slow"), task_id=id)
            eventually(lambda name=name: int(db.get(f"again:{key}{name}") or 0) > 1)
            db.set(f"go:{key}{name}", 1)
            assert [outcome(name), outcome(name)] == ["1", "1"]
        tasks.named.delay(key + "b", "other")
        assert outcome("b") == "KeyReused"
        assert tasks.named(key + "b", "slow")["runs"] == tasks.held(key + "direct", "pay")["runs"] == 1

        tasks.retried.delay(key + "c", "nothing")
        tasks.retried.delay(key + "d", "raise")
        tasks.busy.delay(key + "j", "raise")
        assert [outcome("c"), outcome("d"), outcome("j")] == ["2", "OutcomeUnknown", "OSError"]
        assert db.get(f"runs:{key}j") == b"2"

        # A worker dies, and Celery delivers its message again.
        for name, task, end in (
            ("e", tasks.held, "OutcomeUnknown"),
            ("f", tasks.leased, "2"),
            ("g", tasks.reconciled, "reconciled"),
        ):
            task.apply_async((key + name, "slow"), task_id=key + name)
            os.kill(int(eventually(lambda name=name: db.get(f"pid:{key}{name}"))), 9)
            db.set(f"go:{key}{name}", 1)
            end_lease(db, f"hapax:celery:{task.name}:{key}{name}")
            assert outcome(name) == end

        # A copy waits in the queue until the reconciler may be asked, and fails if that does not know.
        for name, task in ("h", tasks.reconciled), ("i", tasks.early):
            task.apply_async((key + name, "raise"), task_id=key + name)
            assert outcome(name) == "OSError"
            task.apply_async((key + name, "raise"), task_id=key + name)
        assert outcome("h") == "OutcomeUnknown"
        eventually(lambda: int(db.get(f"again:{key}i") or 0) > 1)
        operator, name = patient(db), f"hapax:celery:early:{key}i"
        operator.dedup_accept(name, operator.dedup_info(name, tokens=True)["token"], '{"runs":"resolved"}')
        assert outcome("i") == "resolved"
        assert db.mget(f"runs:{key}{name}" for name in "abdeghi") == [b"1"] * 7


def test_celery_tasks_that_call_each_other_and_bad_keys(db, key):
    from celery import Celery

    from hapax.celery import IdempotentTask

    app, client = Celery(set_as_current=False), patient(db)

    @app.task(base=IdempotentTask, hapax=client)
    def pay(parts):
        return parts and 1 + client.run(f"{key}{parts}", lambda op: pay(parts - 1)).value

    @app.task(base=IdempotentTask, hapax=client, idempotency_key=lambda self, order: order)
    def refund(order):
        never(None)

    assert pay.apply((2,), throw=True).result == 2
    for order in "", object():
        with pytest.raises((TypeError, ValueError), match="idempotency_key"):
            refund(order)


def test_a_body_that_was_read_before_in_the_development_server_of_flask(db, key, monkeypatch):
    from werkzeug import Request, serving

    monkeypatch.setattr(hapax.wsgi, "_BODY_TIMEOUT_S", 0.05, raising=False)
    app = hapax.wsgi.IdempotencyMiddleware(None, patient(db), caller=lambda e: Request(e).get_data(as_text=True))
    with serving.make_server("127.0.0.1", 0, app) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert post(server.port, "/", key)[0] == 400
