"""Runs an operation in each mode as the user app. Arguments: the scheme of the store's URL, and its port."""

import sys

import hapax
import redis

scheme, host, port = sys.argv[1], "127.0.0.1", int(sys.argv[2])
login = {"username": "app", "password": "secret"}
connect = {
    "redis": lambda: redis.Redis(host, port, **login),
    "redis+sentinel": lambda: redis.Sentinel([(host, port)], sentinel_kwargs=login, **login).master_for("mymaster"),
    "redis+cluster": lambda: redis.RedisCluster(host, port, **login),
}
client = hapax.Client(connect[scheme](), timeout=60)
for mode in ("hold", "lease", "strict"):
    client.run(f"python-{mode}", lambda op: "ran", mode=mode)
