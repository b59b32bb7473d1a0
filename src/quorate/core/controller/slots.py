"""Decides whether a node has a free slot for an action. Actions queue on the DC, so no timeout runs while they wait.

A node has two slots for each core. So that slow actions cannot hold up a recovery, resources are grouped into *waves*
by the plan that first had work for them. A wave that has no slot on a full node may take a spare one.

Source: docs/decisions/0950-parallel-actions-follow-the-cores.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

import msgspec

from quorate.core.executor.job_queues import PARALLEL_AGENTS_MAX
from quorate.model.cib.remotes import CONNECTION_AGENT
from quorate.model.entries import ActionRequest
from quorate.model.graph import Action

from .waves import Wave

SLOTS_PER_CORE = 2  # This is Pacemaker's default.
_BUILTIN_AGENTS = (CONNECTION_AGENT, ("ocf", "quorate", "address"))
_AGENTLESS_OPERATIONS = ("cancel", "delete", "lrm_delete")

# These do not depend on cores or options. An agent needs three of the manager's file descriptors, usually 1,024.
_FIXED_LIMITS = {"light": PARALLEL_AGENTS_MAX, "urgent": 2 * PARALLEL_AGENTS_MAX}

# An executor, and a kind of action that is counted separately there.
Pool = tuple[str, Literal["main", "probes", "light", "urgent"]]
Claim = tuple[Pool, str, str]  # The pool, node and resource of an action.


class ActionSlots(msgspec.Struct, kw_only=True):
    """The slots of all nodes during one transition."""

    configured_limit: int = 0  # This is `node-action-limit`. If it is set, there are no spare slots.
    cores: Mapping[str, int] = {}  # A member that does not know its cores is missing here.
    waves: Mapping[str, Wave] = {}  # The keys are resources.
    # The number of actions in flight. Those of one resource on one node run in turn, so they share a slot.
    holders: dict[Pool, dict[Claim, int]] = {}

    def limit(self, executor: str) -> int:
        """Return the number of a node's slots, without the spare ones."""
        limit = max(0, self.configured_limit) or SLOTS_PER_CORE * self.cores.get(executor, 0)
        return min(limit, PARALLEL_AGENTS_MAX) or PARALLEL_AGENTS_MAX

    def claim_of_action(self, action: Action, executor: str, *, is_recurring: bool, is_urgent: bool) -> Claim:
        agent = (action.resource_class, action.resource_provider, action.resource_type)
        pool = self._pool(executor, action.operation, is_light=is_recurring or agent in _BUILTIN_AGENTS)
        return (executor, "urgent") if is_urgent else pool, action.node or "", action.resource or action.key

    def claim_of_request(self, request: ActionRequest) -> Claim:
        is_light = request.interval_ms > 0 or (request.agent_class, request.provider, request.agent) in _BUILTIN_AGENTS
        return self._pool(request.executor, request.operation, is_light=is_light), request.node, request.resource

    def wave_of(self, claim: Claim) -> Wave | None:
        return self.waves.get(claim[2])

    def has_room(self, claim: Claim) -> bool:
        executor, kind = pool = claim[0]
        holders = self.holders.get(pool, {})
        limit = _FIXED_LIMITS.get(kind) or self.limit(executor)
        if len(holders) < limit or claim in holders:
            return True
        wave = self.wave_of(claim)
        return (
            wave is not None
            and self._follows_cores(executor)
            and len(holders) < limit + wave.spare_slots
            and wave not in map(self.wave_of, holders)
        )

    def take(self, claim: Claim) -> None:
        holders = self.holders.setdefault(claim[0], {})
        holders[claim] = holders.get(claim, 0) + 1

    def release(self, claim: Claim) -> None:
        holders = self.holders[claim[0]]
        holders[claim] -= 1
        if not holders[claim]:
            del holders[claim]

    def _follows_cores(self, executor: str) -> bool:
        return self.configured_limit <= 0 and executor in self.cores

    def _pool(self, executor: str, operation: str, *, is_light: bool) -> Pool:
        if is_light or operation in _AGENTLESS_OPERATIONS:
            return executor, "light"
        return executor, "probes" if operation == "monitor" and self._follows_cores(executor) else "main"
