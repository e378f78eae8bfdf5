"""Finds what formatting makes of a missing id, as in `user:None`. All callers without an id would share that text."""

import functools
import re

from ._log import log

_WORD = re.compile(r"(?<![^\W_])(None|AnonymousUser)(?![^\W_])")
_EMAIL = re.compile(r"([\w.+-]+)@[\w-]+\.[\w.-]+")
_EMPTY = re.compile(r"[^\W\d_]+:")
# In these keys, the lost id is that of the caller, or all there is. Correct programs also end a key of words with None.
_CALLER = re.compile(
    r"(?<![^\W_])((?i:user|account|customer|tenant|owner|caller|client|merchant)(?i:s|_?id)?[\W_]+None|AnonymousUser)"
    r"(?![^\W_])"
)
_ONLY_ID = re.compile(r"None([\W_]+None)*|[^\W\d_]+:")
_RANDOM_ID = re.compile(r"[0-9a-f]{8}(-?[0-9a-f]{4}){4}[0-9a-f]{8}", re.IGNORECASE)


def lost_id(text: str) -> str | None:
    """Return a description of what stands in place of an id, without the rest of the text, which may be a secret."""
    if _WORD.search(text) and (found := _WORD.search(_EMAIL.sub(lambda m: re.sub(r"[._+-]", "", m[1]), text))):
        return repr(found[1])
    return "nothing" if _EMPTY.fullmatch(text) else None


def check_key(key: str, option: str, prefix: str = "") -> None:
    """Refuse only a key that callers would share. None can also be a true part of one, such as a missing coupon."""
    if not (found := lost_id(key) or lost_id(prefix + key)):
        return
    if not _ONLY_ID.fullmatch(key) and (not _CALLER.search(prefix + key) or _RANDOM_ID.search(key)):
        _warn_once(found, option)
        return
    raise ValueError(
        f"the key {prefix + key!r} has {found} in place of an id, so callers without one would get each other's "
        f"values. Check the id first. If the key is right, pass {option}=True"
    )


@functools.cache
def _warn_once(word: str, option: str) -> None:
    log.warning(
        "A key has the word %s. If an id is missing there, one call gets the value of another. "
        "If the key is right, pass %s=True",
        word,
        option,
        stack_info=True,
    )
