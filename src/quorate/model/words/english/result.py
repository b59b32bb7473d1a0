"""What a command says before a standby, move or ban, and after it has waited. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "with-standby": "with {nodes:and} in standby",
    "with-constraint": "with this constraint",
    "no-node": "{change} no node can run {names:row}",
    "cannot-start": "{node} cannot start {names:several}: {why}",
    "not-checked": "it was not checked whether {nodes:several} can start the services: {why}",
    "excluded": "on {node}: {why}",
    "not-predicted": "the effect on the services was not checked: {why}",
    "unchanged": "the cluster has finished, and each service is where it was",
    "no-answer": "there is no answer",
    "question": "Go on? No answer within {seconds} s means no (y/N)",
    "question-or-script": "Go on? This may be a script, so it goes on after {seconds} s without an answer (y/N)",
    "runs": "{names:several} {names:runs|run} on {nodes:several}",
    "promoted": "{names:several} {names:runs|run} on {nodes:several}, promoted on {promoted:several}",
    "stopped": "{names:several} {names:is|are} stopped",
    "unmanaged": "{place} (unmanaged or in maintenance: the cluster starts and stops nothing)",
    "not-there": "{name} does not run on {node}; `quorate explain {name}` says why",
    "still-there": "{name} stays on {nodes:several}; `quorate explain {name}` says why",
    "hidden": "the result is not known, because you may not read the status",
    "awaits-fencing": (
        "still waiting, because the cluster must first fence {nodes:several}. "
        "`crm status` shows how that goes, and what to do if it fails; Ctrl-C ends only this wait"
    ),
    "awaits-action": "still waiting for the {action} of {name} on {node}",
    "unknown": "the result is not known: {why}",
}
