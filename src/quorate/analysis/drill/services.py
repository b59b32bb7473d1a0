"""Finds the services that a drill (a test failover) can use, the nodes that may run them, and the reasons not to start
a drill.

A service is a top-level resource. Its *home* is the node on which it runs before the drill.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.doctor import impact_of_leaving
from quorate.core.doctor.fencing import TEST_DAYS_MAX
from quorate.core.doctor.next_loss import constrained_working_set
from quorate.core.scheduler import WorkingSet, schedule, unpack
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Resource, Role
from quorate.core.scheduler.working_set.reasons import Cause
from quorate.model.cib import Cib, options_at
from quorate.model.cib.detour import build_detour_constraint
from quorate.model.cib.status import find_history
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.state.fencings import FencingAttempts
from quorate.model.values import INFINITY
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.setup.check import faulty_arbiters

MANUAL_CONSTRAINT_PREFIX = "cli-"  # the id prefix of the constraints that a manual move or ban creates


class DrilledService(msgspec.Struct, frozen=True, kw_only=True):
    """A service that a drill can check or move."""

    id: str  # the id of the group, clone or primitive
    parts: tuple[str, ...]
    nodes: tuple[str, ...]  # the nodes that the configuration allows
    active: tuple[str, ...]
    is_clone: bool = False
    is_promotable: bool = False


def find_services(cib: Cib, now: int, names: tuple[str, ...] = ()) -> tuple[DrilledService, ...]:
    """Return the services of the configuration.

    `names` selects services by the id of a group, a clone or one of their members. If it is empty, all are returned.
    Raises CommandFailed for an unknown name.
    """
    ws = constrained_working_set(cib, now)
    top_resources = [
        top for top in ws.resources if not top.removed and not top.is_fencing_device and not top.is_remote_connection
    ]
    candidates = []
    top_ids: dict[str, str] = {}
    for top in top_resources:
        parts = tuple(dict.fromkeys(part.history_id for part in primitives(top) if part.agent_class != "stonith"))
        top_ids |= {name: top.id for name in (top.id, *parts, *(child.id for child in top.children))}
        if parts:
            candidates.append((top, parts))
    for name in names:
        if name not in top_ids:
            available = ", ".join(top.id for top, _ in candidates) or "none"
            raise CommandFailed(Exit.NOSUCH, f"There is no service {name}; there are: {available}")
    selected_ids = {top_ids[name] for name in names}
    return tuple(
        DrilledService(
            id=top.id,
            parts=parts,
            nodes=tuple(_allowed_nodes(ws, top)),
            active=_active_nodes(top),
            is_clone=top.clone is not None,
            is_promotable=top.promotable,
        )
        for top, parts in candidates
        if not selected_ids or top.id in selected_ids
    )


def _active_nodes(top: Resource) -> tuple[str, ...]:
    """Return the nodes on which a resource runs. For a promotable clone, return those on which it is promoted."""
    parts = [part for part in primitives(top) if not top.promotable or part.role is Role.PROMOTED]
    return tuple(dict.fromkeys(node.name for part in parts for node in part.running_on))


def current_node(cib: Cib, now: int, service: DrilledService) -> str | None:
    """Return the one node on which the whole service runs with no pending or failed action, or None if there is no such
    node now.
    """
    ws = unpack(cib.root, now)
    top = next((resource for resource in ws.resources if resource.id == service.id), None)
    parts = list(primitives(top)) if top is not None else []
    if top is not None and top.promotable:
        parts = [part for part in parts if part.role is Role.PROMOTED]
    nodes = {tuple(node.name for node in part.running_on) for part in parts if part.target_role is not Role.STOPPED}
    if len(nodes) != 1 or any(part.pending_task or part.failed for part in parts):
        return None
    (names,) = nodes
    return names[0] if len(names) == 1 else None


def intermediate_node(before: Cib, cib: Cib, service: DrilledService, home: str) -> str | None:
    """Return the node that has taken over the whole service since `earlier_cib` and has already given it back, or None.

    This happens if the home node reboots quickly. The operation history keeps only the last action, so the start may no
    longer be in it. But a primitive that was stopped on a node without a failure must have run there.
    """
    operations = {"promote", "demote"} if service.is_promotable else {"start", "stop"}
    for node in (name for name in service.nodes if name != home):
        new_entries = [_entries(cib, node, part) - _entries(before, node, part) for part in service.parts]
        if new_entries and all(
            {operation for _, operation, rc in part if rc == "0"} & operations and {rc for *_, rc in part} == {"0"}
            for part in new_entries
        ):
            return node
    return None


def _entries(cib: Cib, node: str, part: str) -> set[tuple[str, str, str]]:
    """Return the transition key, operation and exit code of each history entry that is not a monitor."""
    history = find_history(cib, node, part)
    return {
        (entry.get("transition-key", ""), entry.get("operation", ""), entry.get("rc-code", ""))
        for entry in (history if history is not None else ())
        if entry.get("operation") != "monitor"
    }


def _allowed_nodes(ws: WorkingSet, top: Resource) -> Iterator[str]:
    """Yield the online nodes on which the configuration allows a resource to run, ignoring failures and manual bans."""
    for node in ws.ordered_nodes:
        if (
            node.online
            and not node.is_remote_or_guest
            and not any(_is_banned(part, node.index) for part in primitives(top))
        ):
            yield node.name


def _is_banned(part: Resource, node: int) -> bool:
    """Return whether a location constraint, other than a manual ban, bans the primitive from the node with this index."""
    bans = (
        reason
        for reason in part.reasons
        if reason.node == node and reason.score <= -INFINITY and reason.cause is Cause.LOCATION
    )
    return any(not str(reason.subject).startswith(MANUAL_CONSTRAINT_PREFIX) for reason in bans)


# Preconditions. A drill must never leave a service without a second node to run on, or start while something else is in
# progress.


_DAY_SECONDS = 86_400


def objections(service: DrilledService, status: StatusReply, cib: Cib, now: int) -> Iterator[str]:
    """Yield the reasons not to start a drill, each with its remedy."""
    if not status.quorate:
        yield "this partition has no quorum, so it could not bring the service back; `crm status` says who is missing"
    options = options_at(cib, now)
    if options.maintenance_mode:
        yield "the cluster is in maintenance mode and moves nothing: crm configure property maintenance-mode=false"
    offline_nodes = [node.name for node in status.nodes if not (node.manager and node.synced)]
    if offline_nodes:
        yield f"{' and '.join(offline_nodes)} is not in the cluster; begin when all nodes are there"
    if any(fence.state == "pending" for fence in status.fences):
        yield "a node is being fenced; wait until that is over"
    if service.is_clone and not service.is_promotable:
        yield f"{service.id} runs on several nodes at once, so there is nothing to fail over"
    elif len(service.active) != 1:
        yield f"{service.id} does not run on exactly one node; `quorate explain {service.id}` says why"
    elif not set(service.nodes) - set(service.active):
        yield f"no other node may run {service.id}; `quorate explain {service.id}` says why"
    constraints = cib.section("constraints")
    for location in constraints.iterchildren("rsc_location") if constraints is not None else ():
        if location.get("id", "").startswith("cli-") and location.get("rsc") == service.id:
            yield (
                f"{service.id} was moved by hand, or another drill of it is going on ({location.get('id')}): "
                f"crm resource clear {service.id}"
            )


def power_cut_objections(
    home: str, local_node: str, fencings: Mapping[str, FencingAttempts], now: int
) -> Iterator[str]:
    """Yield the reasons not to cut the power of `home`. `local_node` is the node on which the command runs."""
    if home == local_node:
        yield f"--hard would cut the power of this node, and nobody would be left to measure: run it on another node than {home}"
    attempts = fencings.get(home, FencingAttempts())
    if not attempts.succeeded_at or attempts.failed_at > attempts.succeeded_at:
        yield f"nobody has seen {home} being fenced, so --hard could leave the service down; test it first: stonith_admin --reboot {home}"
    elif now - attempts.succeeded_at > TEST_DAYS_MAX * _DAY_SECONDS:
        yield f"{home} was last fenced more than {TEST_DAYS_MAX} days ago; test it first: stonith_admin --reboot {home}"


# Ask the scheduler whether the service would really fail over, taking standby, failures, bans and quorum into account.


_PREFERENCE_SECONDS = 600  # how long the simulated location preference lasts


def possible_targets(service: DrilledService, home: str, cib: Cib, now: int) -> tuple[str, ...]:
    """Return the nodes to which the whole service would move if a constraint preferred them."""
    return tuple(node for node in service.nodes if node != home and _would_move_to(service, home, node, cib, now))


def _would_move_to(service: DrilledService, home: str, node: str, cib: Cib, now: int) -> bool:
    modified_cib = deepcopy(cib.root)
    constraints = modified_cib.find("configuration/constraints")
    if constraints is None:
        return False
    constraint = build_detour_constraint(
        service.id,
        home,
        node,
        return_at=now + _PREFERENCE_SECONDS,
        end=now + 2 * _PREFERENCE_SECONDS,
        promoted=service.is_promotable,
    )
    constraints.append(etree.fromstring(constraint))
    ws = schedule(modified_cib, now).working_set
    top = next((resource for resource in ws.resources if resource.id == service.id), None) if ws is not None else None
    parts = [part for part in primitives(top) if part.target_role is not Role.STOPPED] if top is not None else []
    if service.is_promotable:
        parts = [part for part in parts if part.next_role is Role.PROMOTED]
    return bool(parts) and all(
        will_run(part) and part.assigned is not None and part.assigned.name == node for part in parts
    )


def move_objections(
    service: DrilledService, home: str, status: StatusReply, cib: Cib, now: int, settings: Settings | None
) -> Iterator[str]:
    """Yield the reasons why a drill could not move the service, or would harm the cluster.

    Pass `settings` for a power cut, which affects everything that runs on `home`. Pass None for a plain move.
    """
    top = next((resource for resource in unpack(cib.root, now).resources if resource.id == service.id), None)
    if top is not None and not all(part.managed for part in primitives(top)):
        yield f"{service.id} is not managed, so the cluster does not move it: crm resource manage {service.id}"
    elif not possible_targets(service, home, cib, now):
        yield f"no other node can run {service.id} at present; `quorate explain {service.id}` says why"
    elif settings is not None:
        # what the cluster would lose without `home`
        cost = impact_of_leaving(cib, status, settings, (home,), now)
        # the result depends on arbiters (third parties that help to decide quorum), so test which of them answer
        if cost.arbiters:
            cost = impact_of_leaving(cib, status, settings, (home,), now, silent_arbiters=faulty_arbiters(settings))
        if not cost.is_harmless:
            yield f"--hard would cut the power of {home}, and {in_words(cost.message)}"
