"""The logger `hapax`, and the place that a warning names."""

import contextlib
import functools
import logging
import sys
import traceback
from typing import Any

_WRAPPERS = ("hapax", "celery", "asyncio")


class _Log(logging.LoggerAdapter):  # type: ignore[type-arg]
    """An exception from the application's log handler would end the renewer's thread, and with it all renewals."""

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        try:
            self.logger.log(level, msg, *args, stacklevel=2, **kwargs)
        except Exception:
            with contextlib.suppress(OSError, ValueError):  # stderr may be closed
                traceback.print_exc()


log = _Log(logging.getLogger("hapax"))


@functools.cache
def warn_once(text: str, stack_info: bool = False) -> None:
    """Log each text once in a process. With `stack_info`, the log shows which call it is about."""
    log.warning("%s", text, stack_info=stack_info)


def callers_stack_level() -> int:
    """Return the `stacklevel` with which a warning names the user's line."""
    frame, level = sys._getframe(1), 1
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in _WRAPPERS:
        frame, level = frame.f_back, level + 1
    return level
