"""The adaptive timeout of one link to one peer, based on how regularly its packets arrive.

The timeout starts at the whole token (the configured failure detection timeout). It is kept at `GAP_FACTOR` times the
longest gap between two packets or more: a longer gap raises it at once, by doubling. It is halved after a calm period,
in which there was no gap that the halved timeout would not tolerate.

links.py decides when a peer is lost, using the longest timeout in the whole cluster.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import SECOND

GAP_FACTOR = 4
CALM_NS = 30 * SECOND
CALM_AFTER_INSTABILITY_NS = 600 * SECOND


class AdaptiveTimeout(msgspec.Struct):
    """How long a link that is up may be silent, adapted to the gaps between its packets."""

    wait_ns: int  # the current timeout
    calm_since: int
    calm_ns: int = CALM_NS  # how long the link must stay calm before the timeout is halved

    def on_packet(self, gap: int, shortest: int, longest: int, now: int) -> None:
        """Adapt the timeout to a packet that arrived `gap` ns after the previous one, keeping it between `shortest` and
        `longest`.
        """
        required = GAP_FACTOR * gap
        if required > self.wait_ns:
            while required > self.wait_ns < longest:
                self.wait_ns *= 2
            self.calm_since, self.calm_ns = now, CALM_AFTER_INSTABILITY_NS
        elif 2 * required > self.wait_ns > shortest:
            self.calm_since = now
        elif now - self.calm_since >= self.calm_ns:
            self.wait_ns //= 2
            self.calm_since = now
        self.wait_ns = min(max(self.wait_ns, shortest), longest)
