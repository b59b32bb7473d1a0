"""Why a drill is not begun: it must never leave a service without a second place, nor begin where something else is going on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.core.doctor.fencing import TEST_DAYS_MAX
from quorate.model.cib import Cib, options_at
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.fencings import Tried

from .services import Service

_DAY = 86_400


def objections(service: Service, status: StatusReply, cib: Cib, now: int) -> Iterator[str]:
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
