"""Typing errors are refused or warned about, with a suggestion of what was meant."""

from __future__ import annotations

import pytest

from quorate.tools.commands import agents
from quorate.tools.shell.agents import AgentRegistry

from .shells import CIB, Shell


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("primitive x Dummy op monitr interval=10s", "x: the agent has no operation 'monitr'; did you mean monitor?"),
        ("primitive x Dummy op monitor intervall=10s", "there is no option intervall; did you mean interval?"),
        ("primitive x ocf:hartbeat:Dummy", "there is no such agent; did you mean ocf:heartbeat:Dummy?"),
        ("primitive x ocf:pacemaker:IPaddr2", "there is no such agent; did you mean ocf:heartbeat:IPaddr2?"),
        ("primitive x Dumy", "there is no such agent; did you mean Dummy?"),
    ],
)
def test_an_unknown_name_is_refused_with_a_suggestion(shell: Shell, line: str, complaint: str) -> None:
    done = shell.configure(line)
    assert (done.code, done.text) == (1, CIB)
    assert complaint in done.err


@pytest.mark.parametrize(
    ("line", "warning"),
    [
        ("primitive x Dummy meta resource-stickyness=10", "'resource-stickyness'; did you mean resource-stickiness?"),
        ("property stonith-enable=false", "'stonith-enable'; did you mean stonith-enabled?"),
        ("rsc_defaults migration-treshold=3", "'migration-treshold'; did you mean migration-threshold?"),
        ("primitive x Dummy op monitor interval=10s timout=30s", "timout of monitor is given to the agent"),
        ("clone c a clone-max=1", "c: clone-max has no effect among the parameters; write: meta clone-max=1"),
        ("clone c a notify=true interleave=true", "write: meta interleave=true"),
        ("rsc_defaults resource-stickiness=1.000", "resource-stickiness='1.000' counts as 1:"),
        ("rsc_defaults resource-stickiness=1,000", "resource-stickiness='1,000' counts as 1:"),
        ("primitive x Dummy op monitor interval=10s timeout=1.5min", "timeout='1.5min' counts as 1min:"),
        ("property cluster-delay=1.5min", "cluster-delay='1.5min' counts as 1min:"),
        (
            "location l a rule 5: date lt 2026-12",
            "2026-12 is 2026-12-01 here, and for Pacemaker a day in the beginning of the year",
        ),
        (
            "primitive x Dummy op status interval=0 timeout=20s",
            "x: the agent does not declare the operation 'status'",
        ),
        ("primitive x Dummy meta migration-threshold=3x", "migration-threshold='3x' counts as 3:"),
    ],
)
def test_a_misleading_value_gives_a_warning(shell: Shell, line: str, warning: str) -> None:
    done = shell.configure(line)
    assert done.code == 0, done.err
    assert warning in done.out


@pytest.mark.parametrize(
    "line",
    [
        "clone c a meta ordered=true",
        "primitive x Dummy op monitor interval=10.0s timeout=30 OCF_CHECK_LEVEL=10 meta priority=5.0",
        "rsc_defaults resource-stickiness=INFINITY",
    ],
)
def test_correct_input_gives_no_warning(shell: Shell, line: str) -> None:
    done = shell.configure(line)
    assert (done.code, done.err) == (0, "")
    assert "WARNING" not in done.out


def test_a_duplicate_address_gives_a_warning(shell: Shell) -> None:
    assert "WARNING" not in shell.configure("primitive v IPaddr2 ip=1.2.3.4 op monitor interval=10s").out
    warning = "w: v has ip=1.2.3.4 too, and loses it when w stops"
    assert warning in shell.configure("primitive w IPaddr2 ip=1.2.3.4 op monitor interval=10s").out
    assert "too, and loses it" not in shell.configure("primitive u IPaddr2 ip=1.2.3.5 op monitor interval=10s").out


@pytest.mark.parametrize(
    ("words", "way"),
    [
        (
            ("configure", "property", "stonith-enable="),
            "crm_attribute --type crm_config --name stonith-enable --delete",
        ),
        (("configure", "rsc_defaults", "priority="), "crm_attribute --type rsc_defaults --name priority --delete"),
        (("resource", "create", "x", "Dummy"), "crm configure primitive NAME AGENT"),
        (("resource", "update", "a", "fake=1"), "crm resource param NAME set PARAMETER VALUE"),
        (("configure", "group", "g", "a"), "modgroup g add MEMBER"),
    ],
)
def test_an_unknown_command_points_to_the_right_one(shell: Shell, words: tuple[str, ...], way: str) -> None:
    shell.run("configure", "group", "g", "a")
    assert way in shell.run(*words).err


def test_the_new_spelling_of_a_clone_has_the_word_that_was_missing(shell: Shell) -> None:
    assert "now write: clone c a meta clone-max=1 promotable=true" in shell.configure("ms c a clone-max=1").err


def test_a_no_break_space_parts_words(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy op monitor interval=10s\u00a0timeout=120s")
    assert done.code == 0 and "no-break space (U+00A0)" in done.err
    assert dict(done.find("resources/primitive[@id='x']/operations/op").attrib)["timeout"] == "120s"
    done = shell.run("configure", "primitive", "vip", "IPaddr2", "ip=10.0.0.5\u00a0nic=eth0")
    assert done.find("resources/primitive[@id='vip']//nvpair[@name='ip']").get("value") == "10.0.0.5"


def test_a_service_that_may_run_nowhere_is_reported_at_the_commit(shell: Shell) -> None:
    assert "may run on no node" not in shell.configure("location off1 b -inf: node1").out
    done = shell.configure("location off2 b rule -inf: #uname eq node2")
    assert done.code == 0 and "WARNING: b may run on no node: off1, off2 forbid them all" in done.out
    assert "may run on no node" not in shell.configure("location home2 a 5: node2").out
    # The attribute will be defined later.
    assert "may run on no node" not in shell.configure("location reach a rule -inf: not_defined pingd").out
    assert "may run on no node" in shell.configure("location none a rule -inf: #uname ne node9").out


@pytest.mark.parametrize(
    ("agent", "told"),
    [
        ("fence_ipmilan", "there is no such agent here; install the package with fence_ipmilan on all nodes"),
        ("fence_ipmlan", "there is no such agent; did you mean fence_ipmilan?"),
        ("fence_our_plgs", "there is no such agent; did you mean fence_our_plugs?"),
        ("fence_zoo", "there is no such agent"),
    ],
)
def test_a_fence_agent_that_is_not_installed_is_not_taken_for_another_one(
    agent: str, told: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agents, "list_agents", lambda *_: ["fence_our_plugs", "fence_serial"])
    assert AgentRegistry({}).explain_missing_metadata(f"stonith:{agent}") == told
