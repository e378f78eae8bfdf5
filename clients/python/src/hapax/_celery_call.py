"""Keeps a task protected if another class has its own `__call__`, as Flask's base class for Celery has.

Such a method provides a context, and then calls `self.run` or `super().__call__`. The operation begins at that point,
so that the key, the work and the reconciler all have the context.
"""

import dataclasses
import functools
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from celery import Task

from ._log import warn_once


@dataclasses.dataclass
class _Entry:
    """A call of a task that has yet to reach its operation."""

    stack: object  # the request_stack, which the task shares with its stand-in
    request: Any
    arrived: bool = False


_entry: ContextVar[_Entry | None] = ContextVar("hapax_task_entry", default=None)


def _entry_of(task: Any) -> _Entry | None:
    entry = _entry.get()
    return entry if entry and entry.stack is task.request_stack else None


def watched(call: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a `__call__`. Inside it, `self.run` is protected."""

    @functools.wraps(call)
    def __call__(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        if _entry_of(self):
            return call(self, *args, **kwargs)
        outer = _entry.set(entry := _Entry(self.request_stack, self.request))
        try:
            value = call(self, *args, **kwargs)
        finally:
            _entry.reset(outer)
        if not entry.arrived and entry.request.id:
            why = "its __call__ has not called self.run or super().__call__ in its own thread"
            warn_once(f"The task {self.name} is not protected: {why}")
        return value

    __call__._hapax_watched = True  # type: ignore[attr-defined]
    return __call__


def protected_run(task: Any, run: Any) -> Any:
    """Return what `task.run` is at this point."""
    if not (entry := _entry_of(task)):
        return run

    @functools.wraps(run)
    def protected(*args: Any, **kwargs: Any) -> Any:
        entry.arrived, outer = True, _entry.set(None)
        if hidden := entry.request.id and task.request is not entry.request:
            task.request_stack.push(entry.request)  # Task.__call__ has put a request without an id on top
        try:
            return task._hapax_call(args, kwargs)
        finally:
            if hidden:
                task.request_stack.pop()
            _entry.reset(outer)

    return protected


def call_next(task: Any, base: type, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Go on to the `__call__` of a class after `base`, or of the application's own class for tasks."""
    kinds = type(task).__mro__
    if later := _caller_among(kinds[kinds.index(base) + 1 :]):
        return later.__call__(task, *args, **kwargs)
    if (of_app := _caller_among(task.app.Task.__mro__)) and of_app not in kinds:
        return _stand_in(of_app)(task)(*args, **kwargs)
    return task.run(*args, **kwargs)


def _caller_among(kinds: tuple[type, ...]) -> Any:
    found = next(kind for kind in kinds if "__call__" in vars(kind))
    return None if found is Task else found


@functools.cache
def _stand_in(kind: type) -> Any:
    """`base=` replaces the application's class. Its `__call__` may use `super()`, so it needs an object of its own."""

    class StandIn(kind):  # type: ignore[misc]
        def __init__(self, task: Any) -> None:
            object.__setattr__(self, "_hapax_task", task)

        def __getattribute__(self, name: str) -> Any:
            try:
                return getattr(object.__getattribute__(self, "_hapax_task"), name)
            except AttributeError:
                return object.__getattribute__(self, name)

    return StandIn
