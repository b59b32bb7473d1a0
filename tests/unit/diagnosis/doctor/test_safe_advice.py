"""The doctor's advice does no harm in a cluster with a past."""

from __future__ import annotations

from quorate.diagnosis.doctor import DoctorFacts, Finding, RunningClusterFacts, examine_cluster
from quorate.diagnosis.doctor.services import STICKINESS_COMMAND
from quorate.diagnosis.prediction import LiveState
from quorate.model.settings import Settings
from quorate.model.store.won import WonKeysReport
from quorate.model.words import in_words
from tests.unit.diagnosis.prediction.live_states import LEADER, leader_rule, live, with_primary

from .clusters import SETTINGS
from .states import APP, NOW, POWER, cluster, up

MOVED = '<rsc_location id="cli-prefer-app" rsc="app" node="n2" score="INFINITY"/>'


def home(score: int) -> str:
    return f'<rsc_location id="home" rsc="app" node="n1" score="{score}"/>'


def findings(state: LiveState, code: str) -> list[Finding]:
    assert state.status is not None
    facts = DoctorFacts(
        settings=Settings.parse(SETTINGS, "f"),
        cib=state.cib,
        now=NOW,
        running_cluster=RunningClusterFacts(status=state.status),
    )
    return [finding for finding in examine_cluster(facts).findings if finding.code == code]


def moved_app(score: int) -> LiveState:
    return live(cluster(up("power"), up("app"), size=2, resources=APP + POWER, constraints=MOVED + home(score)))


def test_a_follower_of_the_primary_has_another_node() -> None:
    assert not findings(with_primary(), "no-other-node")
    assert not findings(with_primary(size=3), "no-other-node")


def test_a_rule_on_a_leader_attribute_is_never_blamed() -> None:
    rule = leader_rule(operation="defined")  # for a service that stays away from the primary
    state = cluster(
        up("power"), up("app"), size=2, resources=APP + POWER, constraints=rule, attributes={1: {LEADER: "1"}}
    )
    (finding,) = findings(live(state, leader_keys_by_node=(("n1", WonKeysReport(won_keys=1)),)), "no-other-node")
    assert "Keep that rule" in in_words(finding.remedy)


def test_clearing_a_move_is_recommended_if_the_service_stays() -> None:
    (finding,) = findings(moved_app(50), "move-left")
    assert finding.remedy_lines == ("crm resource clear app",)


def test_stickiness_comes_first_if_it_keeps_the_service_in_place() -> None:
    state = moved_app(50)
    state.cib.configuration.remove(state.cib.configuration.findall("rsc_defaults")[0])
    (finding,) = findings(state, "move-left")
    assert finding.remedy_lines == (STICKINESS_COMMAND, "crm resource clear app")


def test_a_command_that_would_interrupt_a_service_says_so() -> None:
    (finding,) = findings(moved_app(500), "move-left")
    assert not finding.remedy_lines and "`crm resource clear app` would interrupt app" in in_words(finding.remedy)


def test_a_cleanup_that_would_send_a_service_back_says_so() -> None:
    state = cluster(up("power"), up("app"), size=2, resources=APP + POWER, constraints=home(500), fails={"app": [1]})
    (finding,) = findings(live(state), "no-other-node")
    assert finding.remedy_lines == ("quorate explain app",)
    assert "`crm resource cleanup app` would interrupt app" in in_words(finding.remedy)


def home_in_standby(score: int) -> LiveState:
    return live(cluster("", up("app", "power"), size=2, resources=APP + POWER, constraints=home(score), standby=(1,)))


def test_ending_a_standby_is_recommended_if_the_service_stays() -> None:
    (finding,) = findings(home_in_standby(50), "no-other-node")
    assert finding.remedy_lines == ("crm node online n1",)


def test_ending_a_standby_that_would_send_a_service_back_says_so() -> None:
    (finding,) = findings(home_in_standby(500), "no-other-node")
    assert not finding.remedy_lines and "`crm node online n1` would interrupt app" in in_words(finding.remedy)
