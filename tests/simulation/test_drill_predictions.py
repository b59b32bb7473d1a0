"""`quorate drill` names everything that it will interrupt, and times it from the present places."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

from quorate.analysis.drill.plan_text import format_plan, format_plan_json
from quorate.analysis.drill.predicted import with_predictions
from quorate.analysis.drill.services import drill_targets, find_services, move_objections, primary_successor
from quorate.analysis.drill.trial import DrillPlan
from quorate.analysis.prediction import EventSimulation
from quorate.analysis.proof.times import usual_durations
from quorate.cli import drill
from quorate.diagnosis.prediction import LiveState
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind
from quorate.model.settings import Settings
from quorate.simulation.node import WALL_EPOCH

from .lived import DATABASE, FOLLOWS, HOME, STORE, TIMES, running
from .proved import cib, devices, service, settings


def planned(live: Cib, name: str, *, is_hard: bool = False, chosen: Settings | None = None) -> DrillPlan:
    state = LiveState(cib=live, now=WALL_EPOCH, settings=chosen or settings())
    (drilled,) = find_services(live, WALL_EPOCH, (name,))
    (home,) = drilled.active_nodes
    (target,) = drill_targets(drilled, home, state, is_hard=is_hard)
    is_one_way = primary_successor(drilled, home, state) is not None
    plan = DrillPlan(service=drilled, home=home, target=target, is_hard=is_hard, time_limit_s=60, is_one_way=is_one_way)
    return with_predictions(plan, state, EventSimulation(TIMES))


def named(plan: DrillPlan, way: str) -> dict[str, str]:
    return {item["name"]: item["fate"] for item in json.loads(format_plan_json(plan, None, 1))[way]["services"]}


def test_a_drill_after_a_failover_names_dependents_and_neighbours() -> None:
    order = '<rsc_order id="o" first="web" then="app"/><rsc_location id="a" rsc="app" node="db1" score="INFINITY"/>'
    live = running(
        cib(devices(), *map(service, ("web", "app", "mail")), constraints=HOME + order), {"web": "db2", "mail": "db2"}
    )
    plan = planned(live, "web")
    assert 4_000 <= plan.failover_ms <= 4_500 and 4_000 <= plan.failback_ms <= 4_500
    assert named(plan, "there") == named(plan, "back") == {"web": "moves", "app": "restarts"}
    assert any(line.startswith("  There: app restarts on db1 (outage of about ") for line in format_plan(plan))
    plan = planned(live, "web", is_hard=True)
    assert 5_000 <= plan.failover_ms <= 7_000 and 4_000 <= plan.failback_ms <= 4_500
    assert named(plan, "there") == {"web": "moves", "app": "restarts", "mail": "moves"}
    assert named(plan, "back") == {"web": "moves", "app": "restarts"}


def test_a_hard_drill_names_the_services_that_fail_back_when_the_node_has_booted() -> None:
    preference = '<rsc_location id="m" rsc="mail" node="db2" score="INFINITY"/>'
    live = running(cib(devices(), service("web"), service("mail"), constraints=HOME + preference), {"web": "db2"})
    plan = planned(live, "web", is_hard=True)
    assert named(plan, "there") == named(plan, "back") == {"web": "moves", "mail": "moves"}
    assert any(line.startswith("  Back:  mail moves from db1 to db2 (outage of about 2.") for line in format_plan(plan))


def test_a_promotable_clone_is_timed_from_its_present_primary() -> None:
    live = running(cib(devices(), DATABASE), {"db-clone": "db2"})
    for plan in (planned(live, "db"), planned(live, "db", is_hard=True)):
        assert plan.home == "db2" and plan.failover_ms >= 3_000 and 3_000 <= plan.failback_ms <= 3_700


def test_an_address_that_follows_a_primary_is_drilled_one_way() -> None:
    live = running(cib(devices(), service("web"), constraints=FOLLOWS), {}, STORE)
    plan = planned(live, "web", is_hard=True, chosen=STORE)
    assert plan.is_one_way and plan.target == "db2" and plan.back is None and 6_000 <= plan.failover_ms <= 9_000
    assert any(
        "the primary that is elected through the store fails over from db1 to db2 (outage of about" in line
        for line in format_plan(plan)
    )
    no_status: Any = None
    (objection,) = move_objections(plan.service, "db1", no_status, live, WALL_EPOCH, None)
    assert "patronictl switchover" in objection and objection.endswith("run on db2: quorate drill web --hard")


def test_a_drill_without_a_simulation_says_that_there_is_no_prediction() -> None:
    live = running(cib(devices(), service("web"), constraints=HOME), {})
    plan = DrillPlan(
        service=find_services(live, WALL_EPOCH)[0], home="db1", target="db2", is_hard=False, time_limit_s=60
    )
    text = "\n".join(format_plan(with_predictions(plan, LiveState(cib=live, now=WALL_EPOCH), EventSimulation())))
    assert (
        "There is no prediction" in text
        and "web moves from db1 to db2 (outage not timed)" in text
        and "0.0" not in text
    )


def test_the_report_path_is_checked_before_the_cluster_is_touched(tmp_path: Path) -> None:
    no_cluster: Any = None
    outcome = drill._run_drill(
        no_cluster,
        "web",
        is_hard=False,
        target=None,
        limit_s=60,
        probe_command="",
        report_path=str(tmp_path / "missing" / "r.html"),
        confirm=lambda: True,
    )
    assert outcome.exit_code == drill.EXIT_REFUSED and "No such file or directory" in outcome.refusals[0]


def test_measurements_that_disagree_give_a_range() -> None:
    live = running(cib(devices(), service("web"), constraints=HOME), {})
    starts = [
        Fact(
            at=0,
            kind=FactKind.ACTION_COMPLETED,
            node="db2",
            resource="web",
            operation="start",
            duration_ns=seconds * SECOND,
        )
        for seconds in (2, 15)
    ]
    (drilled,) = find_services(live, WALL_EPOCH, ("web",))
    plan = DrillPlan(service=drilled, home="db1", target="db2", is_hard=False, time_limit_s=60)
    state = LiveState(cib=live, now=WALL_EPOCH, settings=settings())
    text = "\n".join(format_plan(with_predictions(plan, state, EventSimulation({**TIMES, **usual_durations(starts)}))))
    assert re.search(r"for 3\.\d s to 16\.\d s on the way there", text) and "from 2 s to 15 s" in text
