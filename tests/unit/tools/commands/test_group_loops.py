"""A change of a group's members is refused exactly if the group could no longer fail over."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from quorate.diagnosis.prediction import LiveState
from quorate.model.cib import Cib
from quorate.model.words import in_words
from quorate.tools.commands.change_check import find_failover_objections
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from tests.unit.tools.shell.shells import CIB, Shell

SWAP = "modgroup h remove a; modgroup h add a"


def simulate(shell: Shell, *events: str) -> set[str]:
    """Apply the events to the file, and return the resources that run afterwards."""
    words = ("-x", str(shell.path), "-O", str(shell.path), "-S", "--quorum=true", *events)
    call, out, _ = capturing_invocation("crm_simulate", *words, environ=shell.environ)
    assert execute(call) == 0
    return set(re.findall(r"(\w+)\s+\(ocf.*Started node2", out.getvalue().rpartition("Revised")[2]))


@pytest.mark.parametrize(
    ("lines", "edit", "names"),
    [
        ("order o Mandatory: a b", SWAP, "o"),
        ("order o Mandatory: a b", "filter 'sed s/a.b/b\\ a/' h", "o"),
        ("order o Optional: a b", SWAP, "o"),
        ("order o Serialize: a b", SWAP, "o"),
        ("order o Mandatory: [ a x ] b", SWAP, "o"),
        ("order o Mandatory: b:stop a:stop symmetrical=false", SWAP, "o"),
        ("order o Mandatory: a x; order p Mandatory: x b", SWAP, "o p"),
        ("tag t a x; order o Mandatory: t b", SWAP, "o"),
        ("order o Mandatory: x h", "modgroup h add x before a", "o"),
        ("order o Mandatory: h x", "modgroup h add x", ""),
        ("order o Mandatory: a b", f"{SWAP}; delete o", ""),
        ("order o Mandatory: a b", "modgroup h add x after a", ""),
        ("order o Mandatory: x h", SWAP, ""),
        ("order o Mandatory: x ( a b )", SWAP, ""),
        ("colocation o inf: b a", SWAP, ""),
    ],
)
def test_a_new_loop_is_refused(tmp_path: Path, lines: str, edit: str, names: str) -> None:
    shell = Shell(tmp_path, re.sub(r"(?s)<group.*</group>|<rsc_[^>]*>", "", CIB))
    assert shell.configure("primitive x Dummy", "group h a b", *lines.split("; ")).code == 0
    simulate(shell, "-u", "node1")
    current = Cib.parse(shell.path.read_bytes())
    assert shell.configure(*edit.split("; "), "location ban h -inf: node1", "location off x -inf: node1").code == 0
    target = Cib.parse(shell.path.read_bytes())
    objections = find_failover_objections(LiveState(cib=current, now=0), target)
    refusals = [set(re.findall(r"\((\w)\)", in_words(item.message))) for item in objections if item.is_refusal]
    assert refusals == ([set(names.split())] if names else [])
    assert (simulate(shell, "-u", "node2") >= {"a", "b", "x"}) == (not names)


def test_an_earlier_loop_blocks_no_change(tmp_path: Path) -> None:
    shell = Shell(tmp_path)
    current = Cib.parse(shell.configure("order o Mandatory: m2 m1").text.encode())
    target = Cib.parse(shell.configure("modgroup g add a").text.encode())
    assert len(target.configuration.findall("resources/group/primitive")) == 3
    assert find_failover_objections(LiveState(cib=current, now=0), target) == []
