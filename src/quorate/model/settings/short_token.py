"""The price of a token timeout below the default, and the command that restores the default.

This is no part of `Settings.advice`, because a short timeout suits a cluster whose services are all harmless.
"""

from __future__ import annotations

from quorate.model.sentences import say

from . import Advice, Settings
from .options import TOKEN_MS_DEFAULT


def shortest_token_ms(settings: Settings) -> int:
    """Return the shortest silence after which a node can be lost."""
    return (settings.token_min_ms if settings.engine == "heartbeat" else 0) or settings.token_ms


def short_token_advice(settings: Settings) -> Advice | None:
    """Return what the token timeout costs, or None if it is at least the default or there is no node to lose."""
    token_ms = shortest_token_ms(settings)
    if token_ms >= TOKEN_MS_DEFAULT or len(settings.nodes) < 2:
        return None
    return Advice(
        code="token-short",
        problem=say("advice.token-short", token_ms=token_ms),
        remedy=say("advice.longer-token", token_ms=max(settings.token_ms, TOKEN_MS_DEFAULT)),
    )


def format_longer_token_command(settings: Settings) -> str:
    """Return the command that follows `short_token_advice`."""
    command = f"quorate set token_ms={max(settings.token_ms, TOKEN_MS_DEFAULT)}"
    return f"{command} token_min_ms=0" if settings.token_min_ms else command
