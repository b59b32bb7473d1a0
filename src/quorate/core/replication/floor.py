"""Decides what this node does in a view with a member that is older than the floor (`model/rule_versions`).

Such a member applies entries by rules that this release lacks, so the two never share a state. It does not know that,
and has already received this node's hello. It plans the view with this node in it, and then either waits for a snapshot
or counts this node as joining. It picks a DC only if a majority of the nodes reports that it is synced.

Source: docs/decisions/0995-upgrades-have-a-floor.md.
"""

from __future__ import annotations

import enum
import zlib
from collections.abc import Mapping

from quorate.model.cib import Cib, CibError, status
from quorate.model.cib.holdings import forget_first_probes, possibly_active_resources
from quorate.model.entries import Hello
from quorate.model.rule_versions import OLDEST_RELEASE, OLDEST_RULES
from quorate.model.sentences import Sentence, say

from .establish import has_blank_status, is_majority, make_plan, source_rank


class Refusal(enum.Enum):
    """How this node keeps apart from the outdated members."""

    EXCLUDE = "exclude"  # The view goes on without them. They have only just started, and cannot get a DC.
    # This node runs nothing. It logs a clean shutdown, so that they do not fence it, and leaves the group.
    WITHDRAW = "withdraw"
    # This node stays unsynced until the view ends. It is not lost to them, and starts, stops and fences nothing.
    WAIT = "wait"
    # Waiting would keep a minority from noticing that it has no quorum. This node leaves as one without quorum.
    GIVE_UP = "give-up"


def outdated_members(hellos: Mapping[str, Hello]) -> dict[str, Hello]:
    """Return the hellos of the members that are older than the floor."""
    return {name: hello for name, hello in sorted(hellos.items()) if hello.rules < OLDEST_RULES}


def describe_refusal(outdated_node: str) -> Sentence:
    """Return the message for the log and the status, which names the two ways to upgrade."""
    return say("manager.below-floor", node=outdated_node, release=OLDEST_RELEASE)


def choose_refusal(hellos: Mapping[str, Hello], node: str) -> Refusal:
    """Return how `node` refuses the outdated members of a view. If one member excludes them, all do."""
    if _can_exclude(hellos):
        return Refusal.EXCLUDE
    if has_blank_status(hellos[node]) and is_idle(hellos[node]):
        return Refusal.WITHDRAW
    members = list(hellos.values())
    return Refusal.WAIT if is_majority(members, max(members, key=source_rank)) else Refusal.GIVE_UP


def is_admitted_by_outdated(hellos: Mapping[str, Hello]) -> bool:
    """Return whether the outdated members get a starting state, in which they then record this node's shutdown."""
    plan = make_plan(hellos)
    return all(hellos[name].least_rules < OLDEST_RULES for name in (plan.source, plan.configuration_source))


def _can_exclude(hellos: Mapping[str, Hello]) -> bool:
    outdated = list(outdated_members(hellos).values())
    others = [hello for hello in hellos.values() if hello.rules >= OLDEST_RULES]
    if any(hello.least_rules != OLDEST_RULES for hello in others):
        return False  # A member with another floor would plan the view differently.
    if not all(map(has_blank_status, outdated)):
        return False  # They are a working cluster, or may take this partition for stopped after a split.
    newest = max(others, key=source_rank)
    if is_majority(others, newest):
        return not all(map(has_blank_status, others)) or all(map(is_idle, outdated))
    # The survivor of a pair, for example. They must wait for its snapshot, and must get no quorum by themselves.
    return not has_blank_status(newest) and all(
        source_rank(hello) < source_rank(newest) and not hello.ever_quorate for hello in outdated
    )


def is_idle(hello: Hello) -> bool:
    """Return whether a member knows of no service that may run on its node, and fences no node."""
    if hello.active or any(key.startswith("fence:") for key in hello.running):
        return False
    if hello.status is None:
        return True
    cib = Cib.empty()
    try:
        status.replace_node_state(cib, zlib.decompress(hello.status))
    except (zlib.error, CibError, ValueError):
        return False
    forget_first_probes(cib, hello.node)  # As in a clean shutdown, an open probe is no sign of a service.
    return not possibly_active_resources(cib, hello.node)
