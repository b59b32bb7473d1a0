"""A daily-campaign scenario in which a drill (a failover rehearsal) is abandoned by its leader, possibly while
something else fails.

The service must still return to its home node. The scenario writes the same constraint as `quorate drill`
(`model/cib/detour`), but nothing measures the drill or removes the constraint. In every third drill (a hard one) the
home node's power is cut, and it boots at once.
"""

from __future__ import annotations

import random

from quorate.model.cib.detour import detour
from quorate.model.ids import SECOND
from quorate.model.messages import protocol

from .run import Day
from .scenarios import ACTS as OTHERS
from .scenarios import Act, lose_power
from .strangers import _alone

AWAY_S, BACK_S = (20, 60), 90
LATE_S = 45  # Time for the cluster to check the wall clock, and for the move itself.
EARLY_S = 2  # The nodes' wall clocks do not tick over at the same instant.
HARD_S = 60  # The extra time of a hard drill, in which the home node is fenced and boots.
MARK = "drill-simulated"
TROUBLES = ("restart-manager", "restart-engine", "power", "service-dies")


def left_drill(day: Day) -> str:
    """Start a drill whose leader dies at once. Sometimes a node or a process also dies during it."""
    resource = day.luck.choice(_alone(day) or [""]) if day.is_well() else ""
    owners = day.cluster.owners(resource) if resource else ()
    if len(owners) != 1 or owners[0] not in day.cluster.nodes:
        return ""
    (home,) = owners
    target = day.luck.choice([name for name in day.names if name != home])
    is_alone = day.luck.random() < 0.5  # Nothing else fails.
    begun = day.world.now
    is_hard = (
        random.Random(f"{day.seed}/drill/{begun}").random() < 1 / 3
    )  # A separate random stream, so that other days are unchanged.
    turn = day.cluster.nodes[home].wall + day.luck.randint(*AWAY_S) + HARD_S * is_hard
    away_s = turn - day.cluster.nodes[home].wall
    if is_hard and not _marked(day, home):
        return ""
    if not day.write(
        "constraints", detour(resource, home, target, turn=turn, end=turn + BACK_S, mark=MARK * is_hard).decode()
    ):
        return ""
    day.wait(0, 15_000)
    if is_hard:
        if day.is_sticky and day.cluster.owners(resource) != owners:
            day.must(f"the power of {home} was still to be cut for a drill", f"{resource} has left it", "drill-early")
        lose_power(day, home, 0, 3)
    told = "" if is_alone else OTHERS[day.luck.choice(TROUBLES)](day)
    end = begun + (away_s + LATE_S) * SECOND
    if is_alone:
        day.world.run_until(begun + (away_s - EARLY_S) * SECOND)
        if day.is_whole() and target not in day.cluster.owners(resource) and _may_run(day, resource, target):
            day.must(
                f"a drill has moved {resource} to {target}", f"it is on {day.cluster.owners(resource)}", "drill-ignored"
            )
    day.world.run_until(end)
    if is_alone and day.is_well() and list(day.cluster.owners(resource)) != [home]:
        day.must(f"a drill of {resource} was left alone", f"it has not come back to {home}", "drill-left")
    day.world.run_until(max(day.world.now, begun + (away_s + BACK_S) * SECOND))
    day.crm(f"resource clear {resource}")
    return f"{resource} is drilled from {home} to {target}{', hard' * is_hard}, and left alone" + (
        f"; {told}" if told else ""
    )


def _marked(day: Day, home: str) -> bool:
    serial, request = day.cluster.new_request("drill")
    answers: list[protocol.Answer] = []
    day.cluster.ask(
        home,
        protocol.AttributeSet(serial=serial, request=request, name=MARK, value="1", node=home, wait=True),
        answers.append,
    )
    day.world.run_until(day.world.now + SECOND)
    return bool(answers) and not getattr(answers[0], "rc", 1)


def _may_run(day: Day, resource: str, target: str) -> bool:
    """Return whether no constraint could keep the resource off `target`. Apart from constraints, all nodes are equal."""
    manager = day.cluster.nodes[target].manager
    if manager is None:
        return False
    rules = manager.state.cib.configuration.find("constraints")
    return rules is None or not any(
        resource in each.attrib.values() for each in rules if each.get("id") != f"cli-prefer-{resource}"
    )


ACTS: dict[str, Act] = {"left-drill": left_drill}
