"""The incident record and `quorate status` agree with the scheduler on which services should run."""

from __future__ import annotations

from datetime import UTC, datetime
from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.core import events as ev
from quorate.model.dates.zones import LocalTime, fixed_zone
from quorate.model.incidents import Incident
from quorate.model.messages import protocol
from quorate.tools.invocation import Invocation
from quorate.tools.monitor.overview import assess_health
from tests.campaigns.shell import SimulatedConnection, run_crm

from .incident_truth import Play


def configure(play: Play, *commands: str) -> None:
    for command in commands:
        code, output = run_crm(play.cluster, "n1", command)
        assert code == 0, output
    play.run(4)


def query_status(play: Play) -> protocol.StatusReply:
    return SimulatedConnection(play.cluster, "n1").ask(protocol.StatusQuery(serial=1), protocol.StatusReply)


def list_open_incidents(play: Play) -> list[Incident]:
    return [incident for incident in query_status(play).incidents if incident.is_ongoing]


@pytest.mark.parametrize("setting", ["promoted-max 0", "promotable false"])
def test_a_promoted_role_that_is_configured_away_is_not_down(setting: str) -> None:
    play = Play(1, keeps_record=True)
    configure(play, f"resource meta databases set {setting}")
    assert not list_open_incidents(play)


def test_an_independent_member_is_wanted_after_a_stopped_one() -> None:
    play = Play(1, keeps_record=True)
    configure(play, *(f"resource meta site set {name} false" for name in ("ordered", "collocated")))
    configure(play, "resource stop address")
    play.cluster.crash_service(play.served_by("server"), "server")
    play.run(12)
    assert [gap.resource for gap in query_status(play).incidents[-1].interruptions] == ["server"]


def test_date_rules_are_read_in_the_local_zone() -> None:
    play, zone = Play(1, keeps_record=True), fixed_zone(8 * 3600)
    node = play.cluster.nodes["n1"]
    configure(play, "resource stop mail")
    status, configuration = query_status(play), node.manager.incidents._reader.configuration
    start = datetime.fromtimestamp(node.wall_time + 3600, UTC).strftime("%Y-%m-%dT%H:%M:%S")
    configure(play, "resource meta mail delete target-role")
    configure(play, f"configure rsc_defaults $id=night rule date gt {start} target-role=Stopped")
    assert configuration.is_wanted("server", False)
    new_configuration = query_status(play).cib.partition(b"</configuration>")[0]
    status = replace(status, cib=new_configuration + status.cib[status.cib.index(b"</configuration>") :])
    for now, is_down in ((LocalTime(node.wall_time), True), (LocalTime(node.wall_time, zone), False)):
        with mock.patch.object(Invocation, "now", return_value=now):
            assert assess_health(status).is_service_down == is_down
    node.manager.handle(ev.WallClock(wall_time=node.wall_time, zone=zone), node.now)
    assert not configuration.is_wanted("server", False)


def test_a_failed_first_promotion_is_an_outage_and_an_ignored_start_is_none() -> None:
    play = Play(1, keeps_record=True)
    for node in play.cluster.nodes:
        play.cluster.agents.failing_actions.update([(node, "job", "start"), (node, "base", "promote")])
    configure(play, "configure primitive job ocf:simulated:Service op start on-fail=ignore", "resource stop databases")
    assert not list_open_incidents(play)
    configure(play, "resource start databases")
    play.run(5)
    (gap,) = list_open_incidents(play)[0].open_interruptions
    assert (gap.resource, gap.is_promoted) == ("base", True)
