"""Adapts the timeout of one link to one peer to how regularly its packets arrive.

On a steady link a dead peer can be detected quickly, but the same short timeout would cause false alarms on a link with
jitter. The timeout starts at the *token*, the configured failure detection timeout, and then changes as follows:
- If a gap between two packets is longer than the timeout divided by `GAP_FACTOR`, the timeout is doubled at once,
  repeatedly, until it is at least `GAP_FACTOR` times that gap or has reached its upper limit.
- The timeout is halved after a *calm* period, in which every gap was short enough even for half the timeout.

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

    timeout_ns: int = msgspec.field(name="wait_ns")  # the current timeout
    calm_since: int
    calm_ns: int = CALM_NS  # how long the link must stay calm before the timeout is halved

    def on_packet(self, gap_ns: int, shortest_ns: int, longest_ns: int, now: int) -> None:
        """Adapt the timeout to a packet that arrived `gap_ns` after the previous one, keeping it between `shortest_ns`
        and `longest_ns`.
        """
        required_ns = GAP_FACTOR * gap_ns
        if required_ns > self.timeout_ns:
            while required_ns > self.timeout_ns < longest_ns:
                self.timeout_ns *= 2
            self.calm_since, self.calm_ns = now, CALM_AFTER_INSTABILITY_NS
        elif 2 * required_ns > self.timeout_ns > shortest_ns:
            self.calm_since = now
        elif now - self.calm_since >= self.calm_ns:
            self.timeout_ns //= 2
            self.calm_since = now
        self.timeout_ns = min(max(self.timeout_ns, shortest_ns), longest_ns)
