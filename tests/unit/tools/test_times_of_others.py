"""A bad timestamp from a ticket or a remote node's result cannot keep others from reading the status."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

STATUS = """<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources>
<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="web_last_failure_0" operation_key="web_start_0"
 operation="start" transition-key="1:1:0:x" transition-magic="0:1;1:1:0:x" call-id="{0}" rc-code="1" op-status="0" interval="0"
 last-rc-change="{0}" exec-time="{0}" queue-time="{0}" on_node="n1"/></lrm_resource></lrm_resources></lrm>
<transient_attributes id="1"><instance_attributes id="t"><nvpair id="f" name="fail-count-web#start_0" value="{0}"/>
<nvpair id="l" name="last-failure-web#start_0" value="{0}"/></instance_attributes></transient_attributes></node_state>
<tickets><ticket_state id="T" granted="true" last-granted="{0}"/></tickets></status></cib>"""
COMMANDS = (
    "crm_mon -1 -A -c -f -o -t",
    "crm_mon -1 --include=all --output-as=xml",
    "crm_mon -1 --include=all --output-as=html",
    "crm_resource --list-operations",
    "crm_resource --list-all-operations",
    "crm_resource --list-operations --output-as=xml",
    "crm_resource --why",
    "crm_ticket -L",
    "crm_ticket -l",
    "crm_ticket -L --output-as=xml",
    "crm_failcount -G -r web -N n1",
    "crm status full",
    "crm resource status web",
)


@pytest.mark.parametrize("number", ["9" * 19, "9" * 5_000, "-" + "9" * 19], ids=range(3))
@pytest.mark.parametrize("command", COMMANDS)
def test_a_time_beyond_the_calendar_is_shown_as_its_end(tmp_path: Path, command: str, number: str) -> None:
    file = tmp_path / "cib.xml"
    file.write_text(STATUS.format(number))
    call, out, err = capturing_invocation(*command.split(), environ={"CIB_file": str(file), "USER": "root"})
    code = pacemaker_commands.execute(call)
    assert (code, err.getvalue()) == (0, "") and out.getvalue()
