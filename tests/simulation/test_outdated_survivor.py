"""Only the node that has missed a change returns, and the arbiter refuses it. The operator is told what helps."""

from __future__ import annotations

import pytest

from quorate.model.settings.changes import remove_node
from quorate.model.words import in_words
from tests.campaigns.shell import run_crm
from tests.messages import has_message

from .outages import CONFIRMED, LOCK, UNFENCED, WATCHDOG, Outage, confirm

STAYS_OFF = "configure property stonith-action=off"
REMOVAL = "`quorate node remove n2 --force`"


def return_alone(command: str = STAYS_OFF, tables: str = LOCK) -> Outage:
    outage = Outage(2, command, tables=tables)
    outage.power_off("n1")
    outage.wait(90)
    assert outage.owners == ["n2"]
    assert run_crm(outage.cluster, "n2", "configure property cluster-delay=61")[0] == 0
    outage.wait(20)
    outage.power_off("n2")
    outage.wait(30)
    outage.nodes["n1"].boot()
    outage.wait(60)
    return outage


@pytest.mark.parametrize(("command", "tables"), [(STAYS_OFF, LOCK), (UNFENCED, WATCHDOG + LOCK)])
def test_the_status_names_the_cause_and_steps_that_work(command: str, tables: str) -> None:
    outage = return_alone(command, tables)
    (wait,) = outage.status().wait_reasons
    assert (wait.code, wait.command) == ("votes", "quorate links")
    assert has_message(wait.text, "manager.waiting-for-newer", name="office")
    assert "`stonith_admin --confirm n2`" in wait.text and REMOVAL in wait.text
    outage.confirm("n2")
    outage.wait(30)
    assert outage.owners == [] and in_words(wait.localized_text) in outage.crm("status")[1]
    assert outage.change(lambda old, name: remove_node(old, name, force=True), "n2") == ""
    outage.wait(30)
    assert outage.owners == ["n1"]


def test_the_confirmation_promises_no_start() -> None:
    outage = return_alone()
    code, out, err = confirm(outage)
    assert (code, out) == (0, "n2 counts as off now\n")
    assert has_message(err, "effects.confirmed-without-vote", name="office") and REMOVAL in err


def test_a_partition_that_has_quorum_without_the_arbiter_gets_no_such_warning() -> None:
    outage = Outage(4, tables=LOCK)
    outage.cluster.arbiters.models["office"].lineage = 10**9
    outage.cluster.fence_device.fail_probability = 1.0
    outage.power_off("n2")
    outage.wait(30)
    assert [arbiter.last_verdict for arbiter in outage.status().arbiters] == ["stale"]
    assert confirm(outage) == (0, CONFIRMED, "")
