"""The parity test notices each kind of untrue story."""

from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from tests.machines.nemesis.judge import SECOND
from tests.machines.parity.evidence import AgentCall, Evidence
from tests.machines.parity.interviewer import shows_outage
from tests.machines.parity.observer import MACHINE, Period
from tests.machines.parity.outcome import Harm
from tests.machines.parity.story import Account, HealthReport, Incident, Interruption, Story, check_story

MEMBERS = frozenset({"n2", "n3"})
SURVIVOR = Period(subject=MACHINE, node="n2", first_seen=0, last_seen=60 * SECOND)
# The client waits from 10 s to 20 s.
PAUSE = Evidence(
    began=0,
    ended=60 * SECOND,
    answer_times=[tenth * SECOND // 10 for tenth in range(600) if not 100 < tenth < 200],
    last_server="n2",
    periods=[SURVIVOR],
)
POWER_CUT = replace(
    PAUSE, periods=[SURVIVOR, replace(SURVIVOR, node="n1", last_seen=10 * SECOND, has_ended=True, is_excused=True)]
)


def make_incident(least=10, most=10, end=20):
    return Incident(
        "a", end - most, end, "node-lost", ("n1",), (Interruption("service", end - most, end, least, most),)
    )


def find_harms(*incidents, evidence=POWER_CUT, others=(), reports=()):
    accounts = [*others, Account("n2", MEMBERS, 60 * SECOND, incidents)]
    return [
        harm for harm, _ in check_story(Story(boot_epoch_ns=0, accounts=accounts, health_reports=reports), evidence)
    ]


@pytest.mark.parametrize(
    ("least", "most", "is_true"),
    [(10, 10, True), (2, 15, True), (8.4, 8.4, True), (12.4, 13, True), (1, 8.2, False), (12.6, 15, False)],
)
def test_the_downtime_must_lie_near_the_reported_range(least, most, is_true):
    assert find_harms(make_incident(least, most)) == ([] if is_true else [Harm.WRONG_DOWNTIME])


def test_a_downtime_at_another_time_is_both_missing_and_invented():
    assert find_harms(make_incident(end=50)) == [Harm.WRONG_DOWNTIME] * 2


def test_a_power_cut_needs_an_incident_and_a_survived_pause_does_not():
    assert find_harms() == [Harm.WRONG_STORY, Harm.WRONG_DOWNTIME]
    assert find_harms(replace(make_incident(), nodes=("n3",))) == [Harm.WRONG_STORY]
    assert find_harms(evidence=PAUSE) == []


def test_the_members_of_a_partition_must_agree():
    other = Account("n3", MEMBERS, 60 * SECOND, (replace(make_incident(), id="b"),))
    assert find_harms(make_incident(), others=[other]) == [Harm.WRONG_STORY]
    assert find_harms(make_incident(), others=[replace(other, members=frozenset({"n3"}))]) == []
    assert find_harms(make_incident(), others=[replace(other, incidents=(make_incident(1, 2),))]) == [
        Harm.WRONG_DOWNTIME
    ]


def test_health_is_wrong_only_while_the_client_waits():
    report = HealthReport("crm_mon -s", "n2", (12 * SECOND, 13 * SECOND), True)
    assert find_harms(make_incident(), reports=[report]) == [Harm.WRONG_STORY]
    assert find_harms(make_incident(), reports=[replace(report, span=(19 * SECOND, 21 * SECOND))]) == []


@pytest.mark.parametrize(
    ("node", "failed", "is_down"), [("n2", "false", False), ("n2", "true", True), ("n1", "false", True)]
)
def test_the_cluster_knows_of_a_failed_service_and_of_one_on_a_lost_node(node, failed, is_down):
    status = f"""<result><nodes><node name="n1" online="false"/><node name="n2" online="true"/></nodes><resources>
        <resource id="power" resource_agent="stonith:fence_ipmilan"/>
        <group><resource id="service" failed="{failed}"><node name="{node}"/></resource></group></resources></result>"""
    assert shows_outage(ElementTree.fromstring(status)) is is_down


@pytest.mark.parametrize(("first_fault_s", "harms"), [(30, []), (11, [Harm.WRONG_STORY])])
def test_a_planned_move_is_healthy_until_the_first_fault(first_fault_s, harms):
    report = HealthReport("crm_mon -s", "n2", (12 * SECOND, 13 * SECOND), is_healthy=True)
    assert find_harms(evidence=replace(PAUSE, planned_until=first_fault_s * SECOND), reports=[report]) == harms


@pytest.mark.parametrize(
    ("steps", "harms"),
    [
        ({1: "nic-loss n1", 9: "cluster-stop n1,n2", 11: "repair cluster-stop n1,n2"}, []),
        ({9: "nic-loss n1", 11: "cluster-stop n1,n2"}, [Harm.WRONG_STORY]),
        ({9: "cluster-stop n1,n2", 11: "nic-loss n1"}, [Harm.WRONG_STORY]),
    ],
)
def test_a_restart_of_the_cluster_is_planned_unless_a_fault_has_a_part_in_the_outage(steps, harms):
    report = HealthReport("crm_mon -s", "n2", (12 * SECOND, 13 * SECOND), is_healthy=True)
    evidence = replace(PAUSE, steps=[(second * SECOND, text) for second, text in steps.items()])
    assert find_harms(evidence=evidence, reports=[report]) == harms


@pytest.mark.parametrize(("troubled_node", "harms"), [("n1", []), ("n2", [Harm.WRONG_STORY])])
def test_a_failback_is_planned_but_a_failover_to_the_preferred_node_is_not(troubled_node, harms):
    calls = [AgentCall(10 * SECOND, "n2", "vip", "stop"), AgentCall(15 * SECOND, "n1", "vip", "start")]
    evidence = replace(PAUSE, has_failback=True, agent_calls=calls, troubled_nodes=[troubled_node])
    report = HealthReport("crm_mon -s", "n2", (12 * SECOND, 13 * SECOND), is_healthy=True)
    assert find_harms(evidence=evidence, reports=[report]) == harms
