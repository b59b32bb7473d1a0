"""Tests that changing the settings while a node is offline never costs the online nodes their quorum, with or without
an arbiter.
"""

from __future__ import annotations

import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.ids import SECOND
from quorate.model.settings import changes
from quorate.model.settings.raw import SettingsChangeError
from tests.simulation.virtual_time import advance_until

from .changes_while_away_helpers import CHANGES, LOCK
from .settings_helpers import Life


@pytest.mark.parametrize(
    ("arbiters", "change"),
    [pytest.param((), name, id=f"alone-{name}") for name in CHANGES if name not in ("arbiter remove", "arbiter change")]
    + [pytest.param((LOCK,), name, id=f"arbiter-{name}") for name in CHANGES],
)
@pytest.mark.parametrize("names", [("n1", "n2"), ("n1", "n2", "n3")], ids=["two", "three"])
def test_a_change_while_a_node_is_away_takes_nobodys_quorum(
    names: tuple[str, ...], arbiters: tuple[Arbiter, ...], change: str
) -> None:
    life = Life(*names, arbiters=arbiters)
    here = life.nodes["n1"]
    life.nodes["n2"].ask_to_stop()
    advance_until(life, lambda: "n2" not in here.manager.situation.online and here.manager.situation.rights.quorate)
    life.wait_until_idle()
    try:
        following = CHANGES[change](life.holds())
    except SettingsChangeError as error:
        assert str(error)
        return  # refused before anything is asked
    for arbiter in following.arbiters:
        if arbiter.name not in life.arbiters.models:
            life.arbiters.add(arbiter)

    def lacks_quorum() -> bool:
        return here.manager.situation.synced and not here.manager.situation.rights.may_keep_services

    answers = life.send_settings_request("n1", following)
    assert not life.wait(lacks_quorum, 40 * SECOND), (answers, life.holds())
    assert life.owners("vip") and life.holds().previous_settings is None
    if answers[0].rc:
        assert answers[0].message and "n2" in [node.name for node in life.holds().nodes]
    back = "n12" if "n12" in [node.name for node in life.holds().nodes] else "n2"
    if back not in [node.name for node in life.holds().nodes]:
        return
    if back == "n12":
        life.add_machine(back, life.holds())  # the same machine, which the simulation knows by its name
    else:
        life.nodes[back].start_software()
    boots = [node.machine.boot_count for node in life.nodes.values()]
    assert not life.wait(lacks_quorum, 200 * SECOND)
    assert back in here.manager.situation.online and life.owners("vip") and set(life.holds().awaited_nodes) <= {"n9"}
    assert boots == [node.machine.boot_count for node in life.nodes.values()], "a healthy node has ended itself"


@pytest.mark.parametrize("token_ms", [3_000, 6_000, 30_000])
def test_a_long_token_takes_nobodys_quorum_between_two_renewals(token_ms: int) -> None:
    """A member that did not ask the arbiter itself counts the grant for one token timeout less."""
    life = Life("n1", "n2", "n3", arbiters=(LOCK,))
    life.nodes["n3"].power_off()
    here = [life.nodes[name].manager for name in ("n1", "n2")]
    advance_until(
        life, lambda: all("n3" not in manager.situation.online and manager.situation.rights.quorate for manager in here)
    )
    life.wait_until_idle()

    def lacks_quorum() -> bool:
        """Quorum is undecided for a moment when the fenced n3 returns. That is no loss."""
        rights = [manager.situation.rights for manager in here if manager.situation.synced]
        return not all(right.quorate or right.is_decision_pending for right in rights)

    answers = life.send_settings_request("n1", changes.set_options(life.holds(), {"token_ms": str(token_ms)}))
    assert not life.wait(lacks_quorum, 60 * SECOND)
    assert answers[0].rc == 0 and life.holds().token_ms == token_ms
    office = life.arbiters.models["office"]
    office.is_down = True  # one request goes unanswered
    life.world.after(2 * SECOND, office.heal)
    assert not life.wait(lacks_quorum, 60 * SECOND)
