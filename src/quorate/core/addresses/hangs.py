"""Tells an absent holder whose programs hang from one whose heartbeats are cut.

The kernel of either replies to a probe. Only running cluster software also answers with a probe of its own.

Source: docs/decisions/0630-harmless-overlap.md.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.ids import MILLISECOND, SECOND

from .interface import PacketKind

_FIRST_ANSWER_NS = 350 * MILLISECOND  # Any longer, and a hung holder would fail over later than under keepalived.
_GAP_NS_MAX = 2 * SECOND  # A node whose kernel was silent too may have been cut off, so the count begins again.


class HangDetector:
    """What this node has heard of each absent node about one address, during that node's present absence."""

    def __init__(self) -> None:
        self.heard_nodes: set[str] = set()  # those whose software has sent something
        self._silences: dict[str, tuple[int, int]] = {}  # from when to when only the node's kernel was heard

    def on_packet(self, node: str, kind: PacketKind, now: int) -> None:
        if kind in ("probe", "announcement"):
            self.heard_nodes.add(node)
            self._silences[node] = (now, now)
        elif kind == "reply":
            first_at, last_at = self._silences.get(node, (now, now))
            self._silences[node] = (first_at if now - last_at <= _GAP_NS_MAX else now, now)

    def keep_only(self, absent_nodes: Collection[str]) -> None:
        self.heard_nodes.intersection_update(absent_nodes)
        self._silences = {node: silence for node, silence in self._silences.items() if node in absent_nodes}

    def is_hung(self, node: str, token_ns: int) -> bool:
        """Return whether the node's software is silent. If it was never heard, its token timeout has already passed."""
        first_at, last_at = self._silences.get(node, (0, 0))
        return last_at - first_at >= max(_FIRST_ANSWER_NS, token_ns if node in self.heard_nodes else 0)
