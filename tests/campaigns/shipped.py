"""Chooses the seeds of a campaign that have the settings which `quorate init` writes.

The other seeds mostly have a short token timeout, with which more of their faults lead to a failover.
"""

from __future__ import annotations

from quorate.model.settings.options import TOKEN_MS_DEFAULT

SHORT_TOKEN_MS = 1_000
SHIPPED_REMAINDERS = (4, 5, 6)


def has_shipped_settings(seed: int) -> bool:
    """Return True for three of any seven consecutive seeds. This shifts none of a seed's random choices."""
    return seed % 7 in SHIPPED_REMAINDERS


def choose_token_ms(seed: int, otherwise_ms: int = SHORT_TOKEN_MS, *, shipped_ms: int = TOKEN_MS_DEFAULT) -> int:
    """Return the token timeout of a seed."""
    return shipped_ms if has_shipped_settings(seed) else otherwise_ms
