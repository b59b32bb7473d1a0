"""The clusters that the nemesis test runs, and what docs/split-brain.md promises for each.

The arbiters and quorum settings are those of the simulator's recipes, from which the table of that page is made.
"""

from __future__ import annotations

import msgspec

from quorate.simulation.random_faults.plan import RECIPES as SIMULATED
from quorate.simulation.random_faults.plan import Recipe as Defence

# The manual's times for a fence device come from the simulator, where agents take almost no time. Here a fence agent, the power switch and
# the service's start are real processes.
AGENTS_S = 3.0
WATCHDOG_FAILOVER_S = 12.0  # without a working fence device: three nodes, or two with a lock service
DISK_FAILOVER_S = 20.0  # the same with a quorum disk and hold = true


class Recipe(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster and its promises."""

    name: str
    defence: Defence
    # The longest outage when the active node loses its power. None: a person decides.
    power_cut_s: float | None
    # The longest outage when the active node loses all networks. None: that node keeps the service.
    isolation_s: float | None
    # Whether the fence device never answers.
    has_dead_switch: bool = False

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(f"n{number}" for number in range(1, self.defence.sizes[0] + 1))

    @property
    def has_switch(self) -> bool:
        """Whether a fence device works, so that failover does not depend on a wait."""
        return self.defence.stonith and not self.has_dead_switch

    @property
    def voter(self) -> str:
        """The kind of the arbiter that votes, or "" if there is none."""
        return next((arbiter.kind for arbiter in self.defence.arbiters if arbiter.kind in ("lock", "disk", "witness")), "")

    @property
    def has_third_machine(self) -> bool:
        return any(arbiter.kind in ("lock", "witness", "reference") for arbiter in self.defence.arbiters)

    @property
    def wait_s(self) -> float:
        """How long a fault must last until a failover, if there is one, has happened."""
        return max(self.power_cut_s or 0.0, self.isolation_s or 0.0, 2 * AGENTS_S)


def _fenced(name: str, power_cut_s: float | None, isolation_s: float | None) -> Recipe:
    return Recipe(
        name=name,
        defence=SIMULATED[name],
        power_cut_s=None if power_cut_s is None else power_cut_s + AGENTS_S,
        isolation_s=None if isolation_s is None else isolation_s + AGENTS_S,
    )


def _waiting(defence: Defence, seconds: float = WATCHDOG_FAILOVER_S) -> Recipe:
    return Recipe(name=defence.name, defence=defence, power_cut_s=seconds, isolation_s=seconds, has_dead_switch=defence.stonith)


# Those with the longest episodes come first, so that the end of a run does not wait for them.
RECIPES = {
    recipe.name: recipe
    for recipe in (
        _waiting(SIMULATED["disk-lapse"], DISK_FAILOVER_S),
        _waiting(SIMULATED["lock-lapse"]),
        _waiting(SIMULATED["lock-eager"]),
        _waiting(Defence(name="lock-bare", text="lock service only", arbiters=SIMULATED["lock"].arbiters, stonith=False)),
        _waiting(Defence(name="three-lapse", text="three nodes, watchdog, no fence device", stonith=False, watchdog=True, sizes=(3,))),
        _waiting(Defence(name="three-dead-switch", text="three nodes, watchdog, a silent fence device", watchdog=True, sizes=(3,))),
        _fenced("lock-delay", 22, 17),
        _fenced("delay", 22, None),
        _fenced("lock-held", 12, 7),
        _fenced("lock", 2, 1),
        _fenced("disk", 2, 1),
        _fenced("witness", 2, 1),
        _fenced("lock-reference", 2, 1),
        _fenced("reference", 2, 1),
        _fenced("reference-reboot", 2, 1),
        _fenced("fencing", 2, None),
        _fenced("manual", None, None),
        _fenced("tie-breaker", 2, 1),
    )
}
