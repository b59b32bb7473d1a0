"""CIB builders and a crm_mon runner, shared by test_monitor.py and other test files."""

from __future__ import annotations

from pathlib import Path

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.build import QUORATE, VALIDATED, cib_xml, nvpairs


def history(
    rsc: str, task: str = "start", rc: int = 0, interval: int = 0, call: int = 5, target: int = 0, extra: str = ""
) -> str:
    return (
        f'<lrm_rsc_op id="{rsc}_{task}_{interval}" operation_key="{rsc}_{task}_{interval}" operation="{task}" '
        f'transition-key="1:1:{target}:u" transition-magic="0:{rc};1:1:{target}:u" call-id="{call}" rc-code="{rc}" '
        f'op-status="0" interval="{interval}" last-rc-change="1799999000" exec-time="33" queue-time="0" {extra}/>'
    )


def lrm(node: str, *resources: tuple[str, str]) -> str:
    """Build a node's `lrm` element from (resource name, history entries) pairs."""
    entries = "".join(
        f'<lrm_resource id="{n}" type="Dummy" class="ocf" provider="pacemaker">{ops}</lrm_resource>'
        for n, ops in resources
    )
    return f'<lrm id="{node}"><lrm_resources>{entries}</lrm_resources></lrm>'


def two_nodes(resources: str, *, states: str = "", constraints: str = "", options: str = "", nodes: str = "") -> bytes:
    """Build a CIB with fencing disabled. The nodes are node1 and node2, unless `nodes` gives others."""
    nodes = nodes or '<node id="1" uname="node1"/><node id="2" uname="node2"/>'
    options = nvpairs("f", {"stonith-enabled": "false"}) + options
    header = {"crm_feature_set": "3.20.1"} | VALIDATED | QUORATE
    return cib_xml(resources, constraints, options=options, nodes=nodes, status=states, header=header).encode()


def state(number: int, content: str = "", *, online: bool = True) -> str:
    up = (
        'in_ccm="true" crmd="online" join="member" expected="member"'
        if online
        else 'in_ccm="false" crmd="offline" join="down" expected="down"'
    )
    return f'<node_state id="{number}" uname="node{number}" {up}>{content}</node_state>'


def run(directory: Path, *args: str) -> str:
    call, out, err = capturing_invocation("crm_mon", *args, environ={"QUORATE_RUN": str(directory), "TZ": "UTC"})
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return out.getvalue()
