"""Tests how incidents tell of harmless services and virtual IPs."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.analysis.incidents.text import format_incident
from quorate.core.incidents.entries import facts_of_entry, summarize_configuration
from quorate.core.incidents.grouping import group_into_incidents
from quorate.core.scheduler import unpack
from quorate.model import entries
from quorate.model.addresses.reports import TROUBLE_ATTRIBUTE_PREFIX, AddressTrouble, attribute_value
from quorate.model.incidents import FactKind, IncidentCause, select_incident
from tests.unit.diagnosis.doctor.states import NOW, cluster, resource, up

from .told import done, fact, runs


@pytest.mark.parametrize(("meta", "causes"), [({}, [IncidentCause.MULTIPLE_ACTIVE]), ({"overlap": "harmless"}, [])])
def test_a_second_copy_is_an_incident_only_if_it_can_do_harm(meta: dict[str, str], causes: list[IncidentCause]) -> None:
    unpacked = unpack(cluster(up("web"), resources=resource("web", **meta)).cib.root, NOW)
    configured = replace(runs(), configuration=summarize_configuration(unpacked))
    found = fact(0, FactKind.MONITOR_RESULT, node="n2", resource="web", operation="monitor", rc=0)
    incidents = group_into_incidents([configured, found, *done(1, "stop", "n2")])
    assert [incident.cause for incident in incidents] == causes


def test_a_lost_carrier_is_the_cause_of_the_move() -> None:
    value = attribute_value(AddressTrouble(ip="192.0.2.10", nic="eth0", has_carrier=False))
    update = entries.AttributeUpdate(request_id="1", node="n1", name=f"{TROUBLE_ATTRIBUTE_PREFIX}web", value=value)
    reported = facts_of_entry(fact(0, FactKind.ATTRIBUTE).at, update)
    (incident,) = group_into_incidents(
        [runs(("web", "n1")), *reported, *done(1, "stop", "n1"), *done(3, "start", "n2")]
    )
    assert incident.cause is IncidentCause.ATTRIBUTE_CHANGED
    assert "the interface eth0 of n1 has no carrier" in " ".join(" ".join(format_incident(incident, "n1")).split())


def test_the_return_of_a_carrier_does_not_hide_its_loss() -> None:
    trouble = attribute_value(AddressTrouble(ip="192.0.2.10", nic="eth0", has_carrier=False))
    facts = [runs(("web", "n1"))]
    for at_s, value, source, target in ((0, trouble, "n1", "n2"), (100, None, "n2", "n1")):
        update = entries.AttributeUpdate(request_id="1", node="n1", name=f"{TROUBLE_ATTRIBUTE_PREFIX}web", value=value)
        facts += facts_of_entry(fact(at_s, FactKind.ATTRIBUTE).at, update)
        facts += [*done(at_s + 1, "stop", source), *done(at_s + 3, "start", target)]
    loss, repair = group_into_incidents(facts)
    assert select_incident([loss, repair], None) is loss
