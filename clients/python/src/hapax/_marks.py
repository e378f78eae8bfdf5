"""Short digests at the end of a label, which tell apart calls that have one fingerprint.

A fingerprint must match as a whole, and older processes must compute the same one. Marks need neither: only those
that both calls have are compared, and the record of a release has none.
"""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ._digest import digest
from ._log import log
from ._options import Mode

_NAME_DIGITS, _VALUE_DIGITS = 4, 8
_MARK_DIGITS = _NAME_DIGITS + _VALUE_DIGITS
_MAX_TEXTS, _MAX_MARKS = 5, 7  # without and with the doubts. The label of strict mode has 95 bytes
_SUFFIX = re.compile(rf" ~((?:[0-9a-f]{{{_MARK_DIGITS}}})+)\Z")

_warned: set[str] = set()


class Doubt(NamedTuple):
    """A mark whose text may also differ in a true retry. So another text gives a warning, not a refusal."""

    name: str
    text: str
    warning: str  # it is logged once. An empty one is not logged


class Marks(NamedTuple):
    """Texts by name. A name may have several texts, and then one that is the same is enough."""

    texts: tuple[tuple[str, str], ...] = ()
    advice: str = ""  # for the message of KeyReused
    doubts: tuple[Doubt, ...] = ()

    @classmethod
    def of(cls, texts: Iterable[tuple[str, str]], advice: str) -> "Marks":
        found = sorted(texts)
        if len(found) > _MAX_TEXTS:
            names, rest = zip(*found[_MAX_TEXTS - 1 :], strict=True)
            found[_MAX_TEXTS - 1 :] = [(", ".join(names), digest(*rest))]
        return cls(tuple(found), advice)

    def with_doubts(self, doubts: Iterable[Doubt]) -> "Marks":
        return self._replace(doubts=(*self.doubts, *doubts))

    @property
    def need_check(self) -> bool:
        return bool(self.texts) or any(doubt.warning for doubt in self.doubts)

    def added_to(self, label: str, mode: Mode) -> str:
        if not (texts := [*self.texts, *(doubt[:2] for doubt in self.doubts)]):
            return label
        suffix = " ~" + "".join(_mark(name, text) for name, text in texts[:_MAX_MARKS])
        size_bytes = (95 if mode == "strict" else 512) - len(suffix)
        return label.encode(errors="replace")[:size_bytes].decode(errors="ignore") + suffix

    def differences(self, label: str) -> list[str]:
        """Return the names that have another text in this label."""
        return _differences(self.texts, label)

    def warn_of_doubts(self, key: str, label: str) -> None:
        for name, text, warning in self.doubts:
            if warning and _differences([(name, text)], label) and warning not in _warned:
                _warned.add(warning)
                log.warning("%r may have the value of another caller: it was first used %s", key, warning)


NO_MARKS = Marks()


def without_marks(label: str) -> str:
    return _SUFFIX.sub("", label)


def _differences(texts: Sequence[tuple[str, str]], label: str) -> list[str]:
    digits = found[1] if (found := _SUFFIX.search(label)) else ""
    stored = {digits[at : at + _MARK_DIGITS] for at in range(0, len(digits), _MARK_DIGITS)}
    names = {mark[:_NAME_DIGITS] for mark in stored}
    common = {name for name, text in texts if _mark(name, text)[:_NAME_DIGITS] in names}
    return sorted(common - {name for name, text in texts if _mark(name, text) in stored})


def _mark(name: str, text: str) -> str:
    return digest(name)[:_NAME_DIGITS] + digest(name, text.encode(errors="backslashreplace"))[:_VALUE_DIGITS]
