"""A two-node replicated state and helpers to drive it, shared by test_holdings.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import schedule
from quorate.model import entries
from quorate.model.cib import Cib

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)
UUID = "fa2abf77-44e2-40bb-895d-e60b4c6a7e42"
CIB = b"""<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" crm_feature_set="3.16.1"
 have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">
 <nvpair id="o-s" name="stonith-enabled" value="FENCING"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="power" class="stonith" type="fence_x"/>
<primitive id="ip" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/></configuration><status/></cib>"""


def cluster(fencing: bool = True) -> ReplicatedState:
    state = ReplicatedState(cib=Cib.parse(CIB.replace(b"FENCING", b"true" if fencing else b"false")))
    for number, name in enumerate(("n1", "n2"), 1):
        record = state.record(name)
        record.id, record.presence, record.boot_id = number, Presence.ONLINE, f"boot-{name}"
        write_node_state(state, name)
    return state


def done(state: ReplicatedState, operation: str, rc: int = 0, target: int = 0, **more: Any) -> None:
    """Apply the request for an operation on n2 and its result with exit code `rc`."""
    common: dict[str, Any] = {
        "key": f"{len(state.cib.serialize())}:7:{target}:{UUID}",
        "node": "n2",
        "executor": "n2",
        "resource": "ip",
        "agent_class": "ocf",
        "provider": "heartbeat",
        "agent": "Dummy",
        "operation": operation,
        "interval_ms": 0,
    } | more
    apply_entry(state, entries.ActionRequest(timeout_ms=20_000, target_rc=target, parameters={}, **common), RULES)
    number = 1 + max((int(each.get("call-id")) for each in state.cib.status.iter("lrm_rsc_op")), default=0)
    apply_entry(state, entries.ActionResult(rc=rc, status=0, call_id=number, reason="", **common), RULES)


def tasks(state: ReplicatedState) -> set[tuple[str, str | None]]:
    """Return (operation, node) for the actions of the next transition, except those of the fence device."""
    graph = schedule(state.cib.root, 2_000).graph
    return {
        (action.operation, action.node)
        for synapse in graph.synapses
        for action in synapse.actions
        if action.resource != "power"
    }
