"""Tests for a node that counted as off and returns without having been off."""

from __future__ import annotations

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import mark_stopped
from quorate.model.cib import status
from quorate.model.cib.status_marks import is_awaiting_probe

from .bus import Bus, change
from .holdings_helpers import done


@pytest.mark.parametrize("counted_as", [Presence.PRESUMED_OFF, Presence.LOST])
def test_its_services_are_probed(counted_as: Presence) -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1, section="resources", xml=b'<primitive id="web" class="ocf" provider="p" type="d"/>'))
    bus.run()
    for member in bus.members.values():
        done(member.replica.state, "start", node="n3", executor="n3", resource="web", provider="p", agent="d")
    bus.views(["n1", "n2"], ["n3"])
    if counted_as is Presence.PRESUMED_OFF:
        for name in ("n1", "n2"):
            mark_stopped(bus.members[name].replica.state, "n3", counted_as)
    bus.views(bus.names)
    for member in bus.members.values():
        history = status.find_history(member.replica.state.cib, "n3", "web")
        assert history is not None, member.name
        assert is_awaiting_probe(history) is (counted_as is Presence.PRESUMED_OFF), member.name
    assert len({member.replica.state.digest() for member in bus.members.values()}) == 1
