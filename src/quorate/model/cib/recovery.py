"""Predict what the cluster would do about a failed monitor.

A node can run a monitor early when an event (from the kernel or systemd) suggests that the service has failed. It uses
this prediction to learn how disruptive the recovery would be before it acts on such an event.
"""

from __future__ import annotations

from typing import Literal, cast, get_args

from quorate.model.entries import ActionRequest, HistoryCleared
from quorate.model.return_codes import OCF_PROMOTED
from quorate.model.values import is_true, parse_score

from .clearing import find_failcounts
from .document import Cib
from .holdings import may_be_running
from .meta import find_meta, find_possible_meta
from .resolved import resolved
from .status import INFINITY, find_history

MONITOR_ON_EVENT_META = "monitor-on-event"
RECOVERY_META = "recovery"  # The meta attribute that carries the prediction in requests to a remote node.

# The kinds of recovery:
# - "polled": `monitor-on-event` is off or an early recovery would do harm, so only the regular monitor counts.
# - "restart": the service is restarted on its node.
# - "move": the service has to leave its node.
# - "lasting": the cluster cannot undo the recovery, as with a promotion elsewhere or a blocked service.
RecoveryKind = Literal["polled", "restart", "move", "lasting"]

_RESTARTING_ON_FAIL_VALUES = ("restart", "ignore", "nothing")
# With these, a burst of crashes would take one node after the other, where polling loses only the first.
NODE_COSTING_ON_FAIL_VALUES = ("fence", "standby")
_STAY_DOWN_MULTIPLE_ACTIVE_VALUES = ("block", "stop_only")


def has_event_option(cib: Cib) -> bool:
    """Return whether `monitor-on-event` is set anywhere. This is much cheaper than checking each resource."""
    return bool(
        cib.root.xpath("boolean(configuration//meta_attributes/nvpair[@name=$name])", name=MONITOR_ON_EVENT_META)
    )


def is_monitored_on_event(cib: Cib, resource: str) -> bool:
    """Return whether an event may trigger the resource's monitor early."""
    return is_true(find_meta(cib, resource, MONITOR_ON_EVENT_META), True)


def restarts_on_failure(request: ActionRequest) -> bool:
    """Return whether the operation's `on-fail` asks for nothing more than a restart."""
    return request.meta.get("on_fail", "restart").lower() in _RESTARTING_ON_FAIL_VALUES


def predict_recovery(cib: Cib, monitor: ActionRequest) -> RecoveryKind:
    """Return the recovery that follows if this recurring monitor fails once more."""
    resource = monitor.resource
    if monitor.meta.get("on_fail", "").lower() in NODE_COSTING_ON_FAIL_VALUES or not is_monitored_on_event(
        cib, resource
    ):
        return "polled"
    if monitor.target_rc == OCF_PROMOTED and monitor.meta.get("promoted_max", "1") != "1":
        return "polled"  # A Galera server that is back before its peers have dropped it stalls their writes again.
    if monitor.target_rc == OCF_PROMOTED or not restarts_on_failure(monitor):
        return "lasting"
    if count_failures(cib, monitor.node, resource) + 1 < _migration_threshold(cib, resource):
        return "restart"
    stays_down = any(
        value.lower() in _STAY_DOWN_MULTIPLE_ACTIVE_VALUES
        for value in find_possible_meta(cib, resource, "multiple-active")
    )
    return "lasting" if stays_down else "move"


def read_recovery(monitor: ActionRequest) -> RecoveryKind:
    """Return the prediction that a request carries. An older cluster node sends none, and then the worst is assumed."""
    value = monitor.meta.get(RECOVERY_META)
    return cast("RecoveryKind", value) if value in get_args(RecoveryKind) else "lasting"


def may_run_elsewhere(cib: Cib, node: str, resource: str) -> bool:
    """Return whether the resource may be running on another node instead of this one.

    The other instances of a promotable clone do not count, because this node's must keep up with their data.
    """
    definition = resolved(cib).find(resource)
    if definition is not None and any(ancestor.is_promotable for ancestor in definition.lineage):
        return False
    names = (state.get("uname", "") for state in cib.status.iterchildren("node_state"))
    histories = (find_history(cib, name, resource) for name in names if name != node)
    return any(history is not None and may_be_running(history) for history in histories)


def count_failures(cib: Cib, node: str, resource: str) -> int:
    pairs = find_failcounts(cib, HistoryCleared(request_id="", node=node, resource=resource))
    return sum(parse_score(pair.get("value")) or 0 for pair in pairs if pair.get("name", "").startswith("fail-count-"))


def _migration_threshold(cib: Cib, resource: str) -> int:
    thresholds = [parse_score(value) or 0 for value in find_possible_meta(cib, resource, "migration-threshold")]
    return min((threshold for threshold in thresholds if threshold > 0), default=INFINITY)
