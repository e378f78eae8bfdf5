"""Records that one end of tools/versions.txt has stored replay at the other. `check.sh test-across` runs this file.

So do the frozen records that v0.14 has stored on Python 3.10, with the oldest frameworks that it has promised.
"""

import json
import os
import subprocess
from pathlib import Path

import pytest
import redis
from frozen import read_frozen, store_frozen, store_records
from kit import PACKAGE, Server

REPLAYS = ["run hold json", "decorator hold", "tagged object", "celery by key", "wsgi hold-ietf", "asgi hold-ietf"]
# The fingerprints that docs/versions.md says depend on the version of Python, each with its way out. The text of the
# address is left out, because patch releases have changed it too.
FRAGILE = """
import http, ipaddress, json, sys, hapax, redis

client, status = hapax.Client(redis.Redis("127.0.0.1", int(sys.argv[1])), timeout=60), http.HTTPStatus(422)
address, answers = ipaddress.ip_address("::ffff:192.0.2.1"), {}

def paying(fee):
    def pay(argument):
        return fee(1) and sys.argv[2]
    return pay

arguments = {"lambda": 0, "name": 0, "enum": status, "value": status.value, "packed": address.packed}
for key, argument in arguments.items():
    name = None if key == "lambda" else "pay"
    pay = client.idempotent(key=lambda _: key, name=name, shared_keys=True)(paying(lambda cents: cents + 1))
    try:
        answers[key] = pay(argument)
    except hapax.KeyReused:
        answers[key] = "key-reused"
print(json.dumps(answers))
"""


def answers(end: str, server: Server, text: str, source: str = "") -> dict[str, str]:
    """Run `source` or release_program.py at this end. Whatever runs in it returns `text`."""
    program = ["-c", source] if source else [PACKAGE / "tests/release_program.py"]
    command = [os.environ[f"{end.upper()}_PYTHON"], *program, str(server.port), text]
    return json.loads(subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(PACKAGE / "src")}))


@pytest.mark.parametrize(("first", "second"), [("oldest", "newest"), ("newest", "oldest")])
def test_a_retry_gets_the_same_at_either_end(first: str, second: str, tmp_path: Path) -> None:
    """A retry may change a record, as when it runs after a failure. So each of the two retries has its own server."""
    retries = {}
    for end in first, second:
        with Server(tmp_path / end) as server:
            answers(first, server.ready(), "stored")
            retries[end] = answers(end, server, "run again")
    assert retries[second] == retries[first]
    assert all("stored" in retries[second][question] for question in REPLAYS)


def test_a_retry_gets_the_same_as_on_python_3_10(tmp_path: Path) -> None:
    frozen = read_frozen("v0.14-on-python-3.10.json")
    with Server(tmp_path) as server, redis.Redis.from_url(server.ready().url) as db:
        store_records(db, frozen["Records"])
        retries = answers("newest", server, "run again")
    del frozen["Answers"]["name hapax.SharedKeysWarning"]  # that mistake is a TypeError now
    assert {question: retries.get(question) for question in frozen["Answers"]} == frozen["Answers"]
    assert all("stored" in retries[question] for question in REPLAYS)


def test_the_fingerprints_that_an_upgrade_changes_and_their_ways_out(tmp_path: Path) -> None:
    with Server(tmp_path) as server, redis.Redis.from_url(server.ready().url) as db:
        store_frozen(db, "v0.14 on Python 3.10: fragile fingerprints", "")
        retries = answers("newest", server, "run again", FRAGILE)
    assert [retries[key] for key in ("lambda", "enum")] == ["key-reused"] * 2
    assert [retries[key] for key in ("name", "value", "packed")] == ["stored"] * 3
