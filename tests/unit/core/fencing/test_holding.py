"""Tests that the silence of a node that left the cluster with its services running does not count as fencing."""

from __future__ import annotations

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import SELF_FENCING_DEVICE

from .fencer_helpers import requests, want
from .watchdog_fencing_helpers import WATCHDOG, promise_of_n3, rig_with

LETTERS = '<primitive id="letters" class="stonith" type="fence_quorate_disk"/>'


@pytest.mark.parametrize(("resources", "device"), [("", "watchdog"), (LETTERS, "letters")])
def test_a_node_that_has_left_is_not_expected_to_self_fence(resources: str, device: str) -> None:
    """Its watchdog was disarmed, and nothing on it reads poison pills from the quorum disk."""
    asked = {}
    for presence in ("lost", "holding"):
        rig = rig_with(WATCHDOG if not resources else {}, resources=resources)
        rig.presence(n3=presence)
        rig.situation(has_exclusive_fencing=True, **promise_of_n3(rig))
        want(rig)
        asked[presence] = [request.devices for request in requests(rig)]
        assert rig.state.presence("n3") is Presence(presence)
    assert asked["lost"] == [(device, SELF_FENCING_DEVICE)]
    assert not {device, SELF_FENCING_DEVICE} & {name for names in asked["holding"] for name in names}
