"""Tests of what the console and the metrics make of the incident record."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.console.metrics.page import MetricInputs, format_metrics
from quorate.console.reading.incidents import is_incident_of_question
from quorate.console.values import Downtime, TimeLine
from quorate.model.incidents import Fact, FactKind
from tests.console.standin import StandIn
from tests.incident_samples import BAD_CHANGE, FAILED_FENCING, FAILOVER, LOSS, REQUEST, action, of_n2, record_of

from .pages_helpers import page
from .readings_helpers import AT, RUNNING, node, read, reply, timelines


def test_a_failover_is_shown_from_the_loss_to_the_last_start() -> None:
    (line,) = timelines(*FAILOVER)
    incident = line.incident
    assert (incident.id, incident.record_id, incident.began_at, incident.ended_at) == (
        "n2-boot-2-l",
        "abcdef00",
        100,
        104,
    )
    assert [(mark.at, mark.kind) for mark in line.marks] == [
        (100, "lost"),
        (100, "fencing"),
        (102, "fenced"),
        (104, "start"),
    ]
    assert [(bar.node, bar.began_at, bar.ended_at) for bar in line.bars] == [("n2", None, 100), ("n1", 104, None)]
    assert line.downtimes == (Downtime(resource="ip", min_s=4, max_s=4),)


def test_a_failover_is_not_over_while_a_service_is_starting() -> None:
    (line,) = timelines(*FAILOVER[:-1])
    assert line.incident.ended_at is None and line.downtimes == ()


@pytest.mark.parametrize(
    ("facts", "title"),
    [
        (FAILED_FENCING, "n2 was lost, and its fencing failed"),
        ((replace(REQUEST, reason_text="asked for by anna"), FAILED_FENCING[-1]), "The fencing of n2 failed"),
        (
            (replace(REQUEST, reason_text="db could not be stopped there (exit code 1)"), FAILED_FENCING[-1]),
            "The fencing of n2 failed",
        ),
        ((replace(REQUEST, reason_text="asked for by anna"),), "n2 is being fenced"),
        (
            (LOSS, of_n2(105, FactKind.FAILOVER_DECISION, reason_text="no", actor="anna")),
            "n2 was lost, and anna declined the failover of its services",
        ),
        ((LOSS, of_n2(101, FactKind.WAIT_EXPIRED)), "n2 was lost, and is assumed to be off without fencing"),
        (BAD_CHANGE, "ip failed on n2"),
    ],
)
def test_the_title_says_what_happened(facts: tuple[Fact, ...], title: str) -> None:
    assert [line.incident.text.text for line in timelines(*facts)] == [title]


def test_a_reload_is_no_incident_but_a_short_loss_is() -> None:
    back = of_n2(102, FactKind.NODE_REJOINED)
    assert timelines(replace(LOSS, is_alive=True), back) == [] != timelines(LOSS, back)


def test_an_id_stays_with_its_incident() -> None:
    second, first = timelines(LOSS, of_n2(160, FactKind.NODE_REJOINED), of_n2(900, FactKind.NODE_LOST))
    assert first.incident.id == "n2-boot-2-l" != second.incident.id
    assert is_incident_of_question(second.incident.id, "takeover:n2:boot-2-long")
    assert not is_incident_of_question(second.incident.id, "takeover:n2:boot-3-long")


def test_a_lost_node_has_an_incident_for_its_alert_even_without_the_record() -> None:
    status = reply(RUNNING, node(2))
    status = replace(status, nodes=(status.nodes[0], replace(status.nodes[1], lost_at=AT)))
    for incidents in (None, record_of(LOSS)):
        assert [incident.id for incident in read(replace(status, incidents=incidents)).incidents] == ["n2-boot-2-l"]


def test_a_reason_is_masked() -> None:
    (line,) = timelines(action(100, FactKind.ACTION_FAILED, "start", "n1", reason_text="bad password=s3cret"))
    assert "bad password" in str(line) and "s3cret" not in str(line)


@pytest.mark.parametrize("url", ["", "https://n2.example:7480"])
def test_the_page_shows_the_change_and_leads_to_the_log_of_the_failed_node(url: str) -> None:
    class Cluster(StandIn):
        async def incident_timeline(self, who: object, name: str) -> TimeLine:
            return timelines(*BAD_CHANGE)[0]

    status = read(reply(RUNNING, node(2)))
    tree = page(
        Cluster(replace(status, nodes=(status.nodes[0], replace(status.nodes[1], console=url)))), "/incidents/abcdef00"
    )
    text = "".join(tree.itertext())
    assert "root@n1 changed the configuration: ip: nic=eth9" in text
    assert f"{url}/log/abcdef00" in tree.xpath("//a/@href") and ("The failure was on n2" in text) == (not url)


def test_the_metrics_have_open_incidents_and_downtimes() -> None:
    def values(incidents: object) -> dict[str, float]:
        lines = (
            format_metrics(MetricInputs(now=AT, reply=reply(RUNNING, node(2), incidents=incidents)))
            .decode()
            .splitlines()
        )
        prefixes = ("quorate_incidents", "quorate_resource_down", "quorate_resource_last")
        return {line.partition("{")[0]: float(line.split()[-1]) for line in lines if line.startswith(prefixes)}

    assert values(None) == {}
    assert values(record_of(*FAILOVER)) == {"quorate_incidents_open": 0, "quorate_resource_last_downtime_seconds": 4}
    assert values(record_of(*BAD_CHANGE)) == {"quorate_incidents_open": 1, "quorate_resource_down_since_seconds": 100}


def test_a_second_copy_is_an_incident_of_both_nodes() -> None:
    (line,) = timelines(
        action(100, FactKind.MONITOR_RESULT, "monitor", "n1"), action(105, FactKind.ACTION_COMPLETED, "stop", "n1")
    )
    assert line.incident.text.text == "ip was found running on n1 and n2 at once: its data may be damaged"
    assert line.incident.nodes == ("n1", "n2") and [mark.kind for mark in line.marks] == ["failure", "stop"]
