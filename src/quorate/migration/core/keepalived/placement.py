"""Writes the constraints that give a group to the node that keepalived would elect.

The score on a node is keepalived's effective priority there, scaled so that stickiness only breaks ties. Without
preemption, the stickiness exceeds all scores.

If the nodes preempt after a delay, or only some of them do, the group is that sticky too. A timer has the same scores and
no stickiness, so it always runs on the best node. When it has stayed there for that node's delay, it pulls the group over.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence

from quorate.model.cib.imported import CHECK_AGENT

from .roles import OWNER_PRIORITY, Check, Role, Track
from .services import Service, priority_cases
from .writer import HARMLESS_META, ResourceWriter

SCORE_PER_PRIORITY = 100
_STAY_SCORE = (OWNER_PRIORITY + 1) * SCORE_PER_PRIORITY  # More than any difference of priorities.
_TIMER_RUNS_MAX = 60  # A long delay is counted in longer steps, because the monitor goes on after it.


def stickiness(service: Service, member_count: int) -> int:
    """Return the stickiness of each member of the group. The scheduler adds them up."""
    if not service.preempts:
        return _STAY_SCORE
    total = _STAY_SCORE if _needs_timer(service) else len(_tied_nodes(service)) or 1
    return math.ceil(total / member_count)


def placement_tracks(service: Service, role: Role) -> list[Track]:
    """Return all checks that the rules use. With a timer, a lost carrier bans the node, so that its delay begins anew."""
    nics = dict.fromkeys(address.nic for address in role.addresses) if _needs_timer(service) else {}
    return list(dict.fromkeys((*role.tracks, *(Track(check=Check(name=nic, interface=nic)) for nic in nics))))


def add_placement(writer: ResourceWriter, group: str, service: Service, tie_order: Sequence[str]) -> None:
    """Add the constraints of a group. Of equal nodes that both or neither run it, the later in `tie_order` wins."""
    tied_nodes = sorted(_tied_nodes(service), key=tie_order.index)
    for node, role in service.roles.items():
        _add_scores(writer, group, node, role, tied_nodes.index(node) if node in tied_nodes else 0)
        _add_bans(writer, group, node, service)
    writer.confine(group, service.roles)
    if _needs_timer(service):
        _add_timer(writer, group, service)


def _needs_timer(service: Service) -> bool:
    return service.preempts and any(role.preempt_delay_ms or not role.preempts for role in service.challengers.values())


def _tied_nodes(service: Service) -> list[str]:
    """Return the nodes that can have the same priority as another one."""
    priorities = {node: {priority for _, priority in priority_cases(role)} for node, role in service.roles.items()}
    counts = Counter(priority for values in priorities.values() for priority in values)
    return [node for node, values in priorities.items() if any(counts[priority] > 1 for priority in values)]


def _add_timer(writer: ResourceWriter, group: str, service: Service) -> None:
    name = writer.reserve_id(f"preempt-{group}")
    delays_ms = [role.preempt_delay_ms for role in service.roles.values() if role.preempt_delay_ms]
    interval_s = math.ceil(min(delays_ms) / 1000 / _TIMER_RUNS_MAX) if delays_ms else 60
    shared = {"name": name, "script": "/bin/true", "init_fail": "true"}
    parameters = {
        # The start and the first monitor run without a pause between them.
        node: {**shared, "rise": str(2 + math.ceil(delay_ms / 1000 / interval_s) if delay_ms else 1)}
        for node, delay_ms in ((node, role.preempt_delay_ms) for node, role in service.roles.items())
    }
    timer = writer.append_primitive(writer.resources, name, CHECK_AGENT, parameters)
    writer.append_pairs(timer, "meta_attributes", {**HARMLESS_META, "resource-stickiness": "0"})
    writer.append_operations(timer, [("monitor", interval_s, 20)])
    writer.confine(name, service.roles)
    # An equal priority does not preempt, so in a tie the timer joins the holder.
    tie = {"rsc": name, "with-rsc": group, "score": str(SCORE_PER_PRIORITY // 2), "influence": "false"}
    writer.append(writer.constraints, "rsc_colocation", f"{name}-with-{group}", tie)
    for node, role in service.roles.items():
        _add_scores(writer, name, node, role, 0)
        _add_bans(writer, name, node, service)
        if role.preempts:
            conditions = [("#uname", "eq", node), (name, "eq", "1")]
            writer.add_location(f"{group}-preempted-by-{node}", group, str(2 * _STAY_SCORE), conditions)


def _add_scores(writer: ResourceWriter, resource: str, node: str, role: Role, rank: int) -> None:
    for outcomes, priority in priority_cases(role):
        conditions = [
            # A result that is not known yet counts as the one that gives the lower priority.
            (writer.attributes[track.check], "eq", str(int(passes)))
            if track.adjustment(passes) > track.adjustment(not passes)
            else (writer.attributes[track.check], "ne", str(int(not passes)))
            for track, passes in outcomes
        ]
        name, score = f"{resource}-priority-{priority}-on-{node}", priority * SCORE_PER_PRIORITY + rank
        writer.add_location(name, resource, str(score), [("#uname", "eq", node), *conditions])


def _add_bans(writer: ResourceWriter, resource: str, node: str, service: Service) -> None:
    for track in placement_tracks(service, service.roles[node]):
        if not track.weight:
            attribute = writer.attributes[track.check]
            conditions = [("#uname", "eq", node), (attribute, "ne", "0" if track.is_reversed else "1")]
            writer.add_location(f"{resource}-needs-{attribute}-on-{node}", resource, "-INFINITY", conditions)
