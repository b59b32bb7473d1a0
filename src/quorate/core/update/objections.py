"""Why the cluster cannot do without a node. The scheduler is asked, so this is for commands, never for the manager."""

from __future__ import annotations

from collections.abc import Collection
from copy import deepcopy

from quorate.core.doctor import cost_of_leaving, services_lost_by_rest
from quorate.core.doctor.departure import give
from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Role
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Said, say
from quorate.model.settings import Settings


def against_leaving(
    cib: Cib, status: StatusReply, settings: Settings | None, node: str, now: int, may_stop: Collection[str], silent: Collection[str] = ()
) -> Said:
    """What speaks against a node's leaving; "" when nothing does. `may_stop` are primitives that need no second place. `silent` are
    arbiters that do not answer."""
    ws = unpack(cib.root, now)
    parts = {top.id: [part for part in primitives(top) if not part.is_fencing_device] for top in ws.resources}
    here = [part for each in parts.values() for part in each if any(place.name == node for place in part.running_on)]
    if fixed := tuple(dict.fromkeys(part.history_id for part in here if not part.managed)):
        return say("update.unmanaged", services=fixed, node=node)
    has_quorum = True
    if any(each.name == node for each in status.nodes):
        cost = cost_of_leaving(cib, status, settings, (node,), now, silent)
        lost, has_quorum = cost.services, not cost.quorum
    else:
        lost = services_lost_by_rest(cib, (node,), now)
    spared = {*may_stop, *(top for top, each in parts.items() if all(part.history_id in may_stop for part in each))}
    if lost := tuple(name for name in lost if name not in spared):
        return say("update.only-place" if has_quorum else "update.no-quorum", services=lost, node=node, first=lost[0])
    promoted = {part.top_with_bundle.id for part in here if part.role is Role.PROMOTED} - spared
    if unpromoted := _unpromoted(cib, node, now, promoted):
        return say("update.no-successor", services=unpromoted, node=node, first=unpromoted[0])
    return ""


def _unpromoted(cib: Cib, node: str, now: int, clones: Collection[str]) -> tuple[str, ...]:
    """Those of `clones` that no other node could promote, as while a replica catches up."""
    if not clones:
        return ()
    after = deepcopy(cib.root)
    give(after, node, "standby", "on")
    ws = schedule(after, now).working_set
    tops = [top for top in ws.resources if top.id in clones] if ws is not None else []
    return tuple(top.id for top in tops if not any(part.next_role is Role.PROMOTED for part in primitives(top)))
