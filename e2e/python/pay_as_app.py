"""Claims and accepts keys as the user app: pay_as_app.py CLIENT MODE PORT KEY..."""

import asyncio
import inspect
import sys
from typing import Any

import redis
import redis.asyncio

name, mode, port, *keys = sys.argv[1:]
library: Any = {"redis-py": redis, "redis.asyncio": redis.asyncio}[name]
node = ("127.0.0.1", int(port))
login = {"username": "app", "password": "secret"}


def connect() -> Any:
    if mode == "sentinel":
        return library.Sentinel([node], sentinel_kwargs=login, **login).master_for("mymaster")
    return (library.RedisCluster if mode == "cluster" else library.Redis)(host=node[0], port=node[1], **login)


async def dedup(client: Any, *words: str) -> Any:
    reply = client.execute_command("DEDUP", *words)
    return await reply if inspect.isawaitable(reply) else reply


async def pay() -> None:
    client = connect()
    for key in keys:
        _, token, _ = await dedup(client, key, "CLAIM", "60000", "HOLD")
        await dedup(client, key, "ACCEPT", token)


asyncio.run(pay())
