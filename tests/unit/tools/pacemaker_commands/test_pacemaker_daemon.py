"""Tests of what pcs and crmsh request from Pacemaker's daemons by running them under their names."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from quorate.model.options import CLUSTER_OPTIONS, FENCING_OPTIONS
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import PACEMAKER_DAEMONS, capturing_invocation

SHELL_FUNCTIONS = Path("/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs")
PACEMAKERS_VERSION_TEXT = "Pacemaker 2.1.5\nWritten by Andrew Beekhof and the Pacemaker project contributors"
TYPES = {"boolean", "string", "integer", "percentage", "time", "select"}  # from the schema that pcs validates against


def parameters(daemon: str) -> dict[str, etree._Element]:
    call, out, err = capturing_invocation(f"/usr/lib/pacemaker/{daemon}", "metadata")
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    agent = etree.fromstring(out.getvalue())
    assert agent.get("name") == daemon and agent.findtext("version") == "1.1"
    return {str(parameter.get("name")): parameter for parameter in agent.iterfind("parameters/parameter")}


@pytest.mark.parametrize("daemon", PACEMAKER_DAEMONS)
def test_the_form_is_one_that_pcs_accepts(daemon: str) -> None:
    by_name = parameters(daemon)
    assert by_name
    for parameter in by_name.values():
        assert parameter.keys() == ["name"]
        content = parameter.find("content")
        assert content is not None and content.get("type") in TYPES
        assert (content.get("type") == "select") == bool(content.findall("option"))


def test_each_option_is_listed_by_one_daemon() -> None:
    listed = [name for daemon in PACEMAKER_DAEMONS if daemon != "pacemaker-fenced" for name in parameters(daemon)]
    assert len(listed) == len(set(listed))
    assert {option.name for option in CLUSTER_OPTIONS} <= set(listed)
    assert {option.name for option in FENCING_OPTIONS} == set(parameters("pacemaker-fenced"))
    assert "enable-acl" in parameters("pacemaker-based") and "dc-deadtime" in parameters("pacemaker-controld")


def test_the_version_is_where_crmsh_looks_for_it() -> None:
    call, out, _ = capturing_invocation("pacemaker-controld", "version")
    assert pacemaker_commands.execute(call) == 0
    assert out.getvalue().split()[2][0].isdigit()


def test_starting_a_daemon_by_hand_points_to_the_service() -> None:
    call, out, err = capturing_invocation("pacemaker-controld")
    assert pacemaker_commands.execute(call) == 64
    assert "systemctl start quorate" in err.getvalue() and not out.getvalue()


def test_pacemakerd_names_pacemaker_in_both_lines_of_its_version() -> None:
    """Agents take the second word of each line with "Pacemaker ". One such line would change their node name."""
    call, out, _ = capturing_invocation("/usr/sbin/pacemakerd", "-$")
    assert pacemaker_commands.execute(call) == 0
    assert [line.split()[1] for line in out.getvalue().splitlines() if "Pacemaker " in line] == ["2.1.5", "by"]


@pytest.mark.skipif(not SHELL_FUNCTIONS.exists(), reason="resource-agents is not installed")
@pytest.mark.parametrize("reads_only_first_line", [False, True])
def test_agents_find_the_same_node_name_as_under_pacemaker(tmp_path: Path, reads_only_first_line: bool) -> None:
    """resource-agents 4.12 takes the version from each line that has "Pacemaker ", and newer ones from the first."""
    call, out, _ = capturing_invocation("/usr/sbin/pacemakerd", "-$")
    assert pacemaker_commands.execute(call) == 0
    version_filter = "/^Pacemaker /" if reads_only_first_line else "/Pacemaker /"
    functions = re.sub(
        r"\(pacemakerd -\$ \|.*", f"(pacemakerd -$ | awk '{version_filter}{{ print $2 }}')", SHELL_FUNCTIONS.read_text()
    )
    (tmp_path / "functions").write_text(functions)

    def node_name(version_text: str) -> str:
        for program, text in (("pacemakerd", version_text), ("crm_node", "name-in-cluster")):
            (tmp_path / program).write_text(f"#!/bin/sh\ncat <<END\n{text.strip()}\nEND\n")
            (tmp_path / program).chmod(0o755)
        environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "OCF_ROOT": "/usr/lib/ocf"}
        script = f". {tmp_path}/functions; ocf_local_nodename"
        return subprocess.run(
            ["sh", "-c", script], env=environment, capture_output=True, text=True, check=True
        ).stdout.strip()

    expected_name = "name-in-cluster" if reads_only_first_line else os.uname().nodename
    assert node_name(out.getvalue()) == node_name(PACEMAKERS_VERSION_TEXT) == expected_name


def test_pacemakerd_starts_nothing() -> None:
    call, _, _ = capturing_invocation("/usr/sbin/pacemakerd")
    assert pacemaker_commands.execute(call) == 64


def test_a_cib_file_of_crm_resource_is_opened_by_the_caller() -> None:
    assert pacemaker_commands.needs_caller_process("crm_resource", ["-x", "/dev/stdin", "--list"], False)
