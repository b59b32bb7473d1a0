"""A sample CIB file and a command runner, shared by test_commands.py and other test files."""

from __future__ import annotations

from pathlib import Path

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1">
<configuration><crm_config/><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes>
<resources><primitive id="r1" class="ocf" provider="pacemaker" type="Dummy"/><group id="g">
<primitive id="r2" class="ocf" provider="pacemaker" type="Dummy"/><primitive id="r3" class="ocf" provider="pacemaker" type="Dummy"/></group>
<clone id="cl"><meta_attributes id="clm"><nvpair id="clm-p" name="promotable" value="true"/></meta_attributes>
<primitive id="r4" class="ocf" provider="pacemaker" type="Stateful"/></clone></resources><constraints/></configuration><status>
<node_state id="1" uname="node1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
<lrm_resource id="r1" type="Dummy" class="ocf" provider="pacemaker"><lrm_rsc_op id="r1_last_0" operation_key="r1_start_0"
 operation="start" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" call-id="5" rc-code="0" op-status="0" interval="0"/>
</lrm_resource><lrm_resource id="r4" type="Stateful" class="ocf" provider="pacemaker"><lrm_rsc_op id="r4_last_0"
 operation_key="r4_promote_0" operation="promote" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" call-id="6"
 rc-code="0" op-status="0" interval="0"/></lrm_resource></lrm_resources></lrm></node_state>
<node_state id="2" uname="node2" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"""


class Shell:
    """Runs Pacemaker-compatible commands on one CIB file."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.write_text(CIB)
        self.environ: dict[str, str] = {}

    def run(self, name: str, *args: str, stdin: bytes = b"") -> tuple[int, str, str]:
        call, out, err = capturing_invocation(
            name,
            *args,
            environ={"CIB_file": str(self.path), "TZ": "UTC", **self.environ},
            stdin=stdin,
            cwd=str(self.path.parent),
        )
        call.wall_clock = lambda: 1_800_000_000.0
        return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()

    def ok(self, name: str, *args: str, stdin: bytes = b"") -> str:
        code, out, err = self.run(name, *args, stdin=stdin)
        assert code == 0, (out, err)
        return out

    @property
    def text(self) -> str:
        return self.path.read_text()
