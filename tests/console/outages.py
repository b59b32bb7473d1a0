"""A pair with the group `web`, healthy and in five outages, as status replies that the real health summary reads."""

from __future__ import annotations

from quorate.console.cluster import Principal
from quorate.console.configuration_values import Definitions
from quorate.console.reading.definitions import definitions_of
from quorate.console.reading.incidents import incident_records, timeline
from quorate.console.reading.resources import explain_placement
from quorate.console.reading.snapshot import build_snapshot, parse_cib
from quorate.console.values import Change, TimeLine, Why
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.messages.protocol import PendingDecision, StatusReply
from tests import build
from tests.unit.console.readings_helpers import AT, GONE, LOST, POWER, history, node, read, recorded, reply

from .standin import StandIn

ADDRESS, ERROR = "10.0.0.100", "unknown directive in /etc/shop.conf, line 12"
_ADDRESS_AGENT = 'class="ocf" provider="heartbeat" type="IPaddr2"'
_RESOURCES = f"""<group id="web"><primitive id="vip" {_ADDRESS_AGENT}>
<instance_attributes id="vip-i"><nvpair id="vip-ip" name="ip" value="{ADDRESS}"/></instance_attributes></primitive>
<primitive id="server" class="ocf" provider="pacemaker" type="Dummy"><operations>
<op id="server-stop" name="stop" interval="0" on-fail="block"/></operations></primitive></group>
<primitive id="power" class="stonith" type="fence_sim"/>"""
_VIP = history("vip", recorded("vip", "start", AT - 300), agent=_ADDRESS_AGENT)
_START = recorded("server", "start", AT - 299)
_RUNNING = _VIP + history("server", _START)


class ReplyCluster(StandIn):
    """A fake cluster whose status, explanations, incidents and configuration come from a status reply."""

    def __init__(self, status_reply: StatusReply) -> None:
        super().__init__(read(status_reply))
        self._snapshot = build_snapshot(status_reply, LocalTime(self.status_now.at, UTC))

    async def explain_placement(self, who: Principal, resource: str) -> Why:
        return explain_placement(self._snapshot, resource)

    async def incident_timeline(self, who: Principal, name: str) -> TimeLine:
        records = {record.incident.id: record for record in incident_records(self._snapshot)}
        return timeline(self._snapshot, records[name])

    async def definitions(self, who: Principal, resource: str = "", draft: str = "") -> Definitions:
        return definitions_of(parse_cib(self._snapshot.reply), resource)

    async def drafts(self, who: Principal) -> tuple[Change, ...]:
        return ()


def _pair(*states: str, **fields: object) -> StatusReply:
    return reply(*states, resources=_RESOURCES, cluster="shop", **fields)


def _with_attribute(state: str, name: str, value: str) -> str:
    attributes = f'<instance_attributes id="a"><nvpair id="b" name="{name}" value="{value}"/></instance_attributes>'
    return state.replace("<lrm ", f'<transient_attributes id="t">{attributes}</transient_attributes><lrm ')


def _failed_start(number: int, *histories: str) -> str:
    server = history(
        "server", recorded("server", "start", AT + 1, rc=1, reason=ERROR), recorded("server", "stop", AT + 2)
    )
    return _with_attribute(node(number, server, *histories), "fail-count-server#start_0", "INFINITY")


def _crash_loop() -> str:
    fields = {"exit_reason": ERROR, "crashes": f"9 {AT - 120} {AT + 30} {AT + 55}"}
    failure = build.lrm_rsc_op("server", "monitor", 7, interval_ms=10_000, call=900, at=AT + 55, **fields)
    return history("server", _START, failure)


HEALTHY = _pair(node(1, POWER, _RUNNING), node(2))
_NOT_MANAGED = '<meta_attributes id="m"><nvpair id="m-1" name="is-managed" value="false"/></meta_attributes>'
UNMANAGED = reply(node(1, POWER, _VIP), node(2), resources=_RESOURCES.replace('"web">', f'"web">{_NOT_MANAGED}'))
OUTAGES = {
    "crash-loop": _pair(node(1, POWER, _VIP, _crash_loop()), node(2)),
    "failed-start": _pair(_failed_start(1, POWER, _VIP), _failed_start(2)),
    "failed-stop": _pair(
        node(1, POWER, _VIP, history("server", recorded("server", "stop", AT + 1, rc=1, reason=ERROR))), node(2)
    ),
    "standby": _pair(_with_attribute(node(1), "standby", "on"), node(2, state=GONE), presences=("online", "down")),
    "lost-node": _pair(
        node(1, POWER),
        node(2, _RUNNING, state=LOST),
        presences=("online", "lost"),
        pending_decisions=(PendingDecision(id="off:n2:boot-2", node="n2", choices=("off",), text=""),),
    ),
}
