"""One order in one framework, with a Hapax server of its own. All times are those of the page, and the defaults."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time

from kit import PROGRAMS, ROOT, Process, Server, free_port

from .events import noted

_LIMIT_S = 900  # a trial takes up to three minutes
_NO_TELEMETRY = {"TEMPORAL_VERSION_CHECK_DISABLED": "1", "OTEL_SDK_DISABLED": "true"}
_NO_TELEMETRY |= {f"{name}_TRACING{end}": "false" for name in ("LANGSMITH", "LANGCHAIN") for end in ("", "_V2")}


class Trial(contextlib.ExitStack):
    def __init__(self, folder, framework):
        super().__init__()
        self._folder, self._framework, self._port = folder, framework, free_port()
        self._server = self._worker = self._env = None

    def begin(self, fault, is_shielded=True, edits=()):
        """Start everything, and return when the payment has begun. `fault` is that of the bank."""
        self._server = self.enter_context(Server(self._folder / "hapax")).ready()
        self._env = {"FAULT": fault, "PORT": str(self._port), "HAPAX_URL": self._server.url, **_NO_TELEMETRY}
        self._env["IS_SHIELDED"] = str(is_shielded)
        self._save_page([*edits, *([] if is_shielded else [("shield=True", "shield=False")])])
        if self._framework.startswith("temporal"):
            self._start_temporal()
        self._worker = self._start(self._framework, "work")
        self.call()
        self._wait(lambda: self.noted("began"), "the payment has not begun")

    def call(self):
        """Ask for the order. In the other frameworks, the worker does that itself."""
        if self._framework.startswith(("temporal", "mcp")):
            self._start(self._framework.removesuffix("_threads"), "call")

    def restart_worker(self, by):
        self._worker.process.send_signal(by)
        # Uvicorn ends by raising its signal again.
        assert self._worker.process.wait(_LIMIT_S) == (-by if by == signal.SIGKILL or self._framework == "mcp" else 0)
        self._worker = self._start(self._framework, "work")

    def end(self, number=1):
        """Return the receipt or the error of the workflow."""
        self._wait(lambda: len(self.noted("ended")) >= number, "the workflow has not ended")
        return self.noted("ended")[number - 1]

    def count(self):
        return {"payments": len(self.noted("paid")), "stuck": len(json.loads(self.ops("list", "--json")))}

    def ops(self, *arguments):
        command = [PROGRAMS / "hapax", "ops", *arguments, "--store", self._server.url]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout

    def noted(self, kind):
        return noted(kind, self._folder)

    def _save_page(self, edits):
        page = (ROOT / "docs/workflows.md").read_text(encoding="utf-8")
        files = dict(re.findall(r"```python\n# (\w+\.py)\n(.*?)```", page, re.S))
        for old, new in [
            ("import bank ", "from workflow_trial import bank "),
            ("from orders ", "from workflow_trial.orders "),
            ("Redis()", f"Redis.from_url({self._server.url!r})"),
            ("localhost:7233", f"127.0.0.1:{self._port}"),
            ("timeout=20", "timeout=3600"),  # so that the framework's timeout comes first
            *edits,
        ]:
            (name,) = (name for name, code in files.items() if old in code)
            files[name] = files[name].replace(old, new)
        for name, code in files.items():
            (self._folder / name).write_text(code)
        (self._folder / "events").touch()

    def _start_temporal(self):
        common = "--disable-config-env", "--disable-config-file"
        flags = "--headless", "--ip", "127.0.0.1", "--port", self._port, "--log-level", "error"
        no_update_check = "--dynamic-config-value", "frontend.enableServerVersionCheck=false"
        self.enter_context(Process("temporal", "server", "start-dev", *common, *flags, *no_update_check, **self._env))
        ask = ["temporal", "workflow", "list", *common, "--address", f"127.0.0.1:{self._port}"]
        env = os.environ | _NO_TELEMETRY
        self._wait(lambda: subprocess.run(ask, env=env, capture_output=True).returncode == 0, "Temporal is not up")

    def _start(self, framework, role):
        with contextlib.chdir(self._folder):
            return self.enter_context(
                Process(sys.executable, "-m", f"workflow_trial.in_{framework}", role, **self._env)
            )

    def _wait(self, check, failure):
        deadline_s = time.monotonic() + _LIMIT_S
        while not check():
            assert time.monotonic() < deadline_s, failure
            assert not (self._worker and self._worker.process.poll()), "the worker has crashed"
            time.sleep(0.2)
