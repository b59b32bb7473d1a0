"""Regular expressions that are compiled on first use.

A given run never uses most of them. Compiling them all at import took a quarter of a command's start-up time.
"""

from __future__ import annotations

import re
from typing import Any, AnyStr, cast

_METHODS = ("findall", "finditer", "fullmatch", "match", "search", "split", "sub")


class _LazyPattern:
    """A proxy for a compiled expression. The first use fills the slots with the expression's bound methods, so later
    uses have no overhead.
    """

    __slots__ = ("_flags", "pattern", *_METHODS)

    def __init__(self, text: str | bytes, flags: int) -> None:
        self.pattern = text
        self._flags = flags

    def __getattr__(self, name: str) -> Any:
        if name not in _METHODS:
            raise AttributeError(name)
        compiled = re.compile(self.pattern, self._flags)
        for method in _METHODS:
            setattr(self, method, getattr(compiled, method))
        return getattr(compiled, name)


def lazy_pattern(text: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """Return a regular expression that is compiled on first use, for module constants. A syntax error in `text` is
    raised only then.
    """
    return cast("re.Pattern[AnyStr]", _LazyPattern(text, flags))
