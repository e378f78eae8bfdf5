"""redis-py against a Hapax server: redis_py.py PORT. Exits non-zero when a reply is
not what it should be."""
import sys
import threading

import redis

r = redis.Redis(port=int(sys.argv[1]), client_name="till", decode_responses=True)
assert r.ping() and r.client_getname() == "till"
assert r.set("a", 1, ex=60) and r.set("a", 2, nx=True) is None
assert r.mget("a", "none") == ["1", None]

# The default pipeline is MULTI and EXEC.
with r.pipeline() as p:
    for i in range(1000):
        p.set(f"p:{i}", i)
    assert p.execute() == [True] * 1000
with r.pipeline() as p:
    p.set("text", "x").incr("text").get("text")
    ok, error, value = p.execute(raise_on_error=False)
    assert ok and isinstance(error, redis.ResponseError) and value == "x", (ok, error, value)
with r.pipeline() as p:
    p.set("text", "y").execute_command("NOSUCH")
    try:
        p.execute()
        raise AssertionError("an unknown command was run")
    except redis.ResponseError as e:
        assert "unknown command" in str(e), e
assert r.get("text") == "x"
with r.pipeline(transaction=False) as p:
    assert p.incr("n").incr("n").execute() == [1, 2]
assert len(set(r.scan_iter("p:*"))) == 1000


# Optimistic locking: transaction() begins again until nobody was faster.
def add(p):
    n = int(p.get("counter") or 0)
    p.multi()
    p.set("counter", n + 1)


def adder():
    for _ in range(25):
        r.transaction(add, "counter")


threads = [threading.Thread(target=adder) for _ in range(4)]
for t in threads:
    t.start()
for t in threads:
    t.join()
assert r.get("counter") == "100", r.get("counter")

with r.pipeline() as p:
    p.watch("counter")
    r.incr("counter")
    p.multi()
    p.set("counter", 0)
    try:
        p.execute()
        raise AssertionError("a change in between was overlooked")
    except redis.WatchError:
        pass
assert r.get("counter") == "101"

# redis-py writes a whole pipeline before it reads. This one is larger than the buffers of the sockets.
patient = redis.Redis(port=int(sys.argv[1]), socket_timeout=60)
texts = [b"%1000d" % i for i in range(20_000)]
with patient.pipeline(transaction=False) as p:
    for text in texts:
        p.echo(text)
    assert p.execute() == texts
