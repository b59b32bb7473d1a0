"""How long the silence of a link must last to mean something, by how steadily its packets have come.

Decided here: the wait of one link to one peer. It begins with the whole token. It is always at least `MARGIN` times the longest
gap between two packets since: a gap that is longer raises it at once, by doubling. A calm time without any gap that the next lower
wait would not bear halves it. Not decided here: when a peer is lost (links.py), which takes the longest wait of the whole cluster.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import SECOND

MARGIN = 4
CALM_NS = 30 * SECOND
CALM_AFTER_TROUBLE_NS = 600 * SECOND


class Steadiness(msgspec.Struct):
    """How long a link that is up may be silent, adapted to the gaps between its packets."""

    wait_ns: int
    calm_since: int
    calm_ns: int = CALM_NS

    def heard(self, gap: int, shortest: int, longest: int, now: int) -> None:
        """A packet came `gap` after the one before. The wait stays between `shortest` and `longest`."""
        need = MARGIN * gap
        if need > self.wait_ns:
            while need > self.wait_ns < longest:
                self.wait_ns *= 2
            self.calm_since, self.calm_ns = now, CALM_AFTER_TROUBLE_NS
        elif 2 * need > self.wait_ns > shortest:
            self.calm_since = now
        elif now - self.calm_since >= self.calm_ns:
            self.wait_ns //= 2
            self.calm_since = now
        self.wait_ns = min(max(self.wait_ns, shortest), longest)
