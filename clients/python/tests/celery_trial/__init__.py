"""Runs the same jobs and faults with plain Celery and with Hapax, and lets the plain run judge the other.

`plan` draws options and faults from a seed. `run` plays them with a real worker, whose application is `tasks`, and with
one of the `brokers`: Redis or RabbitMQ. `judge` compares the events of the two runs. A fault belongs to a job, and
strikes in the first attempt of that job. The judge counts events, so that a slow machine does not change its verdict.
"""
