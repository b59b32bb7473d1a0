"""Builders for status replies, shared by test_readings.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.console.reading.incidents import incident_records, timeline
from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.console.values import Status, TimeLine
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.incidents import Fact
from quorate.model.messages import protocol
from tests import build
from tests.incident_samples import record_of

AT = 1_700_000_000

MEMBER = 'in_ccm="true" crmd="online" join="member" expected="member"'
LOST = 'in_ccm="false" crmd="offline" join="down" expected="member"'
GONE = 'in_ccm="false" crmd="offline" join="down" expected="down"'


def recorded(name: str, task: str, at: int, *, rc: int = 0, status: int = 0, reason: str = "") -> str:
    return build.lrm_rsc_op(name, task, rc, status=status, call=at % 1000, at=at, exec_time=700, exit_reason=reason)


def history(name: str, *operations: str, agent: str = 'type="Dummy" class="ocf" provider="pacemaker"') -> str:
    return f'<lrm_resource id="{name}" {agent}>{"".join(operations)}</lrm_resource>'


def node(number: int, *histories: str, state: str = MEMBER) -> str:
    lrm = f'<lrm id="{number}"><lrm_resources>{"".join(histories)}</lrm_resources></lrm>'
    return f'<node_state id="{number}" uname="n{number}" {state}>{lrm}</node_state>'


RESOURCES = """<group id="web"><primitive id="ip" class="ocf" provider="pacemaker" type="Dummy"/>
<primitive id="server" class="ocf" provider="pacemaker" type="Dummy"/></group>
<primitive id="power" class="stonith" type="fence_sim"/>"""


def reply(
    *states: str, presences: tuple[str, ...] = ("online", "online"), resources: str = RESOURCES, **more: Any
) -> protocol.StatusReply:
    nodes = "".join(f'<node id="{i}" uname="n{i}"/>' for i in range(1, len(presences) + 1))
    cib = f"""<cib crm_feature_set="3.19.0" validate-with="pacemaker-3.9" epoch="5" num_updates="1" admin_epoch="0" have-quorum="1"
 dc-uuid="1">
<configuration><crm_config/><nodes>{nodes}</nodes><resources>{resources}</resources><constraints/></configuration>
<status>{"".join(states)}</status></cib>"""
    facts = tuple(
        protocol.NodeInfo(
            id=i,
            name=f"n{i}",
            in_view=True,
            has_manager=True,
            synced=True,
            boot_id=f"boot-{i}-long",
            feature_set="3.19.0",
            votes=1,
            presence=each,
        )
        for i, each in enumerate(presences, 1)
    )
    given: dict[str, Any] = {"quorate": True, "configuration_synced": True, "node": "n1", "dc": "n1", "nodes": facts}
    return protocol.StatusReply(serial=0, cib=cib.encode(), **(given | more))


def read(given: protocol.StatusReply, at: int = AT + 60) -> Status:
    return build_console_status(build_snapshot(given, LocalTime(at, UTC)), {})


POWER = history("power", recorded("power", "start", AT - 500), agent='type="fence_sim" class="stonith"')
FENCED = protocol.FenceRecord(
    id="f1",
    target="n2",
    action="off",
    origin="n1",
    client="controller",
    executor="n1",
    device="power",
    state="success",
    reason="",
    cause="the node is gone without a word",
    began_at=AT,
    ended_at=AT + 2,
    boot_id="boot-2-long",
)
RUNNING = node(
    1, POWER, history("ip", recorded("ip", "start", AT - 300)), history("server", recorded("server", "start", AT - 299))
)
TAKEN_OVER = node(
    1, POWER, history("ip", recorded("ip", "start", AT + 3)), history("server", recorded("server", "start", AT + 4))
)


def timelines(*facts: Fact) -> list[TimeLine]:
    """Return the timelines of a cluster whose status has no trace of the incidents, as after a cleanup."""
    snapshot = build_snapshot(reply(RUNNING, node(2), incidents=record_of(*facts)), LocalTime(AT, UTC))
    return [timeline(snapshot, record) for record in incident_records(snapshot)]
