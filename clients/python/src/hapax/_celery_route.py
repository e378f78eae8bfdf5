"""Sends a task that must wait back to the queue that it came from, and to no other queue.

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
_ONE_DELAY = "0." * 27 + "1."
_DEAD_LETTER_HEADERS = ("x-death", "x-first-death-", "x-last-death-")
_WILDCARDS = {"*": r"\.[^.]*", "#": r"(?:\.[^.]*)*"}


def keep_route(signature: Any, app: Any) -> None:
    """Change the options of a signature that `signature_from_request` has made with a `countdown`."""
    options, queues = signature.options, app.amqp.queues
    has_quorum = bool(options.get("countdown")) and any(map(_is_quorum, queues.values()))
    if has_quorum and not options.get("queue") and (match := _queue_of(options, queues.consume_from.values())):
        options["queue"] = match
    queue = queues.get(named) if isinstance(named := options.get("queue"), str) else named
    # Celery refuses a delay of less than a second in RabbitMQ.
    in_rabbitmq = has_quorum and _is_delayed_in_rabbitmq(queue) and options["countdown"] >= 1
    reached = _reached(queues.values(), *_route(options, queue, in_rabbitmq))
    own = [name for name in ([queue.name] if queue else queues.consume_from) if name in reached]
    if own and len(reached) > 1:
        # Each copy would wait and be requeued too, so their number would double each second.
        options.update(queue=Queue(own[0], no_declare=True), exchange="", exchange_type="direct", routing_key=own[0])
        in_rabbitmq = False
    if has_quorum:
        # RabbitMQ 3 drops a message as a cycle if these headers show an earlier delay. Celery 5.5 sends them again.
        headers = {k: v for k, v in (options.get("headers") or {}).items() if not k.startswith(_DEAD_LETTER_HEADERS)}
        if not in_rabbitmq:  # the worker keeps such a message until its time has come, which blocks a prefetch slot
            headers["eta"] = (app.now() + timedelta(seconds=options.pop("countdown"))).isoformat()
        options["headers"] = headers


def _route(options: dict[str, Any], queue: Any, in_rabbitmq: bool) -> tuple[str | None, str]:
    """Return the exchange and the routing key with which Celery would publish."""
    if in_rabbitmq:
        return None, _ONE_DELAY + (queue.routing_key or "")
    if options.get("exchange") is None and queue and queue.exchange and queue.exchange.type != "direct":
        return queue.exchange.name, queue.routing_key or ""
    return options.get("exchange"), options.get("routing_key") or ""


def _reached(queues: Any, exchange: str | None, routing_key: str) -> set[str]:
    """Return the names of the queues that get a message from a direct or topic exchange."""

    def routes(binding: Any) -> bool:
        kind, pattern = binding.exchange and binding.exchange.type, binding.routing_key or ""
        if _DELAY_PREFIX.match(routing_key):  # Celery binds all topic exchanges to the one that ends a delay
            return kind == "topic" and _matches("#." + pattern, routing_key)
        matches = _matches(pattern, routing_key) if kind == "topic" else kind == "direct" and pattern == routing_key
        return bool(exchange and matches and binding.exchange.name == exchange)

    return {queue.name for queue in queues if any(map(routes, queue.bindings or [queue]))}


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
