"""Why a drill is not begun: it must never leave a service without a second place, nor begin where something else is going on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy

from lxml import etree

from quorate.core.doctor import cost_of_leaving
from quorate.core.doctor.fencing import TEST_DAYS_MAX
from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Role
from quorate.model.cib import Cib, options_at
from quorate.model.cib.detour import detour
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.state.fencings import Tried
from quorate.model.words import in_words
from quorate.tools.setup.check import faulty_arbiters

from .services import DrilledService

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


# ---- what the scheduler would do -------------------------------------------------------------------------------------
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
    return bool(parts) and all(will_run(part) and part.assigned is not None and part.assigned.name == node for part in parts)


def hindrances(service: DrilledService, home: str, status: StatusReply, cib: Cib, now: int, settings: Settings | None) -> Iterator[str]:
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
