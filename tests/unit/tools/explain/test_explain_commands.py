"""The commands that `quorate explain` suggests have the effect that it predicts."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.build import meta, nvpairs, primitive

from .explain_helpers import asked, scenario

WEB = primitive("web")
STANDBY = f'<instance_attributes id="s">{nvpairs("s", {"standby": "on"})}</instance_attributes>'
BAN = '<rsc_location id="cli-ban-web-on-n1" rsc="web" node="n1" score="-INFINITY"/>'
REMOTE = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
PREFERENCE = '<rsc_location id="home" rsc="web" node="n1" score="10"/>'
SCENARIOS = {
    "crm resource move web n2": scenario(WEB),
    "crm resource move web r1": scenario(REMOTE + WEB, PREFERENCE, nodes=1),
    "crm resource clear web": scenario(WEB, BAN, nodes=1),
    "crm resource start web": scenario(primitive("web", meta("web", target_role="Stopped"))),
    "crm resource meta web set is-managed true": scenario(primitive("web", meta("web", is_managed="false"))),
    "crm node standby n1": scenario(WEB),
    "crm node online n1": scenario(WEB, nodes=1, configured={1: STANDBY}),
    "crm configure property maintenance-mode=false": scenario(WEB, options=nvpairs("m", {"maintenance-mode": "true"})),
}


@pytest.mark.parametrize("line", SCENARIOS)
def test_a_suggested_command_puts_the_resource_on_the_predicted_node(line: str, tmp_path: Path) -> None:
    root = SCENARIOS[line]
    root.attrib.update({"admin_epoch": "0", "epoch": "1", "num_updates": "0", "validate-with": "pacemaker-3.9"})
    (trial,) = (trial for trial in asked(root, "web")[1] if (trial.remedy or "").endswith(line))
    file = tmp_path / "cib.xml"
    file.write_bytes(etree.tostring(root))
    call, _, errors = capturing_invocation(*shlex.split(line), environ={"CIB_file": str(file)})
    assert pacemaker_commands.execute(call) == 0, errors.getvalue()
    assert (asked(etree.fromstring(file.read_bytes()), "web")[0].node,) == trial.target_nodes
