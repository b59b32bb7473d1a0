"""What can be drilled: the services of a configuration with their primitives, and the nodes that may run them."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.doctor.next_loss import constrained
from quorate.core.scheduler import WorkingSet, unpack
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Resource, Role
from quorate.core.scheduler.working_set.reasons import Cause
from quorate.model.cib import Cib
from quorate.model.cib.status import find_history
from quorate.model.values import INFINITY
from quorate.tools.failure import CommandFailed, Exit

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
        if new and all({operation for _, operation, rc in part if rc == "0"} & ran and {rc for *_, rc in part} == {"0"} for part in new):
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
