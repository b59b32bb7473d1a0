"""Warns of older data when a node of a pair is told to go on without a peer that it has not met since its start.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.messages.protocol import StatusReply
from quorate.model.node_names import is_same_name
from quorate.model.sentences import Sentence, say


def older_data_warning(status: StatusReply, target: str) -> Sentence | None:
    """Return the warning for a confirmation that `target` is off, or None. `status` is from before the confirmation."""
    peer = next((node for node in status.nodes if is_same_name(node.name, target)), None)
    if len(status.nodes) != 2 or peer is None or peer.presence != "unseen" or peer.name == status.node:
        return None
    if status.cib and fencing_needs(Cib.parse(status.cib)).are_all_exempt:
        return None  # Harmless services have no data.
    return say("effects.older-data", node=status.node, peer=peer.name)
