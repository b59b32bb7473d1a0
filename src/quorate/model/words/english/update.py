"""The progress of a rolling update, the reasons why it has stopped, and the reasons for refusing one.

`core/update` creates them. A run is one update of the whole cluster, and the updater is the process that installs the
packages on a node. {by} is the user who started the run, and {first} is the first of {services}.

A line break in a template marks the start of the remedy. Format specs such as {names:several} or {names:is|are} are
explained in `model.words`.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # {doing} is the current step
    "runs": "An update runs: {doing} ({done} of {count} {count:node is|nodes are} done)",
    # Inserted into "runs" as {doing}.
    "surveying": "the nodes are checking for new packages",
    "planned": "{by} is reviewing the plan",
    "fetching": "the nodes are downloading their packages",
    "waiting": "it is waiting until the cluster is idle",
    # a check that stopping {node} would cost neither quorum nor a service
    "clearing": "{node} checks that the cluster can do without it",
    "emptying": "services are moving off {node}",
    "installing": "{node} leaves the cluster, installs, and comes back",
    "checking": "{node} checks that it could start the services",
    "returning": "{node} accepts services again",
    "watching": "the services on {node} are being observed",
    "finishing": "the services are moving to their configured nodes",
    "and-then-ends": "{doing}; the run ends when {node} is back",  # wraps {doing} if the run is ending
    # {window} is the configured maintenance window
    "awaits-window": "An update waits for its window, {window}",
    # some nodes run a quorate version that is too old for this update
    "is-held": (
        "An update is paused after {done} of {count} nodes. \nWhen you have checked them, run `quorate update resume`"
    ),
    "is-stopped": (
        "An update has stopped: {cause}{left}. \nFix that, then run `quorate update resume` or `quorate update abandon`"
    ),
    # The state in which the stopped update has left a node. Inserted into "is-stopped" as {left}.
    "stays-empty": ". {node} runs no services",
    "unchecked": ". {node} has new packages, and has not passed all checks",
    "is-done": "The update of {count} {count:node|nodes} is done",
    "is-abandoned": "The update was abandoned after {done} of {count} {count:node|nodes}",
    "is-rebooting": "{node} is rebooting at the request of its operating system. Other reboots wait until it is back",
    # Why an update stops or cannot start. Inserted into "is-stopped" and "not-well" as {cause}.
    "fenced": "{node} is being fenced",
    "missing": "{node} is not in the cluster",
    "booted": "{node} has rebooted unexpectedly",
    "failed": "{service} has failed on {node} (`crm resource cleanup {service}` clears that)",
    "maintained": "the cluster is in maintenance mode",
    "lost-again": "{node} was lost after its update",
    "fails-there": "{service} has failed on {node} after its update (`quorate explain {service}`)",
    "silent": "the updater of {node} does not answer (on {node}: `systemctl start quorate-updater`)",
    "told": "{node}: {problem}",  # a problem that the node has reported
    "slow": "{node} has not completed its step within {seconds} s",
    # the maintenance window would end before {node} is done
    "window-over": "the window is too short for {node}",
    "restless": "the cluster has not become idle within {seconds} s",
    # drained services found no other node
    "no-place": "{services:several} did not start on any node other than {node}",
    "not-empty": "{node} still ran services after {seconds} s",
    "not-installed": "the update of {node} has failed: {problem}",
    "was-abandoned": "it was abandoned before {node} began",
    "late": "{node} is not back after {seconds} s, and its packages may be half installed",
    "interrupted": "the installation on {node} was interrupted, and its packages may be half installed",
    "down": "{services:several} {services:does|do} not run any more",
    # What the updater of a node reports about its packages.
    "rpm-interrupted": "an earlier installation was interrupted, and rpm cannot resume it; complete it with `{command}`",
    "rpm-duplicates": (
        "an earlier installation has left two versions of a package installed; complete it with `{command}`"
    ),
    "file-replaced": "{path} was replaced or removed by its package; your version is {saved}",
    "plan-outdated": "{problem}; if the source no longer has the planned versions, abandon the update and start again",
    # Why a request to start or control an update is refused.
    "no-run": "There is no such update; `quorate update status` shows the last one",
    "not-stopped": "The update has not stopped; `quorate update status` shows what it does",
    "only-planned": "This update was never started; run `quorate update abandon`, and start again",
    "another": (
        "Another update by {by} is in progress; `quorate update status` shows it, and `quorate update abandon` ends it"
    ),
    "reboots": "{node} is rebooting; start when it is back",
    "no-node": "There is no node {node} to update; there {nodes:is|are} {nodes:several}",
    "not-well": "The cluster is not healthy enough for an update: {cause}",
    "too-old": "The release of {nodes:listed} is too old for this update; upgrade quorate there by hand first",
    "overtaken": "The update has just changed; try again",  # a concurrent change came first
    "unmanaged": (
        "{services:several} on {node} {services:is|are} not managed, so the node cannot be drained; end the "
        "maintenance first"
    ),
    "only-place": (  # This and the next two: updating {node} would cause an outage.
        "{services:several} can run only on {node}; `quorate explain {first}` says why, and `--may-stop {first}` "
        "accepts the outage"
    ),
    "no-successor": (
        "{services:several} can be promoted only on {node}; `quorate explain {first}` says why, and `--may-stop "
        "{first}` accepts the outage"
    ),
    "no-quorum": (
        "Without {node} the cluster has no quorum, and {services:several} would stop; add a node or an arbiter, or accept the outage with "
        "`--may-stop {first}`"
    ),
    "awaits-switchover": (
        "An update waits for a switchover, because {node} has a primary that is elected through the store. \nMove "
        "it (for Patroni: `patronictl switchover`), and the update continues by itself"
    ),
    "has-primary": (
        "{node} has a primary that is elected through the store; move it first (for Patroni: `patronictl switchover`)"
    ),
}
