"""Builders for cluster states: a small CIB with operation histories, and the manager's status reply for it."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

import msgspec

from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, Interruption
from quorate.model.messages import protocol
from tests import build

from . import managed

AT = 1_700_000_000
NOW = AT + 60

DUMMY = 'class="ocf" provider="pacemaker" type="Dummy"'
DEVICE = 'class="stonith" type="fence_sim"'
STATES = {
    "online": build.ONLINE,
    "lost": build.LOST,
    "down": build.OFFLINE,
    "left": build.OFFLINE,
}  # keyed by the values of `Presence`


def resource(name: str, agent: str = build.DUMMY, **meta: str) -> str:
    """Build a primitive with these meta attributes and a monitor."""
    return build.primitive(name, build.meta(name, **meta) + build.operations(build.op(name, interval="9s")), agent)


APP = resource("app")
WEB = f'<group id="web">{resource("ip")}{resource("server")}</group>'
DB = build.clone("db-clone", resource("db"), promotable="true")
PING = build.clone("ping-clone", resource("ping"))
POWER = resource("power", "stonith:fence_sim")
CRASH = Fact(
    at=AT * SECOND,
    kind=FactKind.ACTION_FAILED,
    node="n2",
    resource="app",
    operation="monitor",
    reason_text="/data is full",
)


def ran(
    name: str, task: str, rc: int = 0, *, at: int = AT, interval_ms: int = 0, reason: str = "", status: int = 0
) -> str:
    """Build one history entry. Later entries get higher call IDs."""
    key = f"{name}_{task}_{interval_ms}"
    id = f"{name}_last_failure_0" if rc not in (0, 8, 193) and task != "stop" else key
    return build.lrm_rsc_op(
        name,
        task,
        rc,
        interval_ms=interval_ms,
        status=status,
        target=8 if rc == 8 else 0,
        call=at - AT + 100,
        at=at,
        id=id,
        exec_time=7,
        exit_reason=reason,
    )


def history(name: str, *records: str, agent: str = DUMMY) -> str:
    return f'<lrm_resource id="{name}" {agent}>{"".join(records)}</lrm_resource>'


def up(*names: str) -> str:
    """Build the histories of resources that are running on a node."""
    return "".join(history(name, ran(name, "start"), agent=DEVICE if name == "power" else DUMMY) for name in names)


def promoted(name: str) -> str:
    return history(name, ran(name, "start"), ran(name, "promote", at=AT + 1))


def failed(name: str, *, at: int = AT, reason: str = "") -> str:
    """Build the history of a resource whose start failed and that was then stopped."""
    agent = DEVICE if name == "power" else DUMMY
    return history(name, ran(name, "start", 1, at=at, reason=reason), ran(name, "stop", at=at + 1), agent=agent)


class State(msgspec.Struct, frozen=True, kw_only=True):
    cib: Cib
    presences: tuple[str, ...]

    def reply(
        self,
        *,
        arbiter: Arbiter | None = None,
        silent: bool = False,
        fences: Sequence[protocol.FenceRecord] = (),
        **more: Any,
    ) -> protocol.StatusReply:
        """Return the status reply of n1's manager (see `managed.said`). `more` overrides its fields."""
        reply = managed.said(self.cib, self.presences, fences=fences, arbiter=arbiter, silent=silent)
        seen = Cib.parse(reply.cib or b"")  # set have-quorum as a manager does for its clients
        seen.root.set("have-quorum", "1" if reply.quorate else "0")
        return msgspec.structs.replace(reply, **{"cib": seen.serialize(), **more})


def cluster(
    *histories: str,
    size: int = 3,
    resources: str = WEB + POWER,
    constraints: str = "",
    fails: Mapping[str, Collection[int]] | None = None,
    away: Mapping[int, str] | None = None,
    standby: Collection[int] = (),
    attributes: Mapping[int, Mapping[str, str]] | None = None,
    **options: str,
) -> State:
    """Build a cluster state.

    `histories` are those of n1, n2, ... `fails` maps a resource to the nodes where its start failed, which ban it until
    a cleanup. `away` maps a node to "lost", "down" or "left".
    """
    numbers = range(1, size + 1)
    presences = tuple((away or {}).get(i, "online") for i in numbers)
    states, nodes = "", ""
    for i, presence in zip(numbers, presences, strict=True):
        names = [name for name, places in (fails or {}).items() if i in places]
        known = dict((attributes or {}).get(i, {})) | {f"fail-count-{name}#start_0": "INFINITY" for name in names}
        began = {"power": NOW - 20}  # a fence device is retried every 30 s
        inside = "".join(histories[i - 1 : i]) + "".join(failed(name, at=began.get(name, AT) + i) for name in names)
        transient = f'<transient_attributes id="{i}">{build.attribute_set("instance_attributes", f"t{i}", known)}</transient_attributes>'
        states += build.node_state(i, build.lrm(i, inside) + transient, STATES[presence])
        standby_xml = build.attribute_set("instance_attributes", f"s{i}", {"standby": "on"}) if i in standby else ""
        nodes += f'<node id="{i}" uname="n{i}">{standby_xml}</node>'
    defaults = f"<rsc_defaults>{build.meta('d', resource_stickiness=100)}</rsc_defaults>"
    header = {"crm_feature_set": "3.19.0"} | build.VALIDATED | build.QUORATE | {"epoch": "5", "num_updates": "1"}
    cib = build.cib(
        resources,
        constraints,
        options=build.dashed(options),
        nodes=nodes,
        sections=defaults,
        status=states,
        header=header,
    )
    return State(cib=cib, presences=presences)


def fence(target: str, state: str = "pending", *, boot_id: str = "") -> protocol.FenceRecord:
    return protocol.FenceRecord(
        id=f"f-{target}",
        target=target,
        action="reboot",
        origin="n1",
        client="controller",
        executor="n1",
        device="power",
        state=state,
        reason="no answer" if state == "failed" else "",
        cause="the node is gone",
        began_at=AT,
        ended_at=0 if state == "pending" else AT + 5,
        boot_id=boot_id or f"b-{target}",
    )


def recorded(fact: Fact, service: str = "app", **fields: Any) -> dict[str, Any]:
    """Return the argument of `State.reply` for an open incident that this fact began, and that interrupts a service."""
    interruption = Interruption(resource=fact.resource or service, service=service, since=fact.at, detected_at=fact.at)
    incident = Incident(
        cause=IncidentCause.SERVICE_FAILED,
        facts=(fact,),
        started_at=fact.at,
        ended_at=None,
        interruptions=(interruption,),
    )
    return {"incidents": (msgspec.structs.replace(incident, **fields),)}
