"""The rules about services at run time: each detects its violation, and they catch the scheduler's mutants."""

from unittest import mock

import pytest

from quorate.core import effects as fx
from quorate.model.graph import Graph
from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.world import Violation
from tests.campaigns.daily.campaign import main, run_seed
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_nvset, format_primitive
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.service_rules import ServiceChecker
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import without_shipped_settings


@pytest.fixture
def day():
    """Start `disk` on n1 and n2, `vm` on top of it on n1, and `big` on n3. Each node has room for one guest."""
    size = format_nvset("OWNER", "utilization", {"memory": "1"})
    guests = "".join(
        format_primitive(id, "Guest", meta={"allow-migrate": "true"}).replace(
            "<operations>", size.replace("OWNER", id) + "<operations>"
        )
        for id in ("vm", "big")
    )
    meta = format_nvset("disks", "meta_attributes", {"clone-max": "2"})
    constraints = (
        '<rsc_order id="order" first="disks" then="vm"/>'
        '<rsc_colocation id="together" rsc="vm" with-rsc="disks" score="INFINITY"/>'
        '<rsc_location id="big-ban" rsc="big" node="n2" score="-INFINITY"/>'
    ) + "".join(
        f'<rsc_location id="{id}-{node}" rsc="{id}" node="{node}" score="50"/>'
        for id, node in (("disks", "n1"), ("disks", "n2"), ("vm", "n1"), ("big", "n3"))
    )
    xml = f'<clone id="disks">{meta}{format_primitive("disk", "Service")}</clone>{guests}'
    names, piece = ["n1", "n2", "n3"], ConfigurationPiece(id="vm", xml=xml, constraints=constraints)
    cib = format_cib(names, [piece], {"placement-strategy": "utilization"}, 100).decode()
    for name in names:
        cib = cib.replace(f'uname="{name}"/>', f'uname="{name}">{size.replace("OWNER", name)}</node>')
    day = SimulatedDay(1, run_crm, fixed_cib=cib.encode())
    day._start_cluster()
    plan_nothing(day)
    return day


def plan_nothing(day):
    day.service_checker.on_plan("n1", idle.find_dc(day.cluster).state.cib.root, Graph(synapses=()))


def call_agent(day, resource, operation, node, target=""):
    """Begin an action that no plan has asked for."""
    effect = fx.RunAgent(
        key=f"{resource}-{operation}",
        resource=resource,
        agent_class="ocf",
        provider="simulated",
        agent="Guest",
        operation=operation,
        interval_ms=0,
        timeout_ms=20_000,
        parameters={},
        meta={"migrate_target": target},
    )
    day.cluster.nodes[node].runner.run(effect)


@pytest.mark.parametrize(
    ("calls", "violation"),
    [
        ("vm migrate_to n1 n3", "begun-too-early.*disk is not started"),
        ("big migrate_to n3 n2", "begun-too-early.*bans it"),
        ("big migrate_to n3 n1", "begun-too-early.*no capacity"),
        ("disk stop n1", "stopped-too-early.*vm on n1"),
        ("vm migrate_to n1 n2, disk stop n2", "stopped-too-early.*vm on n2"),
        ("disk start n3", "too-many-instances"),
        ("disk stop n2", "stopped-in-vain"),
        ("vm stop n1", "stopped-in-vain"),
    ],
)
def test_a_harmful_call_is_a_violation(day, calls, violation):
    *harmless_calls, harmful_call = calls.split(",")
    for call in harmless_calls:
        call_agent(day, *call.split())
    with pytest.raises(Violation, match=violation):
        call_agent(day, *harmful_call.split())


def test_a_dead_provider_is_not_stopped_before_its_dependent(day):
    day.cluster.crash_service("n1", "disk")
    with pytest.raises(Violation, match="stopped-too-early"):
        call_agent(day, "disk", "stop", "n1")


def test_a_failure_on_another_node_is_no_cause(day):
    day.cluster.crash_service("n2", "disk")
    plan_nothing(day)
    with pytest.raises(Violation, match="stopped-in-vain"):
        call_agent(day, "vm", "stop", "n1")


def test_a_dead_provider_is_excused_only_until_the_cluster_stops_it(day):
    day.cluster.crash_service("n2", "disk")
    call_agent(day, "vm", "migrate_to", "n1", "n2")
    assert day.outcome.tally.counts["run time, exceptions"] == {"unnoticed-loss": 1}
    day.cluster.nodes["n1"].runner.kill_orphans()
    call_agent(day, "disk", "stop", "n2")
    with pytest.raises(Violation, match="begun-too-early"):
        call_agent(day, "vm", "migrate_to", "n1", "n2")


def test_an_idle_cluster_is_judged_by_its_machines_and_not_by_its_status(day):
    day.service_checker.check_idle()
    del day.cluster.nodes["n1"].machine.services["vm"]
    with pytest.raises(Violation, match="idle-too-early: vm"):
        day.service_checker.check_idle()


def test_a_bad_plan_is_found_even_if_it_is_never_executed(day):
    day.service_checker.check_plans()
    assert day.crm("resource stop vm") == 0
    plan_nothing(day)
    with pytest.raises(Violation, match="bad-plan: vm on n1"):
        day.service_checker.check_plans()


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("single-ordering-pass", "stopped-too-early"),
        ("probe-blocks-standing-promotion", "stopped-in-vain"),
        ("migration-abandoned", ("stopped-too-early", "stopped-in-vain")),
    ],
)
@without_shipped_settings
def test_the_run_time_rules_alone_catch_a_mutant(name, code):
    mutant = BUGS[name]
    with mock.patch.object(ServiceChecker, "check_plans"):
        outcomes = (run_seed(seed, run_crm, mutant.scenarios, mutant=mutant) for seed in range(1, 41))
        caught = next(outcome for outcome in outcomes if outcome.violation.startswith(code))
    assert run_seed(caught.seed, run_crm, mutant.scenarios).violation == ""


def test_a_clone_that_starts_on_the_node_of_its_dependent_is_a_cause():
    xml = format_primitive("store", "Service") + format_primitive("shop", "Service")
    constraints = (
        '<rsc_order id="order" first="store" then="shop"/><rsc_location id="home" rsc="shop" node="n3" score="500"/>'
    )
    piece = ConfigurationPiece(id="shop", xml=xml, constraints=constraints)
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [piece], {}, 100))
    day._start_cluster()
    assert day.crm("-F configure clone stores store") == 0
    day.cluster.world.run_until(day.cluster.world.now + 30 * SECOND)
    assert day.outcome.tally.counts["run time, exceptions"]["provider-arrives"]


def test_the_report_counts_what_was_judged_and_what_was_not(capsys):
    assert main(["--seeds", "1", "--jobs", "1", "--acts", "move"], run_crm, BUGS) == 0
    output = capsys.readouterr().out
    for line in ("plans, judged: ", "plans, not judged: ", "run time, judged: "):
        assert line in output
