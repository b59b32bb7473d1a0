"""A service that was found active on two nodes is reported in every tool until somebody cleans it up."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.core.controller.requests import internal_cleanup
from quorate.diagnosis.doctor import RunningClusterFacts, Severity, examine_cluster
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.copies import detect_multiple_active, multiple_active_findings
from quorate.model.words import in_words
from tests.entries import make_result
from tests.messages import has_message
from tests.unit.core.controller.rig import ControllerRig, cib_with
from tests.unit.diagnosis.doctor.clusters import facts
from tests.unit.diagnosis.doctor.states import APP, AT, NOW, PING, POWER, State, cluster, history, ran, up

ENDED = {2: {"#found-twice-app": f"{AT} n1 n2"}}


def after() -> State:
    """Return the cluster after both instances were stopped and one was started."""
    here, there = history("app", ran("app", "start", at=AT + 5)), history("app", ran("app", "stop", at=AT + 3))
    return cluster(up("power") + here, there, resources=APP + POWER, attributes=ENDED)


def probe(resource: str = "app", rc: int = 0, key: str = "1:1:7:u") -> entries.ActionResult:
    return make_result(
        key=key, node="n2", resource=resource, provider="p", agent="a", operation="monitor", rc=rc, call_id=7
    )


@pytest.mark.parametrize(
    ("here", "found", "is_told"),
    [
        (up("app"), probe(), True),
        (history("app", ran("app", "start"), ran("app", "monitor", interval_ms=9000, at=AT + 1)), probe(rc=8), True),
        (history("app", ran("app", "start"), ran("app", "stop", at=AT + 1)), probe(), False),
        (history("app", ran("app", "monitor", 193, status=-1)), probe(), False),
        (up("app"), probe(rc=7), False),
        (up("app"), probe(key="1:1:0:u"), False),
        (up("ping"), probe("ping"), False),
        ("", probe(), False),
    ],
)
def test_a_probe_shows_it_when_the_service_answers_elsewhere(
    here: str, found: entries.ActionResult, is_told: bool
) -> None:
    cib = cluster(here, resources=APP + PING + POWER).cib
    assert (detect_multiple_active(cib, found, ("n1", "n2"), AT) is not None) is is_told
    assert detect_multiple_active(cib, found, ("n2",), AT) is None, "n1 is lost"


def test_the_dc_records_it_until_somebody_cleans_up() -> None:
    rig = ControllerRig(cib_with(resources=APP))
    rig.all_online()
    for node, key in (("n1", "1:1:7:u"), ("n2", "2:1:7:u")):
        rig.foreign(replace(probe(key=key), node=node, executor=node))
    (finding,) = multiple_active_findings(rig.state.cib.root)
    assert (finding.resource, finding.nodes, finding.recording_nodes) == ("app", ("n1", "n2"), ("n1", "n2"))
    for cleared in (
        entries.HistoryCleared(request_id="r1", node=None, resource="other"),
        entries.HistoryCleared(
            request_id="r2", node=None, resource=None, fences=True
        ),  # stonith_admin --history --cleanup
        entries.HistoryCleared(request_id="", node=None, resource="app", failures_only=True),
        internal_cleanup(probe()),
    ):
        rig.foreign(cleared)
        assert multiple_active_findings(rig.state.cib.root) == (finding,)
    rig.foreign(entries.HistoryCleared(request_id="r3", node=None, resource="app"))
    assert multiple_active_findings(rig.state.cib.root) == ()


def test_it_outlives_the_restart_of_one_node() -> None:
    """A restart drops the node's transient attributes.

    A record that an earlier version wrote on only one node counts too.
    """
    one = cluster("", "", resources=APP, attributes=ENDED)
    both = cluster("", "", resources=APP, attributes={1: {"#found-twice-app": f"{AT + 9} n1 n2"}, **ENDED})
    assert [
        (finding.at, finding.recording_nodes)
        for state in (one, both)
        for finding in multiple_active_findings(state.cib.root)
    ] == [
        (AT, ("n2",)),
        (AT + 9, ("n1", "n2")),
    ]


def test_the_doctor_asks_for_a_check_of_the_data() -> None:
    def told(state: State) -> list[tuple[str, Severity]]:
        known = facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply()), now=NOW)
        findings = [finding for finding in examine_cluster(known).findings if finding.code == "service-twice"]
        return [(in_words(finding.problem), finding.severity) for finding in findings]

    assert told(after()) == [("app was found running on n1 and n2 at once: its data may be damaged", Severity.WARNING)]
    ((still, severity),) = told(cluster(up("power", "app"), up("app"), resources=APP + POWER, attributes=ENDED))
    assert has_message(still, "cluster.found-twice", name="app", nodes="n1 and n2") and severity is Severity.UNSAFE, (
        "once is enough"
    )


def test_an_attribute_that_somebody_has_typed_breaks_nothing() -> None:
    for value in ("", "soon n1 n2", "7"):
        cib = Cib.parse(after().cib.serialize().replace(f"{AT} n1 n2".encode(), value.encode()))
        assert len(multiple_active_findings(cib.root)) == (value == "7")
