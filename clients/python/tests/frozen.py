"""What old releases have stored and answered, so that no test builds them. testdata/README.md says how it was made."""

import json
from pathlib import Path
from typing import Any

import redis

TESTDATA = Path(__file__).parent / "testdata"


def read_frozen(file: str) -> Any:
    return json.loads((TESTDATA / file).read_bytes())


def store_records(db: redis.Redis, records: list[list[str]], key: str = "$key") -> None:
    """See Records in internal/testkit/releases. `key` replaces the text $key."""
    token = None
    for command in records:
        words = (token if word == "$token" else word.replace("$key", key).encode("latin-1") for word in command)
        reply = db.execute_command(*words)
        if command[2] == "CLAIM":
            token = reply[1]


def store_frozen(db: redis.Redis, name: str, key: str) -> None:
    store_records(db, read_frozen("records.json")[name], key)
