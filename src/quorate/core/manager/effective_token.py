"""Tracks the longest token timeout that any node may still be using. The waits for lost nodes are computed from it.

As in Corosync, the token timeout is the time of silence after which a node is declared lost.

After the timeout has been shortened, a node may use the former value for a while. Its engine (the membership process)
learns of the change only after the cluster has agreed on it, and a node that was lost at that moment never learns of
it. So the longer timeout stays in effect until all engines have switched, and for as long as a node that may still use
it is lost.
"""

from __future__ import annotations

from typing import Protocol

from quorate.model.ids import SECOND

TRANSITION_NS = 60 * SECOND  # the time that all engines get to adopt a new token timeout or to report a failure


class EffectiveTokenView(Protocol):
    """What other parts may read of `EffectiveTokenTimeout`."""

    @property
    def token_ms(self) -> int: ...


class EffectiveTokenTimeout:
    """Holds the effective token, `token_ms`: the longest one that a node may still be using."""

    def __init__(self, token_ms: int) -> None:
        self.token_ms = self._agreed_ms = token_ms
        self._longer_token_until = 0  # a former, longer token counts at least until this time, in ns

    def on_token_agreed(self, token_ms: int, now: int) -> None:
        """Record that the cluster has agreed on this token."""
        if token_ms < self._agreed_ms:
            self._longer_token_until = now + TRANSITION_NS
        self._agreed_ms = token_ms
        self.token_ms = max(self.token_ms, token_ms)

    def restore(self, token_ms: int, now: int) -> None:
        """Restore the token timeout that was in effect before this process was restarted."""
        if token_ms > self.token_ms:
            self.token_ms, self._longer_token_until = token_ms, now + TRANSITION_NS

    def advance_time(self, now: int, *, has_lost_node: bool) -> bool:
        """Switch to the agreed, shorter token if that is safe now. Return whether the effective token has changed."""
        if self.token_ms == self._agreed_ms or now < self._longer_token_until or has_lost_node:
            return False
        self.token_ms = self._agreed_ms
        return True
