"""What one simulated run does, and what came of it."""

from __future__ import annotations

from collections import Counter

import msgspec

from .recipes import RECIPES, Recipe


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """What one seed does. `kinds`: the fault kinds that it draws from (swarm: a random subset of all)."""

    size: int
    trouble_ns: int
    kinds: tuple[str, ...]
    two_node: bool
    policy: str
    token_ms: int = 1000
    token_min_ms: int = 0  # 0: the token does not adapt
    engine: str = "heartbeat"
    stonith: bool = True
    recipe: str = ""  # of `recipes`; empty: as the rest says
    in_order: bool = False  # `kinds` once each, as they stand, the next while the one before works

    @property
    def defence(self) -> Recipe:
        return RECIPES[self.recipe] if self.recipe else Recipe(name="", text="", two_node=self.two_node)

    @property
    def is_exclusive(self) -> bool:
        """Whether two owners of a service are excluded.

        Without fencing this needs a right that one side at a time has, and that ends by itself.
        """
        lapses = bool(self.recipe) and self.defence.is_exclusive and self.policy in ("stop", "suicide")
        return self.stonith or lapses

    @property
    def needs_majority(self) -> bool:
        """Whether only a majority may fence. Of two nodes one may, and with the policy ignore each side may."""
        defence = self.defence
        fewer = defence.votes or defence.tie_breaker or defence.last_man_standing_ms >= 0
        return not self.two_node and self.policy != "ignore" and not fewer

    @property
    def keeps_writes(self) -> bool:
        """Whether no acknowledged change may be lost.

        With the policy ignore, or two nodes without fencing, both sides of a cut write, and one history loses.
        """
        return self.policy != "ignore" and (self.stonith or not (self.two_node or self.recipe))


class Outcome(msgspec.Struct):
    """What came of one run."""

    seed: int
    plan: Plan
    virtual_s: float
    steps: int
    faults: Counter[str] = msgspec.field(default_factory=Counter)
    fencings: int = 0
    starts: int = 0
    acknowledged: int = 0
    digest: int = 0
    violation: str = ""
    trace: tuple[str, ...] = ()
