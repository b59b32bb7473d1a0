"""Builds the status that a manager gives the store about the fenced node n2."""

from __future__ import annotations

from quorate.model.messages.protocol import FenceRecord, NodeInfo, StatusReply


def status(presence: str, device: str = "power", state: str = "success", boot: str = "b2") -> StatusReply:
    node = NodeInfo(
        id=2,
        name="n2",
        in_view=False,
        has_manager=False,
        synced=False,
        boot_id="b2",
        feature_set="",
        votes=1,
        presence=presence,
    )
    fence = FenceRecord(
        id="1",
        target="n2",
        action="reboot",
        origin="n1",
        client="",
        executor="n1",
        device=device,
        state=state,
        reason="",
        cause="",
        began_at=0,
        ended_at=1,
        boot_id=boot,
    )
    return StatusReply(
        serial=1, nodes=(node,), fences=(fence,), rights=("keep", "take-over"), configuration_synced=True
    )
