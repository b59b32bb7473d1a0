"""Tests that no edit of the resources loses a constraint."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute

from .shells import ADDRESS_AGENTS, CIB, Done, Shell, install_agents

BANS = {
    "plain": ["location one a -inf: node2", "location two b -inf: node2"],
    "set": ["location ban { a b } -inf: node2"],
    "two sets": ["location ban { [ a ] [ b ] } -inf: node2"],
    "rule": ["location one a rule -inf: #uname eq node2", "location two b rule -inf: #uname eq node2"],
    "tag": ["tag t a b", "location ban t -inf: node2"],
    "pattern": ["location ban /^[ab]$/ -inf: node2"],
    "negated pattern": ["location ban /!^[c-y]/ -inf: node2"],
    "colocation": ["location pin x inf: node1", "colocation one inf: a x", "colocation two inf: b x"],
    "colocation set": ["location pin x inf: node1", "colocation both inf: ( a b ) x"],
    "anti-colocation": ["location pin x inf: node2", "colocation one -inf: a x", "colocation two -inf: b x"],
}
BLOCKS = {
    "order": ["location no x rule -inf: defined #uname", "order one Mandatory: x a", "order two Mandatory: x b"],
    "order set": ["location no x rule -inf: defined #uname", "order both Mandatory: x ( a b )"],
    "sequence": ["location no x rule -inf: defined #uname", "order both Mandatory: x a b"],
    "ticket": ["rsc_ticket one site: a", "rsc_ticket two site: b"],
    "ticket set": ["rsc_ticket both site: a b"],
}
EDITS = [
    "group h a b",
    "group h a b; delete h",
    "group h b a; rename h i; delete i",
    "group h a b; modgroup h remove a",
    "group h a b; modgroup h remove b",
    "group h a; modgroup h add b; delete h",
    "group h y a b; delete h y",
    "group h a b; clone k h; delete k; delete h",
    "group h a b; clone k h; delete h",
    "clone k a; delete k",
    "rename a c",
]


@pytest.fixture
def bare(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path, re.sub(r"(?s)<group.*</group>|<rsc_[^>]*>", "", CIB))
    assert shell.configure("primitive x Dummy", "primitive y Dummy").code == 0
    return shell


def configure(shell: Shell, *lines: str) -> Done:
    done = shell.configure(*lines)
    assert done.code == 0, done.err
    return done


def starts(shell: Shell) -> dict[str, str]:
    call, out, _ = capturing_invocation(
        "crm_simulate",
        "-x",
        str(shell.path),
        "-R",
        "--quorum=true",
        "-u",
        "node1",
        "-u",
        "node2",
        environ=shell.environ,
    )
    assert execute(call) == 0
    return dict(re.findall(r"\* Start +(\w+) +\( *(\w+) *\)\s*$", out.getvalue(), re.MULTILINE))


def relations(done: Done) -> set[tuple[str | None, str | None]]:
    return {
        (item.get("first", item.get("with-rsc")), item.get("then", item.get("rsc")))
        for item in done.find("constraints")
    }


@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.parametrize("kind", [*BANS, *BLOCKS])
def test_every_edit_keeps_every_kind_of_constraint(bare: Shell, kind: str, edit: str) -> None:
    configure(bare, "location lure /./ 50: node2", *(BANS | BLOCKS)[kind])
    if kind == "sequence" and " b a" in edit:
        assert "contradicts the group" in bare.configure(*edit.split("; ")).err
        return
    configure(bare, *edit.split("; "))
    nodes = [node for name, node in starts(bare).items() if name in "abc"]
    assert nodes == (["node1", "node1"] if kind in BANS else [])


@pytest.mark.parametrize(
    "lines",
    [
        ["order o Mandatory: a b"],
        ["order o Mandatory: a x b"],
        ["colocation c inf: b a"],
        ["colocation c inf: a b"],
        ["order o Mandatory: a x", "order p Mandatory: x b"],
    ],
    ids=str,
)
def test_constraints_between_members_outlast_their_group(bare: Shell, lines: list[str]) -> None:
    before = etree.tostring(configure(bare, *lines).find("constraints"))
    configure(bare, "group h a b")
    assert starts(bare).keys() == {"a", "b", "x", "y"}
    assert etree.tostring(configure(bare, "delete h").find("constraints")) == before


@pytest.mark.parametrize(
    "line",
    [
        "order o Mandatory: b a",
        "order o Optional: b a",
        "order o Mandatory: b x a",
        "colocation o -inf: a b",
        "colocation o -inf: a x b",
    ],
)
def test_a_group_that_contradicts_a_constraint_is_refused(bare: Shell, line: str) -> None:
    before = configure(bare, line).text
    done = bare.run("configure", "group", "h", "a", "b")
    assert (done.code, done.text) == (1, before) and "`delete o`" in done.err


@pytest.mark.parametrize("line", ["colocation c inf: x h", "colocation c inf: ( x y ) h"])
def test_what_ran_with_a_group_runs_with_all_its_former_members(bare: Shell, line: str) -> None:
    configure(bare, "group h a b", line, "delete h", "location l a 10: node1", "location m b 10: node2")
    nodes = starts(bare)
    assert nodes["a"] == nodes["b"] == nodes["x"]


def test_only_a_deleted_group_makes_its_members_providers(bare: Shell) -> None:
    done = configure(bare, "group h a b y", "order o Mandatory: h x", "modgroup h remove y")
    assert relations(done) == {("h", "x")} and "no longer covers y" in done.out
    assert relations(configure(bare, "delete h")) == {("a", "x"), ("b", "x")}


def test_a_member_that_changes_groups_does_not_bring_the_old_rules(bare: Shell) -> None:
    configure(bare, "group h a b", "group i x", "location l h rule -inf: #uname eq node1", "colocation c -inf: h i")
    configure(bare, "location own b 5: node1", "modgroup h remove b")
    done = configure(bare, "modgroup i add b")
    assert {item.get("id") for item in done.find("constraints")} == {"l", "c", "own"}
    assert starts(bare).items() >= {"a": "node2", "b": "node1", "x": "node1"}.items()


def test_the_members_can_clear_the_ban_of_their_former_group(bare: Shell) -> None:
    configure(bare, "group h a b")
    assert bare.run("resource", "ban", "h", "node2").code == 0
    assert {item.get("id") for item in configure(bare, "delete h").find("constraints")} == {
        "cli-ban-a-on-node2",
        "cli-ban-b-on-node2",
    }
    assert bare.run("resource", "clear", "a").code == 0
    assert len(bare.run("resource", "clear", "b").find("constraints")) == 0


def test_a_tag_of_a_deleted_group_passes_to_its_members(bare: Shell) -> None:
    configure(bare, "group h a b", "tag t h", "location l t -inf: node2", "delete h")
    assert starts(bare)["a"] == starts(bare)["b"] == "node1"
    assert len(configure(bare, "delete a b").find("constraints")) == 0


def test_a_shrinking_set_keeps_its_meaning(bare: Shell) -> None:
    done = configure(bare, "tag t a b", "order o Mandatory: t x y", "delete x y")
    assert done.find("constraints/rsc_order/resource_set/resource_ref").get("id") == "t"
    done = configure(bare, "primitive x Dummy", "order p Mandatory: a:stop b x", "delete x")
    assert done.find("constraints/rsc_order[@id='p']").get("then-action") == "start"


def test_a_constraint_that_the_same_edit_restates_is_not_copied(bare: Shell) -> None:
    configure(bare, "group h a b", "location l h -inf: node2")
    done = bare.run("configure", "filter", "sed -e '/^group/d' -e 's/l h /l b /'")
    assert relations(done) == {(None, "b")} and len(done.find("constraints")) == 1


@pytest.mark.parametrize("command", ["filter 'sed s/.b$//' h", "load update file"])
def test_a_member_that_a_new_definition_leaves_out_keeps_its_ban(bare: Shell, command: str) -> None:
    (bare.directory / "file").write_text("group h a\n")
    configure(bare, "group h a b", "location l h -inf: node2")
    assert relations(configure(bare, command)) == {(None, "h"), (None, "b")}


def test_the_notify_member_stays_behind_the_addresses_and_known_to_its_notifier(bare: Shell) -> None:
    install_agents(
        bare.agents, {**ADDRESS_AGENTS, ("quorate", "notify"): (), ("quorate", "notifier"): (("member", True),)}
    )
    done = configure(
        bare,
        "primitive n ocf:quorate:notify",
        "primitive calls ocf:quorate:notifier params member=n",
        "primitive ip ocf:quorate:address params ip=192.0.2.7",
        "group h a n",
        "modgroup h add ip",
        "modgroup h add b",
        "rename n m",
    )
    assert [member.get("id") for member in done.find("resources/group")] == ["a", "ip", "m", "b"]
    assert done.find("resources/primitive[@id='calls']/instance_attributes/nvpair").get("value") == "m"
