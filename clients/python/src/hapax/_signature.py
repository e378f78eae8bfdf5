"""Reads signatures and annotations, also if these use a name that only a type checker knows.

Python evaluates annotations when they are read, so an import under TYPE_CHECKING would raise NameError here.
With these functions, such a name becomes a ForwardRef, and the other annotations keep their values.
"""

import annotationlib
import inspect
from collections.abc import Callable
from typing import Any


def signature_of(function: Callable[..., Any], follow_wrapped: bool = True) -> inspect.Signature:
    lenient = annotationlib.Format.FORWARDREF
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=lenient)


def annotations_of(owner: Any) -> dict[str, Any]:
    return annotationlib.get_annotations(owner, format=annotationlib.Format.FORWARDREF)
