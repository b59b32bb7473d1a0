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
    "restarted": "Every node of this partition has booted without a clean shutdown",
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
    "fix-all": "Fix the causes, then run:",
    "repair-device": (
        "Check the address, the password and the network of the device until `stonith_admin --query {device}` "
        "succeeds, then run:"
    ),
    "raise-timeout": "If the {operation} of {name} only needs more time, raise its timeout:",
    "move-away": (
        "Fix the cause on {node}. Meanwhile, move {name} to another node (`crm resource clear {name}` undoes that):"
    ),
    "needs-disabled": "The service {name} needs {needed}, which an administrator has stopped",
    "needs-failed": "The service {name} needs {needed}, which has failed",
    "not-managed": (
        "The cluster does not recover {names:it|them}, because {names:it is|they are} unmanaged or in maintenance"
    ),
    "not-monitored": (
        "No monitor runs during maintenance, so it is unknown whether {names:several} still {names:runs|run}"
    ),
    "start-unseen": "To avoid that, start quorate on {nodes:several} now",
    "check-interface": "Configure the interface on that node, or correct the address's parameters `nic` and `ip`",
    "crash-loop": "{name} keeps crashing on {node} ({count} {count:time|times}{earlier}), and runs only briefly after each restart{detail}",
    "earlier-crashes": ", after {count} on {node}",  # Inserted into "crash-loop" as {earlier}.
}
