"""Finds what formatting makes of a missing id, as in `user:None`. All callers without an id would share that text."""

import re

_WORD = re.compile(r"(?<![^\W_])(None|AnonymousUser)(?![^\W_])")
_EMAIL = re.compile(r"([\w.+-]+)@[\w-]+\.[\w.-]+")
_EMPTY = re.compile(r"[^\W\d_]+:")


def lost_id(text: str) -> str | None:
    """Return a description of what stands in place of an id, without the rest of the text, which may be a secret."""
    if _WORD.search(text) and (found := _WORD.search(_EMAIL.sub(lambda m: re.sub(r"[._+-]", "", m[1]), text))):
        return repr(found[1])
    return "nothing" if _EMPTY.fullmatch(text) else None


def check_key(key: str, option: str, prefix: str = "") -> None:
    if found := lost_id(key) or lost_id(prefix + key):
        raise ValueError(
            f"the key {prefix + key!r} has {found} in place of an id, so callers without one would get each other's "
            f"values. Check the id first. If the key is right, pass {option}=True"
        )
