"""Each kind of advice works: the commands that are printed for an outage bring the service back."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from quorate.analysis.incidents.advice import format_advice
from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, encode_signs
from quorate.diagnosis.doctor.findings import AdviceKind
from quorate.model.cib import Cib
from quorate.model.cib.document import detach
from quorate.model.ids import SECOND
from quorate.model.incidents import FactKind, select_incident
from quorate.tools.explain.overview import format_next_steps
from quorate.tools.monitor.headlines import top_lines

from .advice_helpers import STORE, Site


def find_commands(text: str) -> list[str]:
    """Return the crm commands in a text. Those in parentheses only explain or undo, and two words only name a command."""
    quotes = re.findall(r"(?<!\()`(crm [^`]*)`", text)
    commands = (command.removeprefix("crm ") for quote in quotes for command in quote.split("; "))
    return list(dict.fromkeys(command for command in commands if len(command.split()) > 2))


def fail_everywhere(site: Site) -> None:
    site.break_starts()
    site.agents.failing_actions.clear()


def fail_a_dependency(site: Site) -> None:
    site.run(STORE, "configure colocation together inf: web store")
    site.break_starts("store")
    site.agents.failing_actions.clear()


def fail_on_the_standby(site: Site) -> None:
    site.break_starts(nodes=("n2",))
    site.agents.failing_actions.clear()


def fail_a_stop(site: Site) -> None:
    site.run("configure set web.stop.on-fail block")
    site.agents.failing_actions.add(("n2", "web", "stop"))
    site.crash()
    site.agents.failing_actions.clear()


def fail_the_device(site: Site) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(site.cluster, "fence", lambda _, __, on_exit: site.cluster.world.after(1000, lambda: on_exit(1)))
        device = Cib.parse(site.status().cib).root.find(".//primitive[@class='stonith']").get("id")
        site.run(f"resource stop {device}", f"resource start {device}")
        site.wait(5)


def start_slowly(site: Site) -> None:
    site.slow_down("start")
    site.crash()
    site.wait(10)


def stop_slowly(site: Site) -> None:
    site.slow_down("stop")
    site.run("resource ban web n2", "resource clear web")
    site.wait(60)
    assert site.fenced == ["n2"]


def crash_again_and_again(site: Site) -> None:
    def crash() -> None:
        site.cluster.crash_service("n2", "web")
        site.cluster.world.after(4 * SECOND, crash)

    began_at = site.now
    crash()
    site.wait(45)
    seen_running = set()
    while len(seen_running) < 2 or site.owners:
        assert site.now < began_at + 200
        site.wait(1)
        point = site.read_points()[0]
        assert point.is_service_down and point.since <= began_at + 11
        assert site.read_check().startswith("CLUSTER WARN")
        seen_running.add(bool(site.owners))


def stop_a_dependency(site: Site) -> None:
    site.run(STORE, "configure order first Mandatory: store web", "resource stop store")


def crash_while_unmanaged(site: Site) -> None:
    site.run("resource unmanage web")
    site.crash()


def crash_in_maintenance(site: Site) -> None:
    site.run("resource maintenance web on")
    site.crash()
    assert "it is unknown whether web still runs" in site.read_status()
    assert site.read_check().startswith("CLUSTER OK") and "1 not monitored" in site.read_check()


def fail_after(command: str) -> Callable[[Site], None]:
    def fail(site: Site) -> None:
        site.run(command)
        site.break_starts(nodes=("n2",))

    return fail


def leave_the_node(site: Site) -> None:
    site.run(f"node standby {site.owners[0]}")
    site.wait(10)


def lose_the_node(site: Site) -> None:
    assert site.read_points()[0].code == "failover-unknown"  # The cluster's own retry would come later.
    site.power_off("n2")
    site.wait(30)


class Case(NamedTuple):
    kind: AdviceKind
    fault: Callable[[Site], None]
    readers: tuple[Callable[[Site], str], ...] = (Site.read_status, Site.read_doctor, Site.read_incident)
    next_fault: Callable[[Site], None] | None = None  # If the service still runs, the advice must prepare it for this.


CASES = {
    "failed starts": Case(AdviceKind.CLEAN_UP, fail_everywhere),
    "a failed dependency": Case(AdviceKind.CLEAN_UP, fail_a_dependency),
    "a failed standby": Case(AdviceKind.REPAIR_STANDBY, fail_on_the_standby, next_fault=leave_the_node),
    "a failed stop": Case(AdviceKind.UNBLOCK, fail_a_stop),
    "a failed device": Case(
        AdviceKind.REPAIR_DEVICE, fail_the_device, (Site.read_status, Site.read_incident), lose_the_node
    ),
    "a slow start": Case(AdviceKind.RAISE_AND_RETRY, start_slowly),
    "a slow stop": Case(AdviceKind.RAISE_TIMEOUT, stop_slowly, (Site.read_incident,), leave_the_node),
    "a crash loop": Case(AdviceKind.MOVE_AWAY, crash_again_and_again),
    "bans": Case(AdviceKind.CLEAR_BAN, lambda site: site.run("resource ban web n1", "resource ban web n2")),
    "a forgotten ban": Case(AdviceKind.CLEAR_BAN, fail_after("resource ban web n1")),
    "a stopped dependency": Case(AdviceKind.ENABLE, stop_a_dependency),
    "all stopped": Case(
        AdviceKind.RESET_OPTION,
        lambda site: site.run("configure property stop-all-resources=true"),
        (Site.read_status, Site.read_doctor),
    ),
    "standbys": Case(AdviceKind.RESUME_NODES, lambda site: site.run("node standby n1", "node standby n2")),
    "a forgotten standby": Case(AdviceKind.RESUME_NODES, fail_after("node standby n1")),
    "unmanaged": Case(AdviceKind.MANAGE, crash_while_unmanaged),
    "maintenance": Case(AdviceKind.MANAGE, crash_in_maintenance, (Site.read_status, Site.read_doctor)),
}


def test_each_kind_of_advice_has_a_case() -> None:
    assert {case.kind for case in CASES.values()} == set(AdviceKind)


@pytest.mark.parametrize("name", CASES)
def test_the_printed_commands_bring_the_service_back(name: str) -> None:
    case, site = CASES[name], Site()
    case.fault(site)
    assert bool(site.owners) == bool(case.next_fault)
    if Site.read_status in case.readers:
        assert case.kind in {point.advice.kind for point in site.read_points() if point.advice}
    texts = [read(site) for read in case.readers]
    commands = find_commands(texts[0])
    assert commands and all({*find_commands(text)} == {*commands} for text in texts), texts
    status = site.status()
    if Site.read_incident in case.readers and not site.owners:
        (explained,) = format_next_steps(Cib.parse(status.cib).root, site.now, status, "web")
        assert find_commands(explained)[0] == commands[0]
    site.run(*commands)
    assert Site.read_incident not in case.readers or "raise its timeout" not in site.read_incident()
    if case.next_fault is not None:
        owners, site.fenced = site.owners, []
        case.next_fault(site)
        assert site.owners != owners and (case.next_fault is lose_the_node or not site.fenced)
    site.wait(14)
    assert len(site.owners) == 1 and not site.has_run_twice
    assert not any(point.is_service_down for point in site.read_points())


def test_a_crash_loop_goes_on_with_the_first_crash_on_the_next_node() -> None:
    site = Site()
    crash_again_and_again(site)
    since = site.read_points()[0].since
    site.run("resource ban web n2")
    site.cluster.crash_service("n1", "web")
    site.wait(10)
    point = site.read_points()[0]
    assert site.owners == ["n1"] and point.is_service_down and point.since == since


def test_a_hidden_parameter_does_not_promise_a_recovery() -> None:
    site = Site()
    site.run("resource param web set setting secret")
    fail_everywhere(site)
    status = site.status()
    cib = Cib.parse(status.cib)
    detach(cib.root.find(".//nvpair[@name='setting']"))
    incident = select_incident(status.incidents, None)
    state, _ = format_advice(incident, replace(status, cib=cib.serialize()), site.now * SECOND, site.now)
    assert "stays down" in state
    assert find_commands(top_lines(cib.root, site.now, status)[0]) == ["resource cleanup web"]


def test_a_failed_device_is_shown_even_if_no_service_runs() -> None:
    site = Site()
    site.run("resource stop web")
    fail_the_device(site)
    assert "does not work" in site.read_status() and "password" in site.read_status()


def test_the_status_warns_before_startup_fencing() -> None:
    site = Site(3)
    site.run("configure property dc-deadtime=20s")
    site.power_off("n1", "n2", "n3")
    for name in ("n1", "n2"):
        site.nodes[name].boot()
    site.wait(8)
    assert "Nothing prevents" not in site.read_status()
    assert "n3 has not joined since the cluster started, and WILL BE FENCED" in site.read_status()
    site.wait(30)
    assert "WILL BE FENCED" not in site.read_status() and site.owners


@pytest.mark.parametrize(("kind", "step"), [("heard", "between n2 and n3"), ("answers", "firewalls of both nodes")])
def test_a_fenced_node_that_is_up_is_not_to_be_powered_on(kind: str, step: str) -> None:
    site = Site(3)
    site.cut("n2")
    site.wait(30)
    assert "If n2 is off, power it on" in site.read_status()
    signs = encode_signs([SignOfLife(kind=kind, node="n2", link="net0")])
    site.nodes["n1"].set_attribute("signs", SIGNS_OF_LIFE_ATTRIBUTE, signs)
    site.wait(1)
    for text in (site.read_status(), site.read_incident()):
        assert step in text and "power it on" not in text and "start n2" not in text


def test_the_advice_for_a_broken_path_is_given_once() -> None:
    site = Site(3)
    site.cut("n2")
    site.wait(30)
    signs = encode_signs([SignOfLife(kind="heard", node="n2", link="net0")])
    site.nodes["n1"].set_attribute("signs", SIGNS_OF_LIFE_ATTRIBUTE, signs)
    site.wait(1)
    status = site.status()
    incident = select_incident(status.incidents, None)
    facts = (
        replace(fact, actor="n1", nodes=("n3",)) if fact.kind is FactKind.NODE_LOST else fact for fact in incident.facts
    )
    _, step = format_advice(replace(incident, facts=tuple(facts)), status, site.now * SECOND, site.now)
    assert step.count("between n2 and n3") == 1


def test_the_advice_for_a_disabled_device_completes_the_failover() -> None:
    site = Site()
    site.run("resource stop power")
    site.power_off("n2")
    site.wait(30)
    assert not site.owners and find_commands(site.read_status()) == find_commands(site.read_incident())
    site.run(*find_commands(site.read_status()))
    site.wait(60)
    assert site.owners == ["n1"]
