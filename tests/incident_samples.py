"""Incident records for the tests of their readers. Times are seconds since the epoch, and begin at 100."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from quorate.core.incidents.grouping import group_into_incidents
from quorate.model.ids import SECOND
from quorate.model.incidents import ConfigurationSummary, Fact, FactKind, Incident, Placement
from quorate.model.sentences import say


def step(at: int, kind: FactKind, node: str = "n2", **fields: Any) -> Fact:
    return Fact(at=at * SECOND, kind=kind, node=node, **fields)


def of_n2(at: int, kind: FactKind, **fields: Any) -> Fact:
    return step(at, kind, boot_id="boot-2-long", **fields)


def action(at: int, kind: FactKind, operation: str, node: str, resource: str = "ip", **fields: Any) -> Fact:
    return step(at, kind, node, operation=operation, resource=resource, **fields)


def record_of(*facts: Fact) -> tuple[Incident, ...]:
    """Return the incidents of a cluster in which `ip` ran on n2 and `server` on n1."""
    names, placements = frozenset({"ip", "server"}), frozenset({Placement("ip", "n2"), Placement("server", "n1")})
    summary = ConfigurationSummary(enabled_primitives=names, single_instance=names, placements=placements)
    incidents = group_into_incidents([step(1, FactKind.CONFIGURATION, "", configuration=summary), *facts])
    return tuple(replace(incident, id=f"abcdef{number:02}") for number, incident in enumerate(incidents))


_REASON = {"reason_text": "not installed", "reason_message": say("reasons.not-installed")}
LOSS = of_n2(100, FactKind.NODE_LOST)
REQUEST = of_n2(100, FactKind.FENCING_REQUESTED, actor="n1", operation="off", key="f1")
FAILOVER = (
    LOSS,
    REQUEST,
    of_n2(102, FactKind.FENCED, actor="power", operation="off", key="f1"),
    action(102, FactKind.ACTION_STARTED, "start", "n1"),
    action(104, FactKind.ACTION_COMPLETED, "start", "n1"),
)
FAILED_FENCING = (LOSS, REQUEST, of_n2(102, FactKind.FENCING_FAILED, actor="power", key="f1", **_REASON))
BAD_CHANGE = (
    step(100, FactKind.COMMAND, "", actor="root@n1", reason_text="staged change 716bf601", changes=("ip: nic=eth9",)),
    action(100, FactKind.ACTION_STARTED, "stop", "n2"),
    action(101, FactKind.ACTION_COMPLETED, "stop", "n2"),
    action(102, FactKind.ACTION_FAILED, "start", "n2", agent_output="no such device", **_REASON),
    action(103, FactKind.ACTION_FAILED, "start", "n1", **_REASON),
)
