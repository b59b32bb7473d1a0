"""What a node knows of the processes of its services."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "held": "{resource} is down on {node}. It may be restarting, so the cluster waits a moment, at most until the next regular monitor",
    "left-running": "Stopping {resource} on {node} left processes running that may serve others: {processes:row}",
    "check-left-running": "Check them on {node}. A shared helper may stay. If one is the service itself, kill it and fix the agent",
    "polled": "Nothing tells {node} at once when {resource} ends: it is noticed by the next monitor, so keep the interval short",
}
