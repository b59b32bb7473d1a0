"""Reads accepted.txt, the list of scenarios in which quorate may be worse than its peer."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

import msgspec

from .outcome import Harm
from .scenario import ScenarioError

ACCEPTED_FILE = Path(__file__).with_name("accepted.txt")
_ACCEPTABLE_HARMS = [harm.value for harm in Harm if harm is not Harm.TWO_OWNERS]


class Acceptance(msgspec.Struct, frozen=True):
    """The harms that are accepted in one scenario. Any other harm still fails it."""

    harms: frozenset[Harm]
    reason: str


def parse_acceptances(text: str, scenario_names: Collection[str]) -> dict[str, Acceptance]:
    """Parse lines of the form `SCENARIO HARM,HARM REASON`. Raises ScenarioError."""
    acceptances: dict[str, Acceptance] = {}
    for number, line in enumerate(text.splitlines(), 1):
        position, fields = f"{ACCEPTED_FILE.name}:{number}", line.split(maxsplit=2)
        if not fields or fields[0].startswith("#"):
            continue
        if len(fields) < 3:
            raise ScenarioError(f"{position}: expected a scenario, its harms and the reason")
        name, harms, reason = fields
        if name not in scenario_names or name in acceptances:
            raise ScenarioError(f"{position}: {name} is no scenario, or is listed twice: remove the line")
        if not set(harms.split(",")) <= set(_ACCEPTABLE_HARMS):
            raise ScenarioError(f"{position}: only these harms can be accepted: {', '.join(_ACCEPTABLE_HARMS)}")
        acceptances[name] = Acceptance(frozenset(map(Harm, harms.split(","))), reason)
    return acceptances
