"""Compares the outcomes of a cell stage by stage, and attributes each difference to a policy."""

from __future__ import annotations

import traceback
from collections.abc import Callable, Sequence
from typing import NamedTuple

from tests.property.drawn.plans import PacemakerCrashError
from tests.property.grid.cluster import FAULTS, RESTLESS, Fact, Scheduler
from tests.property.grid.listed import POLICIES, WEAKNESSES
from tests.property.grid.listed.terms import ROLES, Difference
from tests.property.grid.play import STAGES, Outcome, play
from tests.property.grid.schedulers import PACEMAKER, QUORATE
from tests.property.grid.table import Cell

SHARED = "all"  # It takes the place of a peer's name for a weakness.
PEER_CRASH = "pacemaker: scheduler-crash"
PARTED = "later stages not compared"  # A listed difference has left the clusters in different states.


class Verdict(NamedTuple):
    policies: set[str]  # Each has the name of the peer in front.
    faults: list[str]


def judge_cell(cell: Cell, peers: Sequence[Scheduler], player: Callable[[Cell, Scheduler], Outcome] = play) -> Verdict:
    """Without peers, only the plan checker, cycles and endless plans count. An exception fails only this cell."""
    verdict, outcomes = Verdict(set(), []), {}
    for scheduler in (QUORATE, *peers):
        try:
            outcomes[scheduler.name] = player(cell, scheduler)
        except PacemakerCrashError:
            verdict.policies.add(PEER_CRASH)
        except Exception:
            return Verdict(set(), [f"{scheduler.name} could not play: {traceback.format_exc()}"])
    for stage, facts in zip(STAGES, outcomes[QUORATE.name], strict=True):
        for objection in (str(fact) for fact in sorted(facts) if fact.kind in FAULTS):
            if name := next((weakness.name for weakness in WEAKNESSES if weakness.explains(cell, objection)), None):
                verdict.policies.add(f"{SHARED}: {name}")
            else:
                verdict.faults.append(f"{stage}: {objection}")
    for peer in [name for name in outcomes if name != QUORATE.name]:
        _compare(cell, peer, outcomes, verdict)
    return verdict


def _compare(cell: Cell, peer: str, outcomes: dict[str, Outcome], verdict: Verdict) -> None:
    for number, stage in enumerate(STAGES):
        facts = {name: outcome[number] for name, outcome in outcomes.items()}
        difference = Difference(cell, stage, facts[QUORATE.name], facts[peer], facts.get(PACEMAKER.name))
        unlisted = []
        for fact in difference.facts:
            if name := next((policy.name for policy in POLICIES[peer] if policy.explains(difference, fact)), None):
                verdict.policies.add(f"{peer}: {name}")
            else:
                unlisted.append(f"{'+' if difference.is_extra(fact) else '-'}{fact}")
        if unlisted:
            verdict.faults.append(f"{stage}, compared with {peer}: {', '.join(unlisted)}")
            return
        is_restless = Fact(RESTLESS) in difference.ours  # Where it has stopped is then a matter of chance.
        if stage != STAGES[-1] and (is_restless or any(fact.kind in ROLES for fact in difference.facts)):
            verdict.policies.add(f"{peer}: {PARTED}")
            return
