"""A retry after an upgrade finds the record that the package of a release has stored."""

import json
import os
import subprocess
import sys

import pytest
import redis
from frozen import store_records
from kit import ROOT, Server

RELEASES = sorted(ROOT.glob("internal/testkit/releases/testdata/*/python.json"))
assert RELEASES


@pytest.mark.parametrize("file", RELEASES, ids=lambda file: file.parent.name)
def test_records_of_a_release(file, tmp_path):
    frozen = json.loads(file.read_bytes())
    with Server(tmp_path) as server, redis.Redis.from_url(server.ready().url) as db:
        store_records(db, frozen["Records"])
        program = [sys.executable, ROOT / "clients/python/tests/release_program.py", str(server.port), "run again"]
        env = {**os.environ, "PYTHONPATH": str(ROOT / "clients/python/src")}
        got = json.loads(subprocess.check_output(program, env=env))
    frozen["Answers"].pop("name hapax.SharedKeysWarning", None)  # that mistake is a TypeError now
    assert {question: got.get(question) for question in frozen["Answers"]} == frozen["Answers"]
