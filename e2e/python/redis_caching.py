"""The client-side cache of redis-py: redis_caching.py PORT. Exits non-zero if it caches nothing, or stays stale."""

import sys
import time

import redis
from redis.cache import CacheConfig

port = int(sys.argv[1])
writer = redis.Redis(port=port, socket_timeout=60)
reader = redis.Redis(port=port, socket_timeout=60, protocol=3, cache_config=CacheConfig())


def reads_at_the_server() -> int:
    return writer.info("commandstats")["cmdstat_get"]["calls"]


for command, want in [("SET price 1", b"1"), ("APPEND price 2", b"12"), ("FLUSHALL", None), ("SET price 3", b"3")]:
    writer.execute_command(*command.split())
    deadline = time.monotonic() + 60
    while reader.get("price") != want:
        assert time.monotonic() < deadline, f"the cache keeps the value from before {command}"
    if want is not None:  # redis-py does not cache a missing key
        before = reads_at_the_server()
        assert reader.get("price") == want
        assert reads_at_the_server() == before, f"the value after {command} is not cached"
