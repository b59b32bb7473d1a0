"""What the status, the doctor and `explain` say about services that start or heal by themselves."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "retry": "it may start on {node} again in {seconds} s",
    "overdue": "{node} keeps probing it, and lifts the ban as soon as a start could help and would disturb nothing",
    "fix": "Fix the cause. No cleanup is needed: {retry}",  # {retry} is "retry" or "overdue"
    "runs": "the service runs, although its start has failed",  # why a stop was not executed
    "service-down": "{resource} is not seen to run on {node}",
    "service-unstable": "{resource} has failed on {node}, and has not run steadily there since",
    "awaits": "it starts as soon as {resource} runs",
    "after-fencing": "It can start on {node} only after the fencing of {nodes}",
    "after-action": "It can start on {node} only after the {operation} of {resource}",
}
