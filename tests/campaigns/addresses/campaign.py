"""The command `python -m tests.campaigns --addresses`."""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial

import msgspec

from quorate.model.settings.options import TOKEN_MS_DEFAULT, TOKEN_MS_VIRTUAL_IP
from tests.campaigns.runner import ScenarioMutant, bug_applied, parse_options, print_totals, run_campaign
from tests.campaigns.shipped import choose_token_ms

from .mutants import BUGS
from .plan import draw_plan
from .run import AddressOutcome, AddressRun
from .scenarios import SCENARIOS


def run_seed(seed: int, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None) -> AddressOutcome:
    plan = draw_plan(random.Random(f"{seed}/plan"))
    shipped_ms = TOKEN_MS_DEFAULT if plan.database else TOKEN_MS_VIRTUAL_IP
    plan = msgspec.structs.replace(plan, token_ms=choose_token_ms(seed, shipped_ms=shipped_ms))
    with bug_applied(mutant):
        return AddressRun(seed, plan, scenario_names).run()


def main(arguments: Sequence[str]) -> int:
    description = "A harmless virtual IP, often beside a database, with faults of the nodes and of the clients' LAN."
    options, kinds = parse_options(arguments, "--addresses", description, SCENARIOS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, partial(print_totals, "--addresses"))
