"""What can be drilled: the services of a configuration, the nodes that may run them, and what is against a drill."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.doctor import cost_of_leaving
from quorate.core.doctor.fencing import TEST_DAYS_MAX
from quorate.core.doctor.next_loss import constrained
from quorate.core.scheduler import WorkingSet, schedule, unpack
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Resource, Role
from quorate.core.scheduler.working_set.reasons import Cause
from quorate.model.cib import Cib, options_at
from quorate.model.cib.detour import detour
from quorate.model.cib.status import find_history
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.state.fencings import Tried
from quorate.model.values import INFINITY
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.setup.check import faulty_arbiters

BY_HAND = "cli-"


class DrilledService(msgspec.Struct, frozen=True, kw_only=True):
    """A service that a drill can check or move. `id`: of the group, the clone or the primitive. `nodes`: those that the configuration
    allows. `active`: where it runs."""

    id: str
    parts: tuple[str, ...]
    nodes: tuple[str, ...]
    active: tuple[str, ...]
    is_clone: bool = False
    is_promotable: bool = False


def services(cib: Cib, now: int, wanted: tuple[str, ...] = ()) -> tuple[DrilledService, ...]:
    """The services of the configuration. `wanted`: groups, clones or parts of them; nothing: all. Raises CommandFailed for a name that does
    not exist."""
    ws = constrained(cib, now)
    tops = [
        top for top in ws.resources if not top.removed and not top.is_fencing_device and not top.is_remote_connection
    ]
    found = []
    known: dict[str, str] = {}
    for top in tops:
        parts = tuple(dict.fromkeys(part.history_id for part in primitives(top) if part.agent_class != "stonith"))
        known |= {name: top.id for name in (top.id, *parts, *(child.id for child in top.children))}
        if parts:
            found.append((top, parts))
    for name in wanted:
        if name not in known:
            there = ", ".join(top.id for top, _ in found) or "none"
            raise CommandFailed(Exit.NOSUCH, f"There is no service {name}; there are: {there}")
    chosen = {known[name] for name in wanted}
    return tuple(
        DrilledService(
            id=top.id,
            parts=parts,
            nodes=tuple(_allowed(ws, top)),
            active=_active(top),
            is_clone=top.clone is not None,
            is_promotable=top.promotable,
        )
        for top, parts in found
        if not chosen or top.id in chosen
    )


def _active(top: Resource) -> tuple[str, ...]:
    """The nodes on which a resource runs; for a promotable clone, those on which it is promoted."""
    parts = [part for part in primitives(top) if not top.promotable or part.role is Role.PROMOTED]
    return tuple(dict.fromkeys(node.name for part in parts for node in part.running_on))


def place_of(cib: Cib, now: int, service: DrilledService) -> str | None:
    """The node on which all of it runs, and nothing of it is under way; None: there is none at the moment."""
    ws = unpack(cib.root, now)
    top = next((each for each in ws.resources if each.id == service.id), None)
    parts = list(primitives(top)) if top is not None else []
    if top is not None and top.promotable:
        parts = [part for part in parts if part.role is Role.PROMOTED]
    nodes = {tuple(node.name for node in part.running_on) for part in parts if part.target_role is not Role.STOPPED}
    if len(nodes) != 1 or any(part.pending_task or part.failed for part in parts):
        return None
    (names,) = nodes
    return names[0] if len(names) == 1 else None


def passed_by(before: Cib, cib: Cib, service: DrilledService, home: str) -> str | None:
    """The node that has taken all of it over since `before` and given it back already, as when its home boots at once.

    A history keeps only the last action, so what was stopped without a failure has run there."""
    ran = {"promote", "demote"} if service.is_promotable else {"start", "stop"}
    for node in (name for name in service.nodes if name != home):
        new = [_entries(cib, node, part) - _entries(before, node, part) for part in service.parts]
        if new and all(
            {operation for _, operation, rc in part if rc == "0"} & ran and {rc for *_, rc in part} == {"0"}
            for part in new
        ):
            return node
    return None


def _entries(cib: Cib, node: str, part: str) -> set[tuple[str, str, str]]:
    """Key, operation and exit code of each action that changes something."""
    history = find_history(cib, node, part)
    return {
        (entry.get("transition-key", ""), entry.get("operation", ""), entry.get("rc-code", ""))
        for entry in (history if history is not None else ())
        if entry.get("operation") != "monitor"
    }


def _allowed(ws: WorkingSet, top: Resource) -> Iterator[str]:
    """The online nodes on which the configuration lets a resource run, whatever has failed there, and whoever has banned it for the
    moment."""
    for node in ws.ordered_nodes:
        if (
            node.online
            and not node.is_remote_or_guest
            and not any(_is_barred(part, node.index) for part in primitives(top))
        ):
            yield node.name


def _is_barred(part: Resource, node: int) -> bool:
    found = (
        reason
        for reason in part.reasons
        if reason.node == node and reason.score <= -INFINITY and reason.cause is Cause.LOCATION
    )
    return any(not str(reason.subject).startswith(BY_HAND) for reason in found)


# Why a drill is not begun: it must never leave a service without a second place, nor begin where something else is going on.


_DAY = 86_400


def objections(service: DrilledService, status: StatusReply, cib: Cib, now: int) -> Iterator[str]:
    """The reasons not to begin a drill, each with what to do."""
    if not status.quorate:
        yield "this side of the cluster has no quorum, so it could not bring the service back; `crm status` says who is missing"
    options = options_at(cib, now)
    if options.maintenance_mode:
        yield "the cluster is in maintenance mode and moves nothing: crm configure property maintenance-mode=false"
    absent = [node.name for node in status.nodes if not (node.manager and node.synced)]
    if absent:
        yield f"{' and '.join(absent)} is not in the cluster; begin when all nodes are there"
    if any(fence.state == "pending" for fence in status.fences):
        yield "a node is being fenced; wait until that is over"
    if service.is_clone and not service.is_promotable:
        yield f"{service.id} runs on several nodes at once, so there is nothing to take over"
    elif len(service.active) != 1:
        yield f"{service.id} does not run on exactly one node; `quorate explain {service.id}` says why"
    elif not set(service.nodes) - set(service.active):
        yield f"no other node may run {service.id}; `quorate explain {service.id}` says why"
    constraints = cib.section("constraints")
    for each in constraints.iterchildren("rsc_location") if constraints is not None else ():
        if each.get("id", "").startswith("cli-") and each.get("rsc") == service.id:
            yield f"{service.id} was moved by hand, or another drill of it is going on ({each.get('id')}): crm resource clear {service.id}"


def against_power_cut(home: str, own: str, tried: Mapping[str, Tried], now: int) -> Iterator[str]:
    """The reasons not to cut the power of `home`. `own`: the node on which the command runs."""
    if home == own:
        yield f"--hard would cut the power of this node, and nobody would be left to measure: run it on another node than {home}"
    known = tried.get(home, Tried())
    if not known.worked_at or known.failed_at > known.worked_at:
        yield f"nobody has seen {home} being fenced, so --hard could leave the service down; test it first: stonith_admin --reboot {home}"
    elif now - known.worked_at > TEST_DAYS_MAX * _DAY:
        yield f"{home} was last fenced more than {TEST_DAYS_MAX} days ago; test it first: stonith_admin --reboot {home}"


# Whether the cluster would really take a service over, as its scheduler decides it: standby, failures, bans and quorum count.


_SECONDS = 600  # in which the simulated preference holds


def able(service: DrilledService, home: str, cib: Cib, now: int) -> tuple[str, ...]:
    """Nodes to which it would go, all of it, when somebody prefers them."""
    return tuple(node for node in service.nodes if node != home and _goes_to(service, home, node, cib, now))


def _goes_to(service: DrilledService, home: str, node: str, cib: Cib, now: int) -> bool:
    after = deepcopy(cib.root)
    constraints = after.find("configuration/constraints")
    if constraints is None:
        return False
    way = detour(service.id, home, node, turn=now + _SECONDS, end=now + 2 * _SECONDS, promoted=service.is_promotable)
    constraints.append(etree.fromstring(way))
    ws = schedule(after, now).working_set
    top = next((each for each in ws.resources if each.id == service.id), None) if ws is not None else None
    parts = [part for part in primitives(top) if part.target_role is not Role.STOPPED] if top is not None else []
    if service.is_promotable:
        parts = [part for part in parts if part.next_role is Role.PROMOTED]
    return bool(parts) and all(
        will_run(part) and part.assigned is not None and part.assigned.name == node for part in parts
    )


def hindrances(
    service: DrilledService, home: str, status: StatusReply, cib: Cib, now: int, settings: Settings | None
) -> Iterator[str]:
    """The reasons why a drill could not move the service, or would harm the cluster. `settings`: for a power cut, which takes all that runs
    on `home`; None: the service only moves."""
    top = next((each for each in unpack(cib.root, now).resources if each.id == service.id), None)
    if top is not None and not all(part.managed for part in primitives(top)):
        yield f"{service.id} is not managed, so the cluster does not move it: crm resource manage {service.id}"
    elif not able(service, home, cib, now):
        yield f"no other node can run {service.id} at present; `quorate explain {service.id}` says why"
    elif settings is not None:
        cost = cost_of_leaving(cib, status, settings, (home,), now)
        if cost.arbiters:
            cost = cost_of_leaving(cib, status, settings, (home,), now, silent=faulty_arbiters(settings))
        if not cost.is_harmless:
            yield f"--hard would cut the power of {home}, and {in_words(cost.said)}"
