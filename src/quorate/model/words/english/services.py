"""Messages about the processes of a node's services."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # a service's process has exited, and the cluster holds back the failure for a moment
    "held": "{resource} is down on {node}. It may be restarting, so the cluster waits a moment, at most until the next regular monitor",
    "left-running": "Stopping {resource} on {node} left processes running that may serve others: {processes:row}",
    "check-left-running": "Check them on {node}. A shared helper may stay. If one is the service itself, kill it and fix the agent",
    "polled": (  # only the monitor can detect an exit
        "{node} is not notified when {resource} exits: only the next monitor detects it, so keep the interval short"
    ),
}
