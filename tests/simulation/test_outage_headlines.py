"""Throughout a fault, the health summary reports exactly the outages that the incident record has."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from quorate.diagnosis.doctor import format_point, summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.words import LANGUAGES, can_localize
from tests.campaigns.shell import SimulatedConnection

from .incident_truth import Play, wall

STEP_S = 0.25


class WatchedPlay(Play):
    """A cluster whose summary is checked whenever its status has changed."""

    is_watched = False
    last_status: object = None
    sample_count = 0

    def run(self, seconds: float) -> None:
        end = self.world.now + int(seconds * SECOND)
        while self.world.now < end:
            self.world.run_until(min(end, self.world.now + int(STEP_S * SECOND)))
            if self.is_watched:
                self.check_summary()

    def check_summary(self) -> None:
        name = next(name for name, node in self.cluster.nodes.items() if node.machine.is_on and node.manager)
        reply = SimulatedConnection(self.cluster, name).ask(protocol.StatusQuery(serial=1), protocol.StatusReply)
        if not reply.configuration_synced or (reply.cib, reply.incidents) == self.last_status:
            return
        self.last_status, now = (reply.cib, reply.incidents), wall(self.world.now) // SECOND
        self.sample_count += 1
        points = summarize_health(Cib.parse(reply.cib), now, reply)
        message = format_point(points[0], now)
        interrupted = {
            gap.service or gap.resource
            for incident in reply.incidents
            if incident.is_ongoing and not incident.is_planned
            for gap in incident.open_interruptions
        }
        assert {name for point in points if point.is_service_down for name in point.services} == interrupted, message
        assert not interrupted or (points[0].is_service_down and points[0].since)
        assert points[0].pending_action is None or points[0].pending_action.began_at
        assert all(can_localize(message, language) for language in LANGUAGES)


@pytest.mark.parametrize(
    "fault", [Play.dies, Play.loses_power_and_cannot_start_there, Play.is_emptied, Play.promoted_dies]
)
def test_the_summary_agrees_with_the_record(fault: Callable[[Play], object]) -> None:
    play = WatchedPlay(1, keeps_record=True)
    play.is_watched = True
    fault(play)
    play.rest()
    assert play.sample_count > 2
