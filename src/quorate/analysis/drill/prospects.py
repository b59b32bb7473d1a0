"""Whether the cluster would really take a service over, as its scheduler decides it: standby, failures, bans and quorum count."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy

from lxml import etree

from quorate.core.doctor import cost_of_leaving
from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Role
from quorate.model.cib import Cib
from quorate.model.cib.detour import detour
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.tools.setup.check import faulty_arbiters

from .services import Service

_SECONDS = 600  # in which the simulated preference holds


def able(service: Service, home: str, cib: Cib, now: int) -> tuple[str, ...]:
    """Nodes to which it would go, all of it, when somebody prefers them."""
    return tuple(node for node in service.nodes if node != home and _goes_to(service, home, node, cib, now))


def _goes_to(service: Service, home: str, node: str, cib: Cib, now: int) -> bool:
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


def hindrances(service: Service, home: str, status: StatusReply, cib: Cib, now: int, settings: Settings | None) -> Iterator[str]:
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
