"""The parts of the line about a service that is down: its age, its cause, the progress, and the next step."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "sentences": "{first:open}. {second}",
    "down-for": "{names:several} {names:has|have} been down for {age}",
    "unreachable-for": "{names:several} {names:has|have} been down or unreachable for {age}",
    "failed-for": "{names:several} {names:has|have} been down or faulty for {age}",
    "without-member": "{downtime}: {part} does not run on any node",
    "unpromoted": "{downtime}: no instance is promoted",
    "seconds": "{count} s",
    "minutes": "{count} min",
    "hours": "{count} hours",
    "days": "{count} days",
    "detail": ": {text}",
    "action": "The {operation} of {name} on {node}",
    "failed": "{name} failed on {node}{detail}",
    "action-failed": "{action} failed{detail}",
    "daemons-exited": "The cluster software on {node} exited",
    "fencing-requested": "The fencing of {node} was requested{detail}",
    "quorum-lost": "{nodes:several} lost quorum",
    "restarted": "All nodes went down without a clean shutdown",
    "shutdown": "{node} was asked to shut down",
    "attribute": "An attribute of {node} changed{detail}",
    "property": "A cluster property changed{detail}",
    "start-requested": "It began when {by} asked to start {names:several}",
    "changed": "It began after a change by {by}{detail}",
    "and-device-disabled": ", and the fence {devices:device|devices} {devices:several} {devices:is|are} disabled",
    "in-progress": "{action} is in progress, with a timeout of {timeout_ms:seconds}{detail}",
    "has-used": "{action} has used {used} of {timeout_ms:seconds}{detail}",
    "let-recover": "Fix the cause if it persists, but start nothing by hand: the cluster is still trying",
    "fix-and-clean-up": "Fix the cause, then run `crm resource cleanup {name}`",
}
