"""All that can happen in a day, from every file that has acts."""

from __future__ import annotations

from . import (
    backup_scenarios,
    bundle_scenarios,
    defences,
    drill_scenarios,
    late_scenarios,
    reload_scenarios,
    remote_scenarios,
    scenarios,
    strangers,
    update_scenarios,
)
from .run import Day, Outcome, Playbook

NAMED = update_scenarios.ACTS | bundle_scenarios.ACTS
ACTS = scenarios.ACTS | defences.ACTS | backup_scenarios.ACTS | strangers.STRANGERS | late_scenarios.ACTS | drill_scenarios.ACTS | NAMED


def _put_right(day: Day) -> None:
    reload_scenarios.put_right(day)
    remote_scenarios.put_right(day)
    defences.with_defence(day)
    defences.without_letter(day)
    strangers.lift_ban(day)


HARMLESS = scenarios.HARMLESS | backup_scenarios.HARMLESS | strangers.HARMLESS
BOOK = Playbook(acts=ACTS, harmless=HARMLESS, remote=remote_scenarios.REMOTE, named=NAMED, put_right=_put_right)


def play(day: Day) -> Outcome:
    return day.run(BOOK)
