"""Stores a page in Django's cache at the given URL, clears the cache, and prints what has happened."""

import sys

from django.core.cache.backends.redis import RedisCache
from redis import ResponseError

cache = RedisCache(sys.argv[1], {})
cache.set("page", "old")
try:
    cache.clear()
except ResponseError as error:
    print(error)
print("page:", cache.get("page", "gone"))
