"""Plays a cell on a rig, and judges the output of the commands as a user reads it."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from .table import Cell

# The ways in which a cause or a next step points at one node.
ACCUSATIONS = re.compile(
    r"(n\d) (?:stopped answering|rebooted|was cut off|is cut off|stood still|is missing)"
    r"|contact with ((?:n\d(?:, )?)+) was lost"
    r"|(?:failed|exited|ended|kernel log|is fixed|fix the cause) on (n\d)"
)
ADMITS_OWN_END = "a network fault at either end"
ADMITS_NO_SIGHT = "whether clients could reach"


@dataclass
class Account:
    """What one node answers."""

    incidents: list[dict[str, Any]]  # those since the fault, as in `quorate explain --incident list --json`
    report: str  # `quorate explain --incident`, or "" if there is no such incident
    status: str  # `crm status` and `quorate status`
    client_down_s: tuple[float, float]  # what the client had seen just before the questions, and just after them


class Rig(Protocol):
    nodes: Sequence[str]
    active: str
    client_needs: Sequence[str]  # the primitives
    tolerance_s: float

    def inject(self, fault: str, victim: str, repairs: contextlib.ExitStack) -> None: ...
    def watch_fault(self) -> Iterator[None]: ...
    def recover(self) -> None: ...
    def ask(self, node: str) -> Account | None: ...


def play(rig: Rig, cell: Cell) -> list[str]:
    """Return the wrong answers."""
    victim = rig.active if cell.role == "active" else next(node for node in rig.nodes if node != rig.active)
    problems: list[str] = []

    def ask(nodes: Sequence[str], *, is_repaired: bool) -> None:
        for node in nodes:
            if (account := rig.ask(node)) is None:
                assert not is_repaired, f"{node} does not answer after the repair"
                continue
            found = [*_judge_blame(account, cell, victim, node, is_repaired=is_repaired)]
            found += _judge_downtime(account, rig, cell)
            when = "after the repair" if is_repaired else "during the fault"
            problems.extend(f"{node}, {when}: {problem}\n{account.report}" for problem in found)

    with contextlib.ExitStack() as repairs:
        rig.inject(cell.fault.name, victim, repairs)
        for _ in rig.watch_fault():
            ask([node for node in rig.nodes if node != victim or not cell.fault.stops_victim], is_repaired=False)
    rig.recover()
    ask(rig.nodes, is_repaired=True)
    return problems


def _find_accused(text: str) -> set[str]:
    return {node for groups in ACCUSATIONS.findall(text) for node in re.findall(r"n\d", "".join(groups))}


def _judge_blame(account: Account, cell: Cell, victim: str, asked: str, *, is_repaired: bool) -> Iterator[str]:
    """While a fault lasts, a node that cannot know better may name its peer, if it says that it cannot know."""
    knows_own_fault = cell.fault.is_known_to_victim and asked == victim
    causes = [incident["cause_text"] for incident in account.incidents if not incident["planned"]]
    for cause in causes:
        is_excused = ADMITS_OWN_END in cause and not (is_repaired or knows_own_fault)
        if (healthy := _find_accused(cause) - {victim}) and not is_excused:
            yield f"BLAME: {', '.join(sorted(healthy))} is healthy: {cause}"
    steps = "".join(line for line in account.report.splitlines() if line.startswith("Next:"))
    if (is_repaired or knows_own_fault) and (healthy := _find_accused(steps) - {victim}):
        yield f"ADVICE: {', '.join(sorted(healthy))} is healthy: {steps}"
    if is_repaired and cell.fault.is_known_to_victim and not any(victim in _find_accused(cause) for cause in causes):
        yield f"SILENCE: no cause names {victim}"
    if knows_own_fault and not is_repaired and "--confirm" in account.report + account.status:
        yield f"CONFIRM: the node that is cut off offers a confirmation\n{account.status}"


def _judge_downtime(account: Account, rig: Rig, cell: Cell) -> Iterator[str]:
    """A node that is apart from the others may say that it does not know, in place of too short a time."""
    services = [service for incident in account.incidents for service in incident["services"]]
    least, most = (
        max(sum(service[key] for service in services if service["resource"] == name) for name in rig.client_needs)
        for key in ("downtime_min_s", "downtime_max_s")
    )
    before, after = account.client_down_s
    is_excused = ADMITS_NO_SIGHT in account.report and (
        cell.fault.is_unseen_by_cluster or any(incident["open"] for incident in account.incidents)
    )
    if after < least - rig.tolerance_s or (before > most + rig.tolerance_s and not is_excused):
        yield f"DOWNTIME: the client had {before:.1f} s, and the record has {least:.1f} to {most:.1f} s"
