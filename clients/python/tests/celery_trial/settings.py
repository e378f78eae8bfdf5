"""Celery's settings that the sender and the worker share."""

from kombu import Exchange, Queue, binding


def configure(app, plan, name, redis_url):
    """`name` begins the names of the run's queues and routing keys in RabbitMQ."""
    if plan.from_readme or any(job.canvas == "chord" for job in plan.jobs):
        app.conf.result_backend = redis_url + "/2"
    if plan.broker == "redis":
        return
    app.conf.update(task_queues=queues(plan, name), task_default_queue=name + ".default")
    app.conf.update(broker_transport_options={"confirm_publish": True}, broker_channel_error_retry=plan.reconnects)
    app.conf.update(broker_heartbeat=0, broker_connection_timeout=60, worker_enable_remote_control=False)
    if plan.routing in ("routing key", "bindings"):
        route = {"exchange": name, "routing_key": name + ".card.payments"}
        app.conf.task_routes = {"pay": route, "refund": route}


def queues(plan, name):
    """With the routing "default", there is one queue on a direct exchange. The others add one on a topic exchange.

    Its tasks name the "queue", or have a "routing key" that matches its pattern or one of its "bindings".
    """
    arguments = {"x-queue-type": plan.broker}
    if plan.consumer_timeout_ms:
        arguments["x-consumer-timeout"] = plan.consumer_timeout_ms
    exchange = Exchange(name, "direct" if plan.routing == "default" else "topic")
    default = Queue(name + ".default", exchange, name + ".default", queue_arguments=arguments)
    if plan.routing == "default":
        return [default]
    key = name + (".payments" if plan.routing == "queue" else ".*.payments")
    route = {"exchange": exchange, "routing_key": key}
    if plan.routing == "bindings":
        route = {"bindings": [binding(**route)]}
    return [default, Queue(name + ".payments", **route, queue_arguments=arguments)]
