"""The page's workflow, with an activity that runs in a thread."""

import asyncio
import functools
import os
from concurrent.futures import ThreadPoolExecutor

import redis
import worker
from temporalio import activity
from temporalio.exceptions import ApplicationError

import hapax

from . import bank

client = hapax.Client(redis.Redis.from_url(os.environ["HAPAX_URL"]))


@activity.defn(no_thread_cancel_exception=os.environ["IS_SHIELDED"] == "True")
def charge(order: str, cents: int) -> str:
    try:
        return client.run(f"pay:{order}", lambda op: bank.charge_in_thread(op.id, activity.is_cancelled)).value
    except hapax.HapaxError as error:
        raise ApplicationError(str(error), non_retryable=not error.retryable) from error


worker.charge = charge
worker.Worker = functools.partial(worker.Worker, activity_executor=ThreadPoolExecutor(100))
asyncio.run(worker.main())
