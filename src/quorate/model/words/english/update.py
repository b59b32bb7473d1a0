"""How an update of the nodes stands, why it has stopped, and why one is refused."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "runs": "An update runs: {doing} ({done} of {count} {count:node is|nodes are} done)",
    "surveying": "the nodes look for new packages",
    "planned": "{by} reads the plan",
    "fetching": "the nodes download their packages",
    "waiting": "it waits until the cluster is at rest",
    "clearing": "{node} checks that the cluster can do without it",
    "emptying": "the services leave {node}",
    "installing": "{node} leaves the cluster, installs, and comes back",
    "checking": "{node} checks that it could start the services",
    "returning": "{node} takes services again",
    "watching": "the services on {node} are watched",
    "finishing": "the services go where the configuration wants them",
    "and-then-ends": "{doing}; the run ends when {node} is back",
    "awaits-window": "An update waits for its window, {window}",
    "awaits-release": (
        "An update waits, because the release of {nodes:listed} is too old for it. \nUpgrade there, or type `quorate update abandon`"
    ),
    "is-held": "An update is held after {done} of {count} nodes. \nWhen you have looked at them, type `quorate update resume`",
    "is-stopped": "An update has stopped: {cause}{left}. \nMend that, then type `quorate update resume` or `quorate update abandon`",
    "stays-empty": ". {node} takes no services",
    "unchecked": ". {node} has new packages, and has not passed all checks",
    "is-done": "The update of {count} {count:node|nodes} is done",
    "is-abandoned": "The update was abandoned after {done} of {count} {count:node|nodes}",
    "is-rebooting": "{node} reboots, as its system has asked. Other reboots wait until it is back",
    "fenced": "{node} is being fenced",
    "missing": "{node} is not in the cluster",
    "booted": "{node} has booted unexpectedly",
    "failed": "{service} has failed on {node} (`crm resource cleanup {service}` forgets that)",
    "maintained": "the cluster is in maintenance mode",
    "lost-again": "{node} was lost after its update",
    "fails-there": "{service} has failed on {node} after its update (`quorate explain {service}`)",
    "silent": "the updater of {node} does not answer (on {node}: `systemctl start quorate-updater`)",
    "told": "{node}: {problem}",
    "slow": "{node} has not done its step within {seconds} s",
    "window-over": "the window is too short for {node}",
    "restless": "the cluster has not come to rest within {seconds} s",
    "no-place": "{services:several} did not start on another node than {node}",
    "not-empty": "{node} was not empty after {seconds} s",
    "not-installed": "the update of {node} has failed: {problem}",
    "was-abandoned": "it was abandoned before {node} began",
    "late": "{node} is not back after {seconds} s, and its packages may be half installed",
    "interrupted": "the installation on {node} was interrupted, and its packages may be half installed",
    "down": "{services:several} {services:does|do} not run any more",
    "no-run": "There is no such update; `quorate update status` shows the last one",
    "not-stopped": "The update has not stopped; `quorate update status` shows what it does",
    "only-planned": "This update was never begun; type `quorate update abandon`, and begin again",
    "another": "Another update by {by} is not over; `quorate update status` shows it, and `quorate update abandon` ends it",
    "reboots": "{node} reboots at the moment; begin when it is back",
    "no-node": "There is no node {node} to update; there {nodes:is|are} {nodes:several}",
    "not-well": "The cluster is not well enough for an update: {cause}",
    "too-old": "The release of {nodes:listed} is too old for this update; upgrade quorate there by hand first",
    "overtaken": "The update has just changed; try again",
    "unmanaged": "{services:several} on {node} {services:is|are} not managed, so the node cannot be emptied; end the maintenance first",
    "only-place": (
        "{services:several} can run on no other node than {node}; `quorate explain {first}` says why, and `--may-stop {first}` accepts the "
        "outage"
    ),
    "no-successor": (
        "{services:several} can be promoted on no other node than {node}; `quorate explain {first}` says why, and `--may-stop {first}` "
        "accepts the outage"
    ),
    "no-quorum": (
        "Without {node} the cluster has no quorum, and {services:several} would stop; add a node or an arbiter, or accept the outage with "
        "`--may-stop {first}`"
    ),
}
