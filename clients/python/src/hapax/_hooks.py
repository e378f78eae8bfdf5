"""Lets this package see events for which a framework has no hook. A hook never changes arguments or results."""

import functools
import inspect
import sys
from collections.abc import Callable
from typing import Any

Function = Callable[..., Any]

_installed: set[tuple[str, str]] = set()


def wrap(module: str, method: str, wrapper_of: Callable[[Function], Function]) -> None:
    """Replace "Class.method" once, if the program has imported its module. Nothing here imports a framework."""
    if (module, method) in _installed:
        return
    class_name, name = method.split(".")
    owner = getattr(sys.modules.get(module), class_name, None)
    if original := getattr(owner, name, None):
        # Two threads may both get here. A hook that runs twice does no harm, but one that comes late would.
        setattr(owner, name, functools.wraps(original)(wrapper_of(original)))
        _installed.add((module, method))


def run_before(module: str, method: str, hook: Function) -> None:
    """Call `hook` with the arguments of each call. It must be a coroutine function if the method is one."""

    def wrapper_of(original: Function) -> Function:
        def call(*args: Any, **kwargs: Any) -> Any:
            hook(*args, **kwargs)
            return original(*args, **kwargs)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            await hook(*args, **kwargs)
            return await original(*args, **kwargs)

        return call_async if inspect.iscoroutinefunction(hook) else call

    wrap(module, method, wrapper_of)
