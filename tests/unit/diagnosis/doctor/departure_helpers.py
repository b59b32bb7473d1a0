"""Builders for clusters of up to four nodes, shared by test_departure.py and other test files."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from tests import build

from .clusters import service, three

NAMES = ("n1", "n2", "n3", "n4")
FOUR = (
    three()
    .replace("[[links]]", '[[nodes]]\nname = "n4"\nid = 4\n[[links]]', 1)
    .replace('n3 = "10.0.0.3"', 'n3 = "10.0.0.3", n4 = "10.0.0.4"')
    .replace('n3 = "10.0.1.3"', 'n3 = "10.0.1.3", n4 = "10.0.1.4"')
)


def running(*where: tuple[str, str], count: int = 4, constraints: str = "", **options: str) -> Cib:
    """Build a CIB with running services. `where` holds (resource, node) pairs."""
    names = NAMES[:count]
    history = {name: "" for name in names}
    for rsc, node in where:
        history[node] += (
            f'<lrm_resource id="{rsc}" class="ocf" provider="heartbeat" type="IPaddr2"><lrm_rsc_op id="{rsc}_last_0" '
            f'operation_key="{rsc}_start_0" operation="start" transition-magic="0:0;1:1:0:u" transition-key="1:1:0:u" call-id="5" '
            'rc-code="0" op-status="0" interval="0"/></lrm_resource>'
        )
    nodes = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(names, start=1))
    states = "".join(
        f'<node_state id="{number}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">'
        f'<lrm id="{number}"><lrm_resources>{history[name]}</lrm_resources></lrm></node_state>'
        for number, name in enumerate(names, start=1)
    )
    resources = "".join(service(rsc) for rsc, _ in where)
    chosen = build.dashed({"stonith_enabled": "false"} | options)
    return build.cib(
        resources,
        constraints,
        options=chosen,
        nodes=nodes,
        status=states,
        header=build.VALIDATED | {"have-quorum": "1"},
    )


def status(count: int = 4, up: tuple[str, ...] = NAMES, *, granted: int = 0, arbiters: int = 0) -> protocol.StatusReply:
    nodes = tuple(
        protocol.NodeInfo(
            id=number,
            name=name,
            in_view=name in up,
            has_manager=name in up,
            synced=name in up,
            boot_id="b",
            feature_set="3",
            votes=1,
        )
        for number, name in enumerate(NAMES[:count], start=1)
    )
    here = sum(node.has_manager for node in nodes) + granted
    return protocol.StatusReply(serial=1, nodes=nodes, quorate=True, votes=here, expected_votes=count + arbiters)
