"""The answer of `run`."""

from typing import Any, NamedTuple


class Result[T = Any](NamedTuple):
    """What `run` returns: `value, replayed = client.run(...)`."""

    value: T
    """The function's value as it was stored. So the first call and each replay get equal values."""
    replayed: bool
    """True if the function did not run in this call."""
