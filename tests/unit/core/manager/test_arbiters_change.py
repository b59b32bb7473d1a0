"""Tests for a node that fails while the cluster is changing its arbiters. During the change, no node has fewer rights
than before or after it.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.settings import changes
from tests.simulation.virtual_time import advance_until

from .changes_while_away_helpers import CHANGES, LOCK
from .settings_helpers import Life

CASES = {
    "another service": CHANGES["arbiter change"],
    "other times": lambda agreed: changes.change_arbiter(agreed, "office", {"interval_ms": "1500"}),
    "a first one": CHANGES["arbiter add"],
    "none any more": CHANGES["arbiter remove"],
}


def test_other_timeouts_or_another_token_do_not_make_it_a_different_arbiter() -> None:
    later = msgspec.structs.replace(
        LOCK, interval_ms=900, lease_ms=5_000, always_holds_grant=True, options={**LOCK.options, "token_file": "/new"}
    )
    assert LOCK.is_equivalent(later)
    assert not LOCK.is_equivalent(msgspec.structs.replace(LOCK, options={**LOCK.options, "name": "another"}))
    assert not LOCK.is_equivalent(msgspec.structs.replace(LOCK, votes=2))
    assert not LOCK.is_equivalent(msgspec.structs.replace(LOCK, kind="witness"))
    ping = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1"})
    assert not ping.is_equivalent(msgspec.structs.replace(ping, options={"addresses": "10.0.0.1 10.0.0.2"}))


@pytest.mark.parametrize("lost", ["n1", "n2"])
@pytest.mark.parametrize("change", CASES)
def test_the_other_node_continues(change: str, lost: str) -> None:
    life = Life("n1", "n2", arbiters=() if change == "a first one" else (LOCK,))
    following = CASES[change](life.holds())
    for arbiter in following.arbiters:
        if arbiter.name not in life.arbiters.models:
            life.arbiters.add(arbiter)
    life.send_settings_request("n1", following)
    (other,) = {"n1", "n2"} - {lost}
    while life.agreed_settings(other).previous_settings is None:
        life.world.step()
    life.nodes[lost].power_off()
    here = life.nodes[other].manager
    advance_until(life, lambda: life.owners("vip") == life.owners("db") == [other])
    assert here.situation.rights.quorate
    advance_until(life, lambda: life.agreed_settings(other).previous_settings is None)


def test_a_node_fails_while_a_quorum_disk_moves() -> None:
    """The new disk is asked before the change is complete, so the other node continues."""
    disk = Arbiter(name="disk", kind="disk", options={"device": "/dev/old"})
    life = Life("n1", "n2", arbiters=(disk,))
    life.send_settings_request("n1", changes.change_arbiter(life.holds(), "disk", {"device": "/dev/new"}))
    while life.agreed_settings("n1").previous_settings is None:
        life.world.step()
    life.nodes["n2"].power_off()
    here = life.nodes["n1"].manager
    advance_until(life, lambda: life.owners("vip") == life.owners("db") == ["n1"])
    assert here.situation.rights.quorate
    advance_until(life, lambda: life.agreed_settings("n1").previous_settings is None)
