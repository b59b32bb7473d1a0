"""A simulation scenario (`python -m tests.campaigns --daily`) in which a drill (a failover rehearsal) is abandoned by the node
that leads it, possibly while something else fails.

A drill moves a service from its original ("home") node to a target node and back, by a constraint with date rules. The
service must return home even if the drill is abandoned. The scenario writes the same constraint as `quorate drill`
(`model/cib/drill_constraint`), but nothing measures the drill or removes the constraint. In about one drill in three (a "hard"
one) the home node's power is cut, and it boots at once.

A `SimulatedDay` is one simulated run with its cluster and helpers.
"""

from __future__ import annotations

import random

from quorate.model.cib.drill_constraint import build_drill_constraint
from quorate.model.ids import SECOND
from quorate.model.messages import protocol

from .external_writer_scenarios import _movable_resources
from .run import SimulatedDay
from .scenarios import BASIC_SCENARIOS, DailyScenario, lose_power

# The range of the time on the target node, and the duration of the return phase.
TIME_ON_TARGET_RANGE_S, RETURN_PHASE_S = (20, 60), 90
LATE_MARGIN_S = 45  # Time for the cluster to check the wall clock, and for the move itself.
EARLY_MARGIN_S = 2  # The nodes' wall clocks do not tick over at the same instant.
HARD_DRILL_EXTRA_S = 60  # The extra time of a hard drill, in which the home node is fenced and boots.
# A transient attribute of the home node. It vanishes with the power cut, which triggers a hard drill's move.
MARKER_ATTRIBUTE = "drill-simulated"
DISTURBING_SCENARIO_NAMES = ("restart-manager", "restart-engine", "power", "service-dies")


def abandon_drill(day: SimulatedDay) -> str:
    """Start a drill whose leader dies at once. Sometimes a node or a process also dies during it."""
    resource = day.rng.choice(_movable_resources(day) or [""]) if day.wait_healthy() else ""
    owners = day.cluster.owners(resource) if resource else ()
    if len(owners) != 1 or owners[0] not in day.cluster.nodes:
        return ""
    (home,) = owners
    target = day.rng.choice([name for name in day.node_names if name != home])
    is_undisturbed = day.rng.random() < 0.5  # Nothing else fails.
    started_at = day.world.now
    is_hard = (
        random.Random(f"{day.seed}/drill/{started_at}").random() < 1 / 3
    )  # A separate random stream, so that this draw does not shift the seed's other random choices.
    return_at = (
        day.cluster.nodes[home].wall_time + day.rng.randint(*TIME_ON_TARGET_RANGE_S) + HARD_DRILL_EXTRA_S * is_hard
    )
    time_on_target_s = return_at - day.cluster.nodes[home].wall_time
    if is_hard and not _set_marker(day, home):
        return ""
    if not day.write_section(
        "constraints",
        build_drill_constraint(
            resource,
            home,
            target,
            return_at=return_at,
            end_at=return_at + RETURN_PHASE_S,
            marker_attribute=MARKER_ATTRIBUTE * is_hard,
        ).decode(),
    ):
        return ""
    day.wait(0, 15_000)
    if is_hard:
        if day.has_stickiness and day.cluster.owners(resource) != owners:
            day.fail(f"the power of {home} was still to be cut for a drill", f"{resource} has left it", "drill-early")
        lose_power(day, home, 0, 3)
    description = "" if is_undisturbed else BASIC_SCENARIOS[day.rng.choice(DISTURBING_SCENARIO_NAMES)](day)
    return_deadline = started_at + (time_on_target_s + LATE_MARGIN_S) * SECOND
    if is_undisturbed:
        day.world.run_until(started_at + (time_on_target_s - EARLY_MARGIN_S) * SECOND)
        if day.is_healthy() and target not in day.cluster.owners(resource) and _may_run(day, resource, target):
            day.fail(
                f"a drill has moved {resource} to {target}", f"it is on {day.cluster.owners(resource)}", "drill-ignored"
            )
    day.world.run_until(return_deadline)
    if is_undisturbed and day.wait_healthy() and list(day.cluster.owners(resource)) != [home]:
        day.fail(f"a drill of {resource} was left alone", f"it has not come back to {home}", "drill-left")
    day.world.run_until(max(day.world.now, started_at + (time_on_target_s + RETURN_PHASE_S) * SECOND))
    day.crm(f"resource clear {resource}")
    return f"{resource} is drilled from {home} to {target}{', hard' * is_hard}, and left alone" + (
        f"; {description}" if description else ""
    )


def _set_marker(day: SimulatedDay, home: str) -> bool:
    serial, request = day.cluster.new_request("drill")
    answers: list[protocol.Answer] = []
    day.cluster.ask(
        home,
        protocol.AttributeSet(serial=serial, request=request, name=MARKER_ATTRIBUTE, value="1", node=home, wait=True),
        answers.append,
    )
    day.world.run_until(day.world.now + SECOND)
    return bool(answers) and not getattr(answers[0], "rc", 1)


def _may_run(day: SimulatedDay, resource: str, target: str) -> bool:
    """Return whether no constraint could keep the resource off `target`. Apart from constraints, all nodes are equal."""
    manager = day.cluster.nodes[target].manager
    if manager is None:
        return False
    constraints = manager.state.cib.configuration.find("constraints")
    return constraints is None or not any(
        resource in rule.attrib.values() for rule in constraints if rule.get("id") != f"cli-prefer-{resource}"
    )


SCENARIOS: dict[str, DailyScenario] = {"left-drill": abandon_drill}
