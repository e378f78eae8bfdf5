"""Short digests at the end of a label, which tell apart calls that have one fingerprint.

A fingerprint must match as a whole, and older processes must compute the same one. Marks need neither: only those
that both calls have are compared, and the record of a release has none.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from ._digest import digest
from ._options import Mode

_NAME_DIGITS, _VALUE_DIGITS = 4, 8
_MARK_DIGITS = _NAME_DIGITS + _VALUE_DIGITS
_MAX_MARKS = 5  # the label of strict mode has 95 bytes
_SUFFIX = re.compile(rf" ~((?:[0-9a-f]{{{_MARK_DIGITS}}})+)\Z")


class Marks(NamedTuple):
    """Texts by name. A name may have several texts, and then one that is the same is enough."""

    texts: tuple[tuple[str, str], ...] = ()
    advice: str = ""  # for the message of KeyReused

    @classmethod
    def of(cls, texts: Iterable[tuple[str, str]], advice: str) -> "Marks":
        found = sorted(texts)
        if len(found) > _MAX_MARKS:
            names, rest = zip(*found[_MAX_MARKS - 1 :], strict=True)
            found[_MAX_MARKS - 1 :] = [(", ".join(names), digest(*rest))]
        return cls(tuple(found), advice)

    def added_to(self, label: str, mode: Mode) -> str:
        if not self.texts:
            return label
        suffix = " ~" + "".join(_mark(name, text) for name, text in self.texts)
        size_bytes = (95 if mode == "strict" else 512) - len(suffix)
        return label.encode(errors="replace")[:size_bytes].decode(errors="ignore") + suffix

    def differences(self, label: str) -> list[str]:
        """Return the names that have another text in this label."""
        digits = found[1] if (found := _SUFFIX.search(label)) else ""
        stored = {digits[at : at + _MARK_DIGITS] for at in range(0, len(digits), _MARK_DIGITS)}
        names = {mark[:_NAME_DIGITS] for mark in stored}
        common = {name for name, text in self.texts if _mark(name, text)[:_NAME_DIGITS] in names}
        return sorted(common - {name for name, text in self.texts if _mark(name, text) in stored})


NO_MARKS = Marks()


def without_marks(label: str) -> str:
    return _SUFFIX.sub("", label)


def _mark(name: str, text: str) -> str:
    return digest(name)[:_NAME_DIGITS] + digest(name, text.encode(errors="backslashreplace"))[:_VALUE_DIGITS]
