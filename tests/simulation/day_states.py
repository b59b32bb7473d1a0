"""Helpers that read the state of a simulated day's cluster."""

from __future__ import annotations

from quorate.diagnosis.prediction import LiveState
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import SimulatedConnection
from tests.unit.diagnosis.doctor.clusters import SETTINGS, three

PROMOTABLE = "db"
Places = dict[str, set[str]]


def live_state(day: SimulatedDay, node: str) -> LiveState:
    connection = SimulatedConnection(day.cluster, node)
    status = connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)
    settings = Settings.parse("token_ms = 1000" + (SETTINGS if len(day.node_names) == 2 else three()), "quorate.toml")
    now = day.cluster.nodes[node].wall_time
    return LiveState(cib=Cib.parse(status.cib or b""), now=now, status=status, settings=settings)


def serving_places(day: SimulatedDay) -> Places:
    """Return where each service really runs, or is promoted."""
    places: Places = {}
    for name, node in day.cluster.nodes.items():
        for resource, service in node.machine.services.items() if node.machine.is_on else ():
            if resource != "power" and (resource != PROMOTABLE or service.is_promoted):
                places.setdefault(resource, set()).add(name)
    return places


def settle(day: SimulatedDay) -> None:
    day.wait(3_000, 3_000)
    assert day.wait_idle(300 * SECOND)
