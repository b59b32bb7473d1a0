"""Finds the services that a drill (a test failover) can use, the nodes that may run them, and the reasons not to start
a drill.

A service is a top-level resource. Its *home* is the node on which it runs before the drill.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Cause, Node, Resource, Role
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.prospects import Prospects, assess
from quorate.diagnosis.doctor.fencing import FENCING_TEST_AGE_DAYS_MAX
from quorate.diagnosis.prediction import (
    CibChanges,
    Fate,
    LiveState,
    NodeFails,
    Prediction,
    ServiceMoves,
    leader_keys,
    predict,
    rules_following,
)
from quorate.model.cib import Cib, options_at
from quorate.model.cib.status import find_history, set_attribute
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.state.fencings import FencingAttempts
from quorate.model.store import won
from quorate.model.values import INFINITY
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.setup.check import faulty_arbiters

MANUAL_CONSTRAINT_PREFIX = "cli-"  # the id prefix of the constraints that a manual move or ban creates


class DrilledService(msgspec.Struct, frozen=True, kw_only=True):
    """A service that a drill can check or move."""

    id: str  # the id of the group, clone or primitive
    primitive_ids: tuple[str, ...] = msgspec.field(name="parts")
    allowed_nodes: tuple[str, ...] = msgspec.field(name="nodes")  # the nodes that the configuration allows
    active_nodes: tuple[str, ...] = msgspec.field(name="active")
    is_clone: bool = False
    is_promotable: bool = False


def find_services(cib: Cib, now: int, names: tuple[str, ...] = ()) -> tuple[DrilledService, ...]:
    """Return the services of the configuration.

    `names` selects services by the id of a group, a clone or one of their members. If it is empty, all are returned.
    Raises CommandFailed for an unknown name.
    """
    prospects = assess(cib.root, now)
    # A rule on a leader attribute bans the other node only until the primary is there.
    leader_rules = {
        (key.successor, constraint_id)
        for key in leader_keys(LiveState(cib=cib, now=now))
        for constraint_id in rules_following(cib, key.attribute)
    }
    top_level_resources = [
        resource
        for resource in prospects.cluster.resources
        if not resource.removed and not resource.is_fencing_device and not resource.is_remote_connection
    ]
    candidates = []
    service_id_by_name: dict[str, str] = {}
    for resource in top_level_resources:
        primitive_ids = tuple(
            dict.fromkeys(
                primitive.history_id for primitive in primitives(resource) if primitive.agent_class != "stonith"
            )
        )
        service_id_by_name |= {
            name: resource.id for name in (resource.id, *primitive_ids, *(child.id for child in resource.children))
        }
        if primitive_ids:
            candidates.append((resource, primitive_ids))
    for name in names:
        if name not in service_id_by_name:
            available = ", ".join(resource.id for resource, _ in candidates) or "none"
            raise CommandFailed(Exit.NOSUCH, f"There is no service {name}; there are: {available}")
    selected_ids = {service_id_by_name[name] for name in names}
    return tuple(
        DrilledService(
            id=resource.id,
            primitive_ids=primitive_ids,
            allowed_nodes=tuple(_allowed_nodes(prospects, resource, leader_rules)),
            active_nodes=_active_nodes(resource),
            is_clone=resource.clone is not None,
            is_promotable=resource.promotable,
        )
        for resource, primitive_ids in candidates
        if not selected_ids or resource.id in selected_ids
    )


def _active_nodes(resource: Resource) -> tuple[str, ...]:
    """Return the nodes on which a resource runs. For a promotable clone, return those on which it is promoted."""
    active_primitives = [
        primitive for primitive in primitives(resource) if not resource.promotable or primitive.role is Role.PROMOTED
    ]
    return tuple(dict.fromkeys(node.name for primitive in active_primitives for node in primitive.running_on))


def current_node(cib: Cib, now: int, service: DrilledService) -> str | None:
    """Return the one node on which the whole service runs with no pending or failed action, or None if there is no such
    node now.
    """
    cluster = unpack(cib.root, now)
    service_resource = next((resource for resource in cluster.resources if resource.id == service.id), None)
    service_primitives = list(primitives(service_resource)) if service_resource is not None else []
    if service_resource is not None and service_resource.promotable:
        service_primitives = [primitive for primitive in service_primitives if primitive.role is Role.PROMOTED]
    nodes = {
        tuple(node.name for node in primitive.running_on)
        for primitive in service_primitives
        if primitive.target_role is not Role.STOPPED
    }
    if len(nodes) != 1 or any(primitive.pending_task or primitive.failed for primitive in service_primitives):
        return None
    (names,) = nodes
    return names[0] if len(names) == 1 else None


def intermediate_node(earlier_cib: Cib, cib: Cib, service: DrilledService, home: str) -> str | None:
    """Return the node to which the service failed over since `earlier_cib`, if it is already back home, or None.

    A failover can be this short if the home node reboots quickly. The operation history keeps only the last action, so
    the start may no longer be in it. But a primitive that was stopped on a node without a failure must have run there.
    """
    operations = {"promote", "demote"} if service.is_promotable else {"start", "stop"}
    for node in (name for name in service.allowed_nodes if name != home):
        new_entries = [
            _history_entries(cib, node, part) - _history_entries(earlier_cib, node, part)
            for part in service.primitive_ids
        ]
        if new_entries and all(
            {operation for _, operation, rc in part if rc == "0"} & operations and {rc for *_, rc in part} == {"0"}
            for part in new_entries
        ):
            return node
    return None


def _history_entries(cib: Cib, node: str, primitive_id: str) -> set[tuple[str, str, str]]:
    """Return the transition key, operation and exit code of each history entry that is not a monitor."""
    history = find_history(cib, node, primitive_id)
    return {
        (entry.get("transition-key", ""), entry.get("operation", ""), entry.get("rc-code", ""))
        for entry in (history if history is not None else ())
        if entry.get("operation") != "monitor"
    }


def _allowed_nodes(
    prospects: Prospects, resource: Resource, ignored_bans: Collection[tuple[str, str]]
) -> Iterator[str]:
    """Yield the online nodes on which the configuration allows a resource to run.

    Failures and manual bans do not count, and neither do the (node, constraint) pairs in `ignored_bans`.
    """
    for node in prospects.cluster.ordered_nodes:
        if (
            node.online
            and not node.is_remote_or_guest
            and not any(_is_banned(prospects, primitive, node, ignored_bans) for primitive in primitives(resource))
        ):
            yield node.name


def _is_banned(
    prospects: Prospects, primitive: Resource, node: Node, ignored_bans: Collection[tuple[str, str]]
) -> bool:
    """Return whether a location constraint, other than a manual ban, bans the primitive from the node."""
    bans = (
        reason
        for reason in prospects.reasons_of(primitive)
        if reason.node == node.index and reason.score <= -INFINITY and reason.cause is Cause.LOCATION
    )
    return any(
        not str(reason.subject).startswith(MANUAL_CONSTRAINT_PREFIX)
        and (node.name, str(reason.subject)) not in ignored_bans
        for reason in bans
    )


# Preconditions. A drill must never leave a service without a second node to run on, or start while something else is in
# progress.


_DAY_SECONDS = 86_400


def drill_objections(service: DrilledService, status: StatusReply, cib: Cib, now: int) -> Iterator[str]:
    """Yield the reasons not to start a drill, each with its remedy."""
    if not status.quorate:
        yield "this partition has no quorum, so it could not bring the service back; `crm status` says who is missing"
    options = options_at(cib, now)
    if options.maintenance_mode:
        yield "the cluster is in maintenance mode and moves nothing: crm configure property maintenance-mode=false"
    lost_nodes = [node.name for node in status.nodes if node.presence == "lost"]
    for name in lost_nodes:
        yield f"{name} was lost and is not fenced yet; `crm status` says what to do"
    offline_nodes = [
        node.name for node in status.nodes if not (node.has_manager and node.synced) and node.name not in lost_nodes
    ]
    if offline_nodes:
        verb = "is" if len(offline_nodes) == 1 else "are"
        yield f"{' and '.join(offline_nodes)} {verb} offline; start the drill when all nodes are online"
    if any(fence.state == "pending" for fence in status.fences):
        yield "a node is being fenced; wait until that is over"
    if service.is_clone and not service.is_promotable:
        yield f"{service.id} runs on several nodes at once, so there is nothing to fail over"
    elif len(service.active_nodes) != 1:
        yield f"{service.id} does not run on exactly one node; `quorate explain {service.id}` says why"
    elif not set(service.allowed_nodes) - set(service.active_nodes):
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
    elif now - attempts.succeeded_at > FENCING_TEST_AGE_DAYS_MAX * _DAY_SECONDS:
        yield f"{home} was last fenced more than {FENCING_TEST_AGE_DAYS_MAX} days ago; test it first: stonith_admin --reboot {home}"


# Ask the scheduler whether the service would really fail over, taking standby, failures, bans and quorum into account.


def possible_targets(service: DrilledService, home: str, cib: Cib, now: int) -> tuple[str, ...]:
    """Return the nodes to which the whole service would move if a constraint preferred them."""
    state = LiveState(cib=cib, now=now)
    return tuple(
        node
        for node in service.allowed_nodes
        if node != home and _target_of(service, predict(state, ServiceMoves(resource=service.id, node=node))) == node
    )


def _target_of(service: DrilledService, prediction: Prediction) -> str | None:
    """Return the one node to which all affected parts of the service move, or None."""
    impacts = [impact for impact in (*prediction.services, *prediction.pending) if impact.resource == service.id]
    targets = {node for impact in impacts for node in impact.target_nodes}
    is_moved = all(impact.fate in (Fate.MOVES, Fate.MIGRATES, Fate.STARTS) for impact in impacts)
    return targets.pop() if is_moved and len(targets) == 1 else None


def primary_successor(service: DrilledService, home: str, state: LiveState) -> str | None:
    """Return the node to which the service would follow a primary that is elected through the store, if no constraint
    can move it without that primary. Otherwise return None.
    """
    keys = [key for key in leader_keys(state) if key.node == home and key.attribute and key.successor]
    if not keys or possible_targets(service, home, state.cib, state.now):
        return None
    switched_cib = state.cib.copy()
    for key in keys:
        set_attribute(switched_cib, home, key.attribute, None)
        set_attribute(switched_cib, key.successor, key.attribute, won.PUBLISHED_VALUE)
    target = _target_of(service, predict(state, CibChanges(cib=switched_cib)))
    return target if target == keys[0].successor else None


def drill_targets(service: DrilledService, home: str, state: LiveState, *, is_hard: bool) -> tuple[str, ...]:
    """Return the nodes to which a drill can take the service."""
    successor = primary_successor(service, home, state) if is_hard else None
    return (successor,) if successor else possible_targets(service, home, state.cib, state.now)


def move_objections(
    service: DrilledService, home: str, status: StatusReply, cib: Cib, now: int, settings: Settings | None
) -> Iterator[str]:
    """Yield the reasons why a drill could not move the service, or would harm the cluster.

    Pass `settings` for a power cut, which affects everything that runs on `home`. Pass None for a plain move.
    """
    state = LiveState(cib=cib, now=now, status=status, settings=settings)
    service_resource = next(
        (resource for resource in unpack(cib.root, now).resources if resource.id == service.id), None
    )
    if service_resource is not None and not all(primitive.managed for primitive in primitives(service_resource)):
        yield f"{service.id} is not managed, so the cluster does not move it: crm resource manage {service.id}"
    elif settings is None and (successor := primary_successor(service, home, state)):
        yield (
            f"{service.id} follows a primary that is elected through the store, so the cluster cannot move it alone. For a "
            f"planned switchover, use the program's own command, such as `patronictl switchover`. To drill a power cut, "
            f"run on {successor}: quorate drill {service.id} --hard"
        )
    elif not drill_targets(service, home, state, is_hard=settings is not None):
        yield f"no other node can run {service.id} at present; `quorate explain {service.id}` says why"
    elif settings is not None:
        prediction = predict(state, NodeFails(node=home))
        # the result depends on arbiters (third parties that help to decide quorum), so test which of them answer
        if prediction.needed_arbiters:
            state = msgspec.structs.replace(state, silent_arbiters=tuple(faulty_arbiters(settings)))
            prediction = predict(state, NodeFails(node=home))
        if losses := lasting_losses(prediction):
            yield f"--hard would cut the power of {home}, and {losses}"


def lasting_losses(prediction: Prediction) -> str:
    """Say what would not recover by itself, or return "" if everything would."""
    losses = ["the cluster loses quorum"] if prediction.loses_quorum else []
    losses += ["no node can replace the store's primary" for primary in prediction.primaries if not primary.successor]
    if names := [impact.primitive for impact in prediction.services if impact.fate in (Fate.STOPS, Fate.BLOCKED)]:
        losses.append(f"{', '.join(names)} {'stops' if len(names) == 1 else 'stop'}")
    return " and ".join(dict.fromkeys(losses))
