"""Splits the token timeout into the pace of a cluster and the part beyond it.

The token timeout is how long a node may be silent. Heartbeats, retries and view changes go at the *pace*, which does
not grow beyond that of a token timeout of one second. So a wait counts the token timeout once for each silence that it
must outlast, and the pace for everything else.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.settings.parts import Link, SerialLink

PACE_MS_MAX = 1_000
FULL_PACE_BAUD = 115_200  # A slower serial line cannot carry the packets of that pace.


def pace_ms(token_ms: int) -> int:
    return min(token_ms, PACE_MS_MAX)


def token_beyond_pace_ms(token_ms: int) -> int:
    """Return by how much the token timeout exceeds the pace."""
    return token_ms - pace_ms(token_ms)


def pace_limit_ms(links: Iterable[Link]) -> int:
    """Return how long the engine's pace can become on these links."""
    bauds = [link.baud for link in links if isinstance(link, SerialLink)]
    return PACE_MS_MAX * FULL_PACE_BAUD // min([FULL_PACE_BAUD, *bauds])
