"""Status replies of a two-node cluster in several states, for the tests of the metrics.

`vip` and `site` form a group, `pg` is promotable, `ping` runs on every node, and `report` is disabled.
"""

from __future__ import annotations

import msgspec

from quorate.console.metrics.page import MetricInputs
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.tools.monitor.formatting import format_ctime
from tests import build
from tests.build import meta, monitored

NOW = 1_800_000_000
FENCED_AT = NOW - 600
CHANGED_AT = NOW - 600  # the last configuration change

SETTINGS = """
cluster = "shop"
node = "db1"
engine = "heartbeat"

[[nodes]]
name = "db1"
id = 1

[[nodes]]
name = "db2"
id = 2

[[links]]
name = "lan"
kind = "udp"
port = 5410
addresses = { db1 = "192.0.2.1", db2 = "192.0.2.2" }

[[links]]
name = "cable"
kind = "serial"
devices = { db1 = "/dev/ttyS0", db2 = "/dev/ttyS1" }

[watchdog]
device = "/dev/watchdog"

[[arbiters]]
name = "disk"
kind = "disk"

[arbiters.options]
device = "/dev/shared"
"""


def demo_settings() -> Settings:
    return Settings.parse(SETTINGS, "quorate.toml")


def history(name: str, *operations: tuple[str, int]) -> str:
    """Build the history of one resource on one node from (task, exit code) pairs, oldest first."""
    lines = []
    for call, (task, code) in enumerate(operations, 10):
        interval = 10_000 if task == "monitor" else 0
        target = 8 if code == 8 else 0
        lines.append(
            f'<lrm_rsc_op id="{name}_{task}_{interval}" operation_key="{name}_{task}_{interval}" operation="{task}" '
            f'transition-key="1:1:{target}:u" transition-magic="0:{code};1:1:{target}:u" call-id="{call}" rc-code="{code}" op-status="0" '
            f'interval="{interval}" last-rc-change="{NOW - 1000 + call}" exec-time="33" queue-time="0"/>'
        )
    return f'<lrm_resource id="{name}" type="Dummy" class="ocf" provider="pacemaker">{"".join(lines)}</lrm_resource>'


def state(number: int, histories: str = "", attributes: str = "", *, is_up: bool = True) -> str:
    words = ("true", "online", "member") if is_up else ("false", "offline", "down")
    return (
        f'<node_state id="{number}" uname="db{number}" in_ccm="{words[0]}" crmd="{words[1]}" join="{words[2]}" expected="member">'
        f'<lrm id="{number}"><lrm_resources>{histories}</lrm_resources></lrm>'
        f'<transient_attributes id="{number}"><instance_attributes id="s{number}">{attributes}</instance_attributes>'
        "</transient_attributes></node_state>"
    )


def pair(name: str, value: str) -> str:
    return f'<nvpair id="{name}-{value}" name="{name}" value="{value}"/>'


def demo_cib(states: str, *, pg: str = "", options: str = "") -> bytes:
    """Build the cluster's CIB. `pg` is the target role of the promotable clone."""
    target = {"target_role": pg} if pg else {}
    resources = (
        f'<group id="web">{monitored("vip")}{monitored("site")}</group>'
        f'<clone id="pg-clone">{meta("pg-clone", promotable="true", **target)}{monitored("pg")}</clone>'
        f'<clone id="ping-clone">{monitored("ping")}</clone>{monitored("report", meta("report", target_role="Stopped"))}'
    )
    constraints = (
        '<rsc_location id="prefer" rsc="web" node="db1" score="100"/>'
        '<rsc_location id="never" rsc="report" node="db2" score="-INFINITY"/>'
    )
    header = (
        {"crm_feature_set": "3.20.1"}
        | build.VALIDATED
        | build.QUORATE
        | {"epoch": "7", "cib-last-written": format_ctime(CHANGED_AT)}
    )
    nodes = '<node id="1" uname="db1"/><node id="2" uname="db2"/>'
    options = pair("stonith-enabled", "true") + options
    return build.cib_xml(resources, constraints, options=options, nodes=nodes, status=states, header=header).encode()


