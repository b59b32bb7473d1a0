"""A minority removes the nodes that an administrator has confirmed off."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.quorum.conditions import has_stopped_writing
from quorate.core.replication import confirmations
from quorate.model.settings.changes import add_node, remove_arbiter, remove_node

from .outages import LOCK, UNFENCED, WATCHDOG, Outage
from .regressions import assert_catches


@pytest.mark.parametrize(
    ("size", "survivors", "tables"),
    [
        (3, 1, ""),
        (3, 1, WATCHDOG),
        (4, 2, ""),
        (5, 2, WATCHDOG),
        (5, 1, "[quorum]\nlast_man_standing = true\nwait_for_all = true\n"),
    ],
)
def test_the_survivors_go_on_also_after_a_reboot(size: int, survivors: int, tables: str) -> None:
    outage = Outage(size, tables=tables)
    names = list(outage.nodes)
    outage.power_off(*names[survivors:])
    outage.wait(30)
    outage.confirm(*names[survivors:])
    assert outage.owners == []
    for name in names[survivors:]:
        assert outage.change(remove_node, name) == ""
    outage.wait(20)
    assert len(outage.owners) == 1
    outage.power_off(*names[:survivors])
    for name in names[:survivors]:
        outage.nodes[name].boot()
    outage.wait(20)
    assert (len(outage.owners), outage.fenced, outage.has_run_twice) == (1, [], False)


def test_it_takes_every_confirmation_and_force_and_allows_nothing_else() -> None:
    outage = Outage(3)
    outage.power_off("n2", "n3")
    outage.confirm("n2")
    assert outage.change(remove_node, "n2") == "refusals.removal-unconfirmed"
    outage.confirm("n3")
    assert outage.change(remove_node, "n2", force=False) == "refusals.removal-needs-force"
    assert outage.change(lambda old, name: add_node(old, name, ["127.0.0.9"], 1), "n9") == "refusals.settings-no-quorum"


def test_nodes_that_have_only_left_may_be_back_behind_a_cut() -> None:
    def scenario() -> None:
        outage = Outage(3, UNFENCED)
        for name in ("n2", "n3"):
            outage.nodes[name].ask_to_stop()
            outage.wait(10)
        outage.cut("n1")
        for name in ("n2", "n3"):
            outage.reboot(name)
        for name in ("n2", "n3"):
            outage.change(remove_node, name)
        outage.wait(60)
        assert len(outage.owners) == 1, "two owners"

    mutant = mock.patch.object(
        confirmations, "_is_confirmed_off", lambda state, node, _: has_stopped_writing(state.presence(node))
    )
    assert_catches(mutant, scenario, "two owners")


def test_an_arbiter_that_is_gone_too_is_removed_only_with_the_node() -> None:
    outage = Outage(2, UNFENCED, tables=WATCHDOG + LOCK)
    outage.cluster.arbiters.models["office"].cut_off_nodes = {"n1", "n2"}
    outage.power_off("n2")
    outage.wait(60)
    outage.confirm("n2")
    assert outage.change(remove_arbiter, "office") == "refusals.settings-no-quorum"
    assert outage.change(lambda old, name: remove_node(old, name, force=True), "n2") == ""
    outage.wait(20)
    assert outage.owners == ["n1"]


@pytest.mark.soak
def test_removed_nodes_act_again_only_with_their_old_majority() -> None:
    """This limit is inherent behind a cut: to them, the survivor is a node that is lost."""
    outage = Outage(3, UNFENCED, tables=WATCHDOG)
    outage.power_off("n2", "n3")
    outage.confirm("n2", "n3")
    assert [outage.change(remove_node, name) for name in ("n2", "n3")] == ["", ""]
    outage.cut("n1")
    outage.reboot("n2")
    assert outage.owners == ["n1"]
    outage.reboot("n3")
    outage.wait(60)
    assert len(outage.owners) == 2


@pytest.mark.parametrize("step_s", [0, -7200])
def test_an_old_confirmation_must_be_repeated(step_s: int) -> None:
    outage = Outage(3)
    outage.power_off("n2", "n3")
    outage.confirm("n2", "n3")
    outage.cluster.nodes["n1"].clock_ahead_s = step_s
    outage.wait(confirmations.CONFIRMATION_AGE_S_MAX + 5)
    assert outage.change(remove_node, "n2") == "refusals.removal-unconfirmed"
    outage.confirm("n2", "n3")
    assert outage.change(remove_node, "n2") == ""
