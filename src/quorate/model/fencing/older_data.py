"""Warns of older data when a node of a pair is told to go on without a peer that it has not met since its start.

If an arbiter knows that the partition is outdated, the warning says instead that a confirmation is not enough.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from quorate.model.arbiters import Verdict
from quorate.model.cib import Cib
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.messages.protocol import StatusReply
from quorate.model.node_names import is_same_name
from quorate.model.sentences import Sentence, say

NO_VOTE_CODE = "effects.confirmed-without-vote"


def older_data_warning(status: StatusReply, target: str) -> Sentence | None:
    """Return the warning for a confirmation that `target` is off, or None. `status` is from before the confirmation."""
    peer = next((node for node in status.nodes if is_same_name(node.name, target)), None)
    if peer is None or peer.name == status.node:
        return None
    refusing_arbiter = _find_refusing_arbiter(status)
    if not refusing_arbiter and (len(status.nodes) != 2 or peer.presence != "unseen"):
        return None
    if status.cib and fencing_needs(Cib.parse(status.cib)).are_all_exempt:
        return None  # Harmless services have no data.
    if refusing_arbiter:
        return say("effects.confirmed-without-vote", name=refusing_arbiter, peer=peer.name)
    return say("effects.older-data", node=status.node, peer=peer.name)


def _find_refusing_arbiter(status: StatusReply) -> str:
    """Return an arbiter that knows a newer configuration while this partition lacks votes, or ""."""
    if status.quorate or "fence" in status.rights or 2 * status.votes > status.expected_votes:
        return ""
    return next((arbiter.name for arbiter in status.arbiters if arbiter.last_verdict == Verdict.STALE.value), "")
