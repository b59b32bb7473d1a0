"""Simplified Chinese: how lists and times are written. The sentences are in the modules, one for each part of the
program.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

NAMED_MAX = 6


def listed(names: Sequence[str]) -> str:
    """Names as a list: `a`, `a 和 b`, `a、b 和 c`."""
    return names[0] if len(names) == 1 else f"{'、'.join(names[:-1])} 和 {names[-1]}" if names else "无"


def several(names: Sequence[str]) -> str:
    """Names as `listed` writes them; of too many only the first are named."""
    return listed(names) if len(names) <= NAMED_MAX else f"{'、'.join(names[:NAMED_MAX])} 等 {len(names)} 个"


def seconds(milliseconds: int) -> str:
    return f"{milliseconds / 1000:g} 秒"


FORMATS: Mapping[str, Callable[[Any], str]] = {
    "listed": listed,
    "several": several,
    "and": " 和 ".join,
    "or": " 或 ".join,
    "spaced": " ".join,
    "clauses": "；".join,
    "lines": "\n".join,
    "row": "、".join,
    "seconds": seconds,
    "begun": str,
}
