"""The silence after which any node may still go: the token by which waits for lost nodes are counted.

A node may work by a former, longer token for a while after a change of the settings is over: its engine follows the log, and one that
was lost at that moment never heard of it. So a longer token counts on until all engines have followed, and for as long as somebody is
lost who may go by it.
"""

from __future__ import annotations

from quorate.model.ids import SECOND

FOLLOWS_NS = 60 * SECOND  # by then every engine works by what was agreed, or tells that it does not


class EffectiveToken:
    """`token_ms` is the longest that counts."""

    def __init__(self, token_ms: int) -> None:
        self.token_ms = self._agreed_ms = token_ms
        self._until = 0

    def agreed(self, token_ms: int, now: int) -> None:
        """Note that the cluster has agreed on this token."""
        if token_ms < self._agreed_ms:
            self._until = now + FOLLOWS_NS
        self._agreed_ms = token_ms
        self.token_ms = max(self.token_ms, token_ms)

    def recall(self, token_ms: int, now: int) -> None:
        """What counted for an earlier manager of this boot."""
        if token_ms > self.token_ms:
            self.token_ms, self._until = token_ms, now + FOLLOWS_NS

    def pass_time(self, now: int, *, is_somebody_lost: bool) -> bool:
        """Whether a shorter one counts from now on."""
        if self.token_ms == self._agreed_ms or now < self._until or is_somebody_lost:
            return False
        self.token_ms = self._agreed_ms
        return True
