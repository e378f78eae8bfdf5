"""The brokers of the trial. A run has `RedisQueues` or `RabbitQueues`, whose `url` is for its worker."""

import contextlib
import os
import shutil
import socket
import subprocess
import threading
from pathlib import Path

import kombu
import pytest
import redis
from kit import TIMEOUT, Process, eventually, free_port


class RedisQueues(contextlib.AbstractContextManager):
    def __init__(self, url):
        self.url, self.db = url, redis.Redis.from_url(url)

    def are_empty(self, events):
        return not any(name == b"unacked" or name.startswith(b"celery") for name in self.db.keys("*"))

    def restore_messages(self):
        """Do now what Celery does after its visibility_timeout."""
        options = {"visibility_timeout": 0}
        with kombu.Connection(self.url, transport_options=options, connect_timeout=TIMEOUT) as connection:
            self.db.delete("unacked_mutex")  # the dead worker may have had it
            connection.default_channel.qos.restore_visible(num=10_000, interval=1)

    def __exit__(self, *error):
        self.db.close()


class RabbitQueues(contextlib.AbstractContextManager):
    """The queues of an application. Its worker reaches them through a relay that can cut the connections."""

    def __init__(self, app, rabbitmq):
        self.connection = app.connection_for_write()
        self.queues = [queue(self.connection.default_channel) for queue in app.amqp.queues.values()]
        for queue in self.queues:
            queue.declare()
        self.relay = Relay(rabbitmq.port)
        self.url, self.cut = f"amqp://127.0.0.1:{self.relay.port}", self.relay.cut

    def are_empty(self, events):
        """AMQP does not count messages that are delayed or unacknowledged, so the worker's events follow those."""
        # A sender may report its message only after another process has finished it.
        last = {event.message: "message open" for event in events if event.kind == "message sent"}
        last |= {event.message: event.kind for event in events if event.kind in ("message open", "message closed")}
        if "message open" in last.values():
            return False
        return not any(queue.queue_declare(passive=True).message_count for queue in self.queues)

    def restore_messages(self):
        """RabbitMQ has done that when the connection ended."""

    def __exit__(self, *error):
        self.relay.close()
        with self.connection:
            for queue in self.queues:
                queue.delete()


class Relay:
    def __init__(self, target):
        self.target, self.sockets = target, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self):
        for one in self.sockets.copy():
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.cut()
        for one in self.listener, *self.sockets:
            one.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                pair = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.target))
                self.sockets += pair
                for source, sink in pair, reversed(pair):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self._copy, args=[source, sink], daemon=True).start()

    def _copy(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class RabbitMQ(contextlib.ExitStack):
    """RabbitMQ 4, whose quorum queues have a delivery limit by default. All its ports are on loopback."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self.port = folder, free_port()
        self.url = f"amqp://127.0.0.1:{self.port}"

    def start(self):
        if not (found := shutil.which("rabbitmq-server-4.2")):
            pytest.fail("rabbitmq-server-4.2 is not on the PATH. Install it: make test-deps FOR=test-celery-trial")
        server, folder, epmd_port = Path(found).resolve(), self.folder, str(free_port())
        path = os.pathsep.join([str(server.parents[3] / "bin"), os.environ["PATH"]])  # the package has its own Erlang
        (folder / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.port}\ndistribution.listener.interface = 127.0.0.1\n"
        )
        # Erlang would start its port mapper as a daemon, which outlives the test.
        self.enter_context(Process("epmd", "-address", "127.0.0.1", "-port", epmd_port, PATH=path))
        names = ["epmd", "-port", epmd_port, "-names"]
        eventually(lambda: subprocess.run(names, env={"PATH": path}, capture_output=True).returncode == 0)
        env = {
            "PATH": path,
            "HOME": str(folder),
            "ERL_EPMD_PORT": epmd_port,
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",  # also for the nodes that it starts briefly
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_CONFIG_FILE": f"{folder}/rabbitmq.conf",
            "RABBITMQ_MNESIA_BASE": str(folder),
            "RABBITMQ_LOG_BASE": str(folder),
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{folder}/plugins",
            "RABBITMQ_ALLOW_INPUT": "1",  # the script becomes the broker's process
            # It checks consumer_timeout at each tick, by default once a minute.
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-noinput +S 1 +sbwt none -rabbit channel_tick_interval 500",
        }
        process = self.enter_context(Process(server, **env)).process
        with kombu.Connection(self.url, connect_timeout=TIMEOUT) as connection:
            connection.ensure_connection(
                lambda *_: _assert_runs(process), interval_start=0.2, interval_step=0, timeout=600
            )
        return self


def _assert_runs(process):
    assert process.poll() is None, "RabbitMQ has ended"
