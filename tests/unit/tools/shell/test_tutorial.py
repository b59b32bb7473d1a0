"""The tutorial's changes are accepted in their order, and the scheduler starts the database only after its disk.

`make tutorial` runs the whole page on machines with systemd.
"""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.machines.installation.pair import TUTORIAL
from tests.machines.transcript import read_transcript

from .shells import ADDRESS_AGENTS, Shell, install_agents

AGENTS = {
    **ADDRESS_AGENTS,
    ("heartbeat", "Filesystem"): (("device", True), ("directory", True), ("fstype", True)),
    ("heartbeat", "pgsql"): (
        *((name, True) for name in ("pgctl", "pgdata", "config", "socketdir")),
        ("logfile", False),
    ),
}
_STATES = "".join(
    f'<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member"/>' for n in (1, 2)
)
EMPTY_CLUSTER = f"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
<configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources/><constraints/>
</configuration><status>{_STATES}</status></cib>"""
_CHANGE = re.compile(r"^crm (?:--wait )?(configure .*?)(?: <<END\n((?s:.*?))^END)?$", re.MULTILINE)
_START = re.compile(r"Resource action: (\S+) +start on (\S+)")


def simulate_starts(shell: Shell) -> list[tuple[str, str]]:
    """Let the simulated cluster settle, and return each resource that it starts with its node, in their order."""
    call, out, err = capturing_invocation(
        "crm_simulate", "--simulate", "--in-place", "--xml-file", str(shell.path), environ=shell.environ
    )
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return _START.findall(out.getvalue())


def test_the_database_starts_once_and_after_its_disk(tmp_path: Path) -> None:
    shell = Shell(tmp_path, EMPTY_CLUSTER)
    install_agents(shell.agents, AGENTS)
    script = "".join(block.script for block in read_transcript(TUTORIAL.read_text()))
    starts = []
    for command, statements in _CHANGE.findall(script):
        # The fence agent need not be installed here, and --force accepts an unknown one.
        options = ["--force"] if "stonith:" in statements else []
        result = shell.run(*options, *shlex.split(command), stdin=statements)
        assert result.code == 0, result.err
        starts.append(simulate_starts(shell))

    *earlier, last = starts
    assert sorted(earlier[0]) == [("fence-n1", "n2"), ("fence-n2", "n1")]
    assert {resource for change in earlier[1:] for resource, _ in change} == {"vip"}
    assert last == [("data", "n1"), ("postgres", "n1"), ("vip", "n1")]
