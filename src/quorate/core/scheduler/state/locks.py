# Derived from Pacemaker (unpack.c, pcmk_sched_primitive.c): settle_locks, _find_new_lock.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Finds the shutdown lock of each service.

Source: docs/dev/scheduler/state.md, "Conclusions".
"""

from __future__ import annotations

from quorate.model.cib.shutdown_locks import LOCK_ATTRIBUTE
from quorate.model.values import parse_integer

from ..configuration.options import ms_to_seconds
from .tallies import NodeTally, ResourceTally, Tallies

_Locks = dict[NodeTally, int]  # The time at which each node has asked to shut down.
_SHUTDOWN_MAX_S = 3600  # A request that seems this much older than the limit has the time of a wrong clock.


def settle_locks(tallies: Tallies, is_planning: bool) -> None:
    """Note the lock in force, and the recorded ones that have ended. Only a plan looks at where a service runs."""
    options, now = tallies.cluster.options, tallies.cluster.now
    limit = ms_to_seconds(options.shutdown_lock_limit_ms)
    for rsc in tallies.resources if options.shutdown_lock else ():
        recorded = _read_locks(rsc)
        valid = {node: since for node, since in recorded.items() if not 0 < limit < now - since}
        is_exempt = is_planning and not _is_lockable(rsc)
        is_running = is_planning and not is_exempt and bool(rsc.running_on)
        new = _find_new_lock(rsc, now, limit) if is_running and not valid else {}
        in_force = new if is_running or is_exempt else valid
        rsc.lock = next(reversed(in_force.items()), None)
        ended = (node for node in recorded if is_running or node not in valid)
        # The history goes with the lock, and may be the only record of a copy that no probe can find again.
        tallies.expired_locks += [(rsc, node) for node in ended if node.online or node not in rsc.running_on]
        for since in (valid | new).values() if limit else ():
            tallies.reader.request_recheck(since + limit + 1)


def _read_locks(rsc: ResourceTally) -> _Locks:
    return {
        node: since for node, history in rsc.histories if (since := parse_integer(history.xml.get(LOCK_ATTRIBUTE, "")))
    }


def _find_new_lock(rsc: ResourceTally, now: int, limit: int) -> _Locks:
    """Return the lock on a node that shuts down. Its request has that node's time, where Pacemaker's has the DC's."""
    node, *others = rsc.running_on
    if others or node.unclean or not node.shutdown:
        return {}
    since = parse_integer(node.settings.attributes.get("shutdown", "")) or now
    return {node: now if limit and not 0 <= now - since <= limit + _SHUTDOWN_MAX_S else since}


def _is_lockable(rsc: ResourceTally) -> bool:
    settings, top = rsc.settings, rsc.slot.top
    return not (top.parent or top.settings.clone or settings.is_fencing_device or settings.is_remote_connection)
