"""The example of docs/concepts/resources.md loads in one change and is placed as the page says."""

from __future__ import annotations

import re
import shlex

from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests import REPO_ROOT

from .shells import Shell, install_agents


def simulate(shell: Shell, *options: str) -> str:
    """Apply the next transition to the CIB file, and return the resulting status."""
    path = str(shell.path)
    call, out, err = capturing_invocation("crm_simulate", "-S", "-x", path, "-O", path, *options, environ=shell.environ)
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return out.getvalue().partition("Revised Cluster Status")[2]


def shop_nodes(status: str) -> list[str]:
    return re.findall(r"(?:files|app)\s+\(.*\):\s+Started (\w+)", status)


def test_the_example_starts_on_n1_fails_over_and_does_not_fail_back(shell: Shell) -> None:
    page = (REPO_ROOT / "docs/concepts/resources.md").read_text()
    ((command, text),) = re.findall(r"^```sh\ncrm (.*?) <<END\n(.*?)^END\n```$", page, re.MULTILINE | re.DOTALL)
    install_agents(shell.agents, {("heartbeat", "Dummy"): ()})
    assert shell.configure("property stonith-enabled=false no-quorum-policy=ignore", "commit").code == 0

    loaded = shell.run(*shlex.split(command), stdin=text)

    assert (loaded.code, loaded.err) == (0, "")
    started = simulate(shell, "--node-up", "n1", "--node-up", "n2")
    assert "Started: [ n1 n2 ]" in started
    assert shop_nodes(started) == ["n1", "n1"]
    assert shop_nodes(simulate(shell, "--node-fail", "n1")) == ["n2", "n2"]
    # A node that boots has no resource history, but the simulation of an unfenced failure keeps it.
    cib = etree.parse(shell.path)
    (history,) = cib.findall("status/node_state[@uname='n1']/lrm")
    history.clear()
    cib.write(shell.path)
    returned = simulate(shell, "--node-up", "n1")
    assert "Started: [ n1 n2 ]" in returned
    assert shop_nodes(returned) == ["n2", "n2"]
