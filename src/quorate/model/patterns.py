"""Regular expressions that are compiled when they are first used.

Most of them read what a given run never meets; compiled at import, they were a quarter of what it takes to start a command.
"""

from __future__ import annotations

import re
from typing import Any, AnyStr, cast

_METHODS = ("findall", "finditer", "fullmatch", "match", "search", "split", "sub")


class _Pattern:
    """Stands for a compiled expression. The first use fills the slots with that one's own methods, so later uses cost no more."""

    __slots__ = ("_flags", "pattern", *_METHODS)

    def __init__(self, text: str | bytes, flags: int) -> None:
        self.pattern = text
        self._flags = flags

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - as the compiled expression has it
        if name not in _METHODS:
            raise AttributeError(name)
        compiled = re.compile(self.pattern, self._flags)
        for method in _METHODS:
            setattr(self, method, getattr(compiled, method))
        return getattr(compiled, name)


def lazy_pattern(text: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """A regular expression that is compiled at its first use, for constants of a module. A mistake in `text` shows at the first use."""
    return cast("re.Pattern[AnyStr]", _Pattern(text, flags))
