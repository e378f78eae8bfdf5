"""The Python side of LanguagesTest: peer.py PORT KEY... runs each key in the mode with which it begins."""

import sys

import redis

import hapax

ID = 1234567890123456789
client = hapax.Client(redis.Redis("127.0.0.1", int(sys.argv[1])), timeout=60)
for key in sys.argv[2:]:
    fingerprint = {"to": "Zoë", "amount": 1.5, "id": str(ID)}
    print(*client.run(key, lambda _: ["python", ID], mode=key.split(":")[0], fingerprint=fingerprint).value)
