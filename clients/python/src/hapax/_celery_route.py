"""Sends a task that must wait back to the queue that it came from, also if the application has quorum queues.

With a quorum queue, Celery 5.5 and later leave a `countdown` to RabbitMQ. They take the route from the option `queue`,
and ignore the exchange and the routing key of the delivery. Without that option they use the default queue, or raise
KeyError. RabbitMQ drops a message that is rejected 20 times for such an error.
"""

import re
from datetime import timedelta
from typing import Any

from kombu.common import Broadcast
from kombu.entity import Queue

_DELAY_PREFIX = re.compile(r"\A(?:(?:[01]\.){28})+")  # the seconds in binary, which Celery puts before the routing key
_DEAD_LETTER_HEADERS = ("x-death", "x-first-death-", "x-last-death-")
_WILDCARDS = {"*": r"\.[^.]*", "#": r"(?:\.[^.]*)*"}


def keep_route(signature: Any, app: Any) -> None:
    """Change the options of a signature that `signature_from_request` has made with a `countdown`."""
    options, queues = signature.options, app.amqp.queues
    if not options.get("countdown") or not any(map(_is_quorum, queues.values())):
        return
    # RabbitMQ 3 drops a message as a cycle if these headers show an earlier delay. Celery 5.5 sends them again.
    headers = {k: v for k, v in (options.get("headers") or {}).items() if not k.startswith(_DEAD_LETTER_HEADERS)}
    if not options.get("queue") and (match := _queue_of(options, queues.consume_from.values())):
        options["queue"] = match
    queue = queues.get(named) if isinstance(named := options.get("queue"), str) else named
    if not _is_delayed_in_rabbitmq(queue) or options["countdown"] < 1:  # Celery refuses less than a second there
        # The worker keeps such a message until its time has come, which blocks a prefetch slot.
        headers["eta"] = (app.now() + timedelta(seconds=options.pop("countdown"))).isoformat()
    options["headers"] = headers


def _is_quorum(queue: Any) -> bool:
    return bool((queue.queue_arguments or {}).get("x-queue-type") == "quorum")


def _is_delayed_in_rabbitmq(queue: Any) -> bool:
    """Return whether Celery binds this queue to its exchanges for delayed delivery."""
    if not queue or not queue.exchange or queue.bindings or isinstance(queue, Broadcast):
        return False
    return bool(queue.exchange.type != "direct")


def _queue_of(options: dict[str, Any], queues: Any) -> Any:
    """Return the queue that matches the delivery, if Celery's delayed delivery can reach it.

    It gets the delivery's routing key. Its own may be a pattern, which other queues match in other ways.
    """
    routing_key, was_delayed = _DELAY_PREFIX.subn("", options.get("routing_key") or "")
    for queue in filter(_is_delayed_in_rabbitmq, queues):
        # A delayed message names one of Celery's own exchanges.
        has_exchange = was_delayed or queue.exchange.name == options.get("exchange")
        if routing_key and has_exchange and _matches(queue.routing_key or "", routing_key):
            return Queue(queue.name, queue.exchange, routing_key, no_declare=True)
    return None


def _matches(pattern: str, routing_key: str) -> bool:
    """Match as a topic exchange does: `*` is one word, and `#` is any number of words."""
    words = (_WILDCARDS.get(word) or re.escape("." + word) for word in pattern.split("."))
    return bool(re.fullmatch("".join(words), "." + routing_key))
