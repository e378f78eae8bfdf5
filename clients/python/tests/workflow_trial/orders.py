"""The page's database, which keeps nothing. The trials count the payments at the bank."""

import contextlib
from types import SimpleNamespace

Payment = SimpleNamespace
Session = SimpleNamespace(begin=lambda: contextlib.nullcontext(SimpleNamespace(add=lambda row: None)))