STARTED = (("start", 0), ("monitor", 0))
PROMOTED = (("start", 0), ("promote", 0), ("monitor", 8))
ON_DB1 = history("vip", *STARTED) + history("site", *STARTED) + history("pg", *PROMOTED) + history("ping", *STARTED)
SITE_FAILED = ON_DB1.replace(history("site", *STARTED), history("site", ("start", 0), ("monitor", 7)))
DATABASE_OFF = ON_DB1.replace(history("pg", *PROMOTED), history("pg", ("stop", 0)))
ON_DB2 = history("pg", *STARTED) + history("ping", *STARTED)


def nodes(*up: str) -> tuple[protocol.NodeInfo, ...]:
    return tuple(
        protocol.NodeInfo(
            id=number,
            name=name,
            in_view=name in up,
            has_manager=name in up,
            synced=name in up,
            boot_id="b",
            feature_set="3.20.1",
            votes=1,
        )
        for number, name in ((1, "db1"), (2, "db2"))
    )


def links(lan: bool, cable: bool) -> tuple[protocol.LinkState, ...]:
    return (
        protocol.LinkState(peer="db2", link="cable", kind="serial", address="/dev/ttyS0", up=cable),
        protocol.LinkState(peer="db2", link="lan", kind="udp", address="192.0.2.2", up=lan),
    )


def arbiter(last: str) -> protocol.ArbiterState:
    return protocol.ArbiterState(name="disk", kind="disk", granted=last == "granted", last_verdict=last)


def fence(state: str) -> protocol.FenceRecord:
    return protocol.FenceRecord(
        id="f1",
        target="db2",
        action="reboot",
        origin="db1",
        client="controller",
        executor="db1",
        device="fence-db2",
        state=state,
        reason="",
        cause="db2 is lost",
        began_at=FENCED_AT,
        ended_at=0 if state == "pending" else FENCED_AT + 5,
    )


HEALTHY = protocol.StatusReply(
    serial=1,
    cluster="shop",
    node="db1",
    node_id=1,
    engine="heartbeat",
    version="0.1.0",
    dc="db1",
    quorate=True,
    votes=3,
    expected_votes=3,
    rights=("keep", "fence", "write", "take-over"),
    view=(4, 1, 0),
    nodes=nodes("db1", "db2"),
    links=links(True, True),
    controller_state="S_IDLE",
    configuration_synced=True,
    arbiters=(arbiter("granted"),),
    cib=demo_cib(
        state(1, ON_DB1, pair("pgsql-status", "PRI") + pair("api-token", "hidden-value"))
        + state(2, ON_DB2, pair("pgsql-status", "HS"))
    ),
)
# db2 is lost and is being fenced. `site` has failed twice on db1.
NODE_LOST = msgspec.structs.replace(
    HEALTHY,
    votes=2,
    view=(5, 1, 0),
    nodes=nodes("db1"),
    links=links(False, False),
    fences=(fence("pending"),),
    rights=("keep", "fence", "write"),
    banners=("db2 IS LOST",),
    controller_state="S_TRANSITION_ENGINE",
    wait_reasons=(protocol.WaitReason(code="fencing", text="db2 IS LOST"),),
    cib=demo_cib(state(1, SITE_FAILED, pair("fail-count-site#monitor_10000", "2")) + state(2, ON_DB2, is_up=False)),
)
# After `crm resource stop pg-clone`: both instances are stopped.
STOPPED = msgspec.structs.replace(
    HEALTHY,
    links=links(True, False),
    cib=demo_cib(
        state(1, DATABASE_OFF) + state(2, history("pg", ("stop", 0)) + history("ping", *STARTED)), pg="Stopped"
    ),
)


DRBD = b"""[{"name": "data", "node-id": 0, "role": "Primary", "suspended": false,
 "devices": [{"volume": 0, "minor": 1, "disk-state": "UpToDate", "client": false, "quorum": true, "size": 409600, "read": 654321,
  "written": 123456, "al-writes": 123, "bm-writes": 321, "upper-pending": 1, "lower-pending": 2}],
 "connections": [{"peer-node-id": 1, "name": "db2", "connection-state": "Connected", "peer-role": "Secondary",
  "peer_devices": [{"volume": 0, "replication-state": "SyncSource", "peer-disk-state": "Inconsistent", "received": 456, "sent": 654,
   "pending": 3, "unacked": 4, "percent-in-sync": 87.5}]}]}]"""


def facts(reply: protocol.StatusReply | None = HEALTHY, **more: object) -> MetricInputs:
    return MetricInputs(**{"now": NOW, "reply": reply, "settings": demo_settings()} | more)  # type: ignore[arg-type]
