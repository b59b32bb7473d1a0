"""Identifies one loss of a node."""

from __future__ import annotations

import msgspec


class LostNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that is absent and not known to be stopped."""

    name: str
    boot_id: str
    decision: str = msgspec.field(default="", name="word")  # The operator's failover decision: "now", "no" or "".
    loss_number: int = msgspec.field(default=0, name="loss")  # The sequence number of this loss of the node.

    @property
    def node_and_boot_id(self) -> tuple[str, str]:
        return (self.name, self.boot_id)
