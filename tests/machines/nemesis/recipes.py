"""The clusters that the nemesis test runs, and what docs/dev/simulation.md promises for each.

The arbiters and quorum settings are those of the simulator's recipes, from which the table of that page is made.
"""

from __future__ import annotations

import re
from pathlib import Path

import msgspec

from tests.campaigns.random_faults.plan import TABLE_RECIPES as SIMULATED
from tests.campaigns.random_faults.plan import DefenceRecipe as Defence
from tests.machines import ROOT

MANUAL = Path(ROOT, "docs", "dev/simulation.md")
# The manual's times for a fence device come from the simulator, where agents take almost no time. Here a fence agent,
# the fence device and the service's start are real processes.
AGENTS_S = 3.0
# The manual's table counts the time in which no node runs the service. The client also waits while an isolated node
# still runs it, which that node does until it has noticed that its arbiter is silent.
UNREACHABLE_S = 5.0
WATCHDOG_FAILOVER_S = 12.0  # without a working fence device: three nodes, or two with a lock service
DISK_FAILOVER_S = 29.0 + AGENTS_S  # the same with a quorum disk and hold = true (docs/dev/simulation.md)


class Recipe(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster and its promises."""

    name: str
    defence: Defence
    # The longest outage when the active node loses its power. None: a person decides.
    power_cut_s: float | None
    # The longest outage when the active node loses all networks. None: that node keeps the service.
    isolation_s: float | None
    # Whether a fence device works, so that failover does not depend on a wait.
    has_switch: bool = False
    # Whether the fence device never answers.
    has_dead_switch: bool = False
    # Whether a harmless address runs beside the service, which stands for a database.
    has_address: bool = False

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(f"n{number}" for number in range(1, self.defence.sizes[0] + 1))

    @property
    def weight(self) -> int:
        """Its share of the faults. A recipe that depends on a wait has more ways to go wrong, and more scenarios."""
        return 1 if self.has_switch else 2

    @property
    def voter(self) -> str:
        """The kind of the arbiter that votes, or "" if there is none."""
        return next(
            (arbiter.kind for arbiter in self.defence.arbiters if arbiter.kind in ("lock", "disk", "witness")), ""
        )

    @property
    def has_third_machine(self) -> bool:
        return any(arbiter.kind in ("lock", "witness", "reference") for arbiter in self.defence.arbiters)

    @property
    def wait_s(self) -> float:
        """How long a fault must last until a failover, if there is one, has happened."""
        return max(self.power_cut_s or 0.0, self.isolation_s or 0.0, 2 * AGENTS_S)


def documented_outcomes() -> dict[str, dict[str, str]]:
    """Return the manual's table: recipe -> situation -> which node serves, and after what time."""
    rows = [
        line.strip("| ").split(" | ")
        for line in MANUAL.read_text().splitlines()
        if re.match(r"\| (Protection \| the active |`[a-z-]+`: )", line)
    ]
    return {row[0].split("`")[1]: dict(zip(rows[0], row, strict=True)) for row in rows if row[0].startswith("`")}


def _fenced(name: str) -> Recipe:
    def limit_s(situation: str, allowance_s: float) -> float | None:
        stated = re.search(r"^failover, (\d+) s", documented_outcomes()[name][situation])
        return int(stated[1]) + allowance_s if stated else None

    return Recipe(
        name=name,
        defence=SIMULATED[name],
        has_switch=SIMULATED[name].stonith,
        power_cut_s=limit_s("the active node loses power", AGENTS_S),
        isolation_s=limit_s("the active node loses all networks", AGENTS_S + UNREACHABLE_S),
    )


def _waiting(defence: Defence, seconds: float = WATCHDOG_FAILOVER_S, *, has_dead_switch: bool = False) -> Recipe:
    defence = msgspec.structs.replace(defence, stonith=defence.has_watchdog)  # A watchdog is a fence device.
    return Recipe(
        name=defence.name, defence=defence, power_cut_s=seconds, isolation_s=seconds, has_dead_switch=has_dead_switch
    )


def _with_fencing_disabled(recipe: Recipe) -> Recipe:
    """Return the recipe with `stonith-enabled=false`, which earlier releases needed beside their watchdogs."""
    defence = msgspec.structs.replace(recipe.defence, stonith=False)
    return msgspec.structs.replace(recipe, name=f"{recipe.name}-disabled", defence=defence)


def _with_address(recipe: Recipe) -> Recipe:
    return msgspec.structs.replace(recipe, name=f"{recipe.name}-address", has_address=True)


# Those with the longest episodes come first, so that the end of a run does not wait for them.
RECIPES = {
    recipe.name: recipe
    for recipe in (
        _waiting(SIMULATED["disk-lapse"], DISK_FAILOVER_S),
        _waiting(SIMULATED["lock-lapse"]),
        _with_address(_waiting(SIMULATED["lock-lapse"])),
        _with_fencing_disabled(_waiting(SIMULATED["lock-lapse"])),
        _waiting(SIMULATED["lock-eager"]),
        _waiting(
            Defence(
                name="lock-bare", description="lock service only", arbiters=SIMULATED["lock"].arbiters, stonith=False
            )
        ),
        _waiting(
            Defence(
                name="three-lapse",
                description="three nodes, watchdog, no fence device",
                has_watchdog=True,
                sizes=(3,),
            )
        ),
        _waiting(
            Defence(
                name="three-dead-switch",
                description="three nodes, watchdog, a silent fence device",
                has_watchdog=True,
                sizes=(3,),
            ),
            has_dead_switch=True,
        ),
        _fenced("lock-delay"),
        _fenced("delay"),
        _fenced("lock-held"),
        _fenced("lock"),
        _fenced("lock-watchdog"),
        _fenced("disk"),
        _fenced("witness"),
        _fenced("lock-reference"),
        _fenced("reference"),
        _fenced("reference-reboot"),
        _fenced("fencing"),
        _with_address(_fenced("fencing")),
        _fenced("manual"),
        _fenced("tie-breaker"),
    )
}
