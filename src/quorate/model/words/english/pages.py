"""Headings, labels, buttons and notices of the web console's pages.

{at} is a time, and {span} is a duration. An arbiter is a third party, such as a lock service, that helps to decide
which partition may continue. The store is quorate's two-node key-value store. A "proof" is the result of simulating
every single fault, as `quorate prove` does. Format specs such as {names:several} or {names:is|are} are explained in
`model.words`.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "skip": "Skip to the content",
    "way": "Where you are",  # the screen-reader label of the navigation
    "navigation": "Main pages",
    "history": "History",
    "overview": "Overview",
    "seen": "As {node} sees it at",  # followed by the time
    "zone": "Times are in {zone}. Configuration {version}",
    "leave": "Log out",  # the logout button
    "again": "Reload this page",
    "old": "{node} does not answer.",  # this and the next two are shown when the page is out of date
    "old-since": "This page shows the cluster as it was at",
    "old-others": "Try another node:",
    "instant": "less than 1 s",  # this and the next four are durations
    "seconds": "{count} s",
    "minutes": "{count} min",
    "hours": "{count} h",
    "days": "{count} days",
    "row": "{names:row}",
    "more": "{count} more",
    "time-left": "{left} left, until {until}",
    "may-not-answer": "You may view this, but not answer.",
    "outage-details": "Details",
    "show-service": "Show {name}",
    "fix-first": "After you have fixed the cause:",
    "until-fixed": "Until the cause is fixed:",
    "stop-first": "First check what still runs there, and stop it by hand. Then:",
    "failed-here": "Has failed here",
    "times-before": "{count} {count:time|times} before",
    "times-in-all": "{what} ({count} times in all)",
    "going-on": "{at}: {what}",  # a link to an ongoing incident
    "earlier": "Earlier incidents",
    "lasted": "{at}, lasted {span}",
    "services": "Services",
    "no-services": "No services are configured yet.",
    "more-services": "{count} more, all healthy",
    "fence-devices": "Fence devices",
    "nodes": "Nodes",
    "more-nodes": "{count} more, all online",
    "picture": "Nodes and the links between them",
    "links-down": "{names:Link|Links} down: {names:row}",
    "arbiters": "Arbiters",
    "runs": "Runs on {nodes:several}",  # This and the following entries describe the state of a service.
    "promoted": "Promoted on {nodes:several}",
    "also": "{one}, {other}",  # joins two descriptions
    "unpromoted": "unpromoted on {nodes:several}",
    "starting": "Starting",
    "stopping": "Stopping",
    "starts-on": "Starting on {nodes:several}",
    "stops-on": "Stopping on {nodes:several}",
    "partly": "Partly running",
    "partly-on": "Partly running. {places}",
    "stopped": "Not running",
    "disabled": "Stopped on purpose",
    "failed": "Failed",
    "blocked": "Failed and blocked: the cluster takes no further action",
    "unknown": "State unknown",
    "unwatched": "In maintenance: the cluster does not monitor it",
    "unmanaged": "Not managed: the cluster neither starts nor stops it",
    "has-failed": "Running again after {count} {count:failure|failures}",
    "node-online": "Online",  # This and the following entries describe the state of a node.
    "node-joining": "Joining",
    "node-absent": "Lost",
    "node-fencing": "Being fenced",
    "node-off": "Off",
    "node-since": "{state} since {at}",
    "node-standby": "Standby: runs no services",
    "node-maintenance": "In maintenance",
    "health-red": "Its health is red",
    "health-yellow": "Its health is yellow",
    "memory": "It needs {needed} of {total} GiB of memory",
    "memory-most": "The service that needs the most is {name}, with {needed} GiB",
    "has-primary": "According to the store, a primary runs on it, such as that of a database",
    "has-claims": "It has claimed names in the store",
    "is-dc": "It is the DC: it decides for the cluster",
    "is-remote": "A remote node: it runs services and has no vote",
    "is-guest": "A guest node: it is a virtual machine of the cluster, runs services and has no vote",
    "runs-nothing": "Nothing runs here.",
    "links": "Links",
    "link-up": "Up, as seen from {node}",
    "link-off": "Down, because the node is off",
    "link-down": "Down, as seen from {node}",
    "attributes": "{count} {count:attribute|attributes}",
    "arbiter-granted": "Lets this partition run the services",
    "arbiter-free": "Answers, and is not needed",
    "arbiter-refused": "Does not allow a failover to this partition",
    "arbiter-postpones": "Delays a failover",
    "arbiter-silent": "Does not answer",
    "arbiter-unknown": "Not asked yet",
    "failures": "Failures",
    "failure": "{operation} on {node}: {reason}",
    "where": "Where it can run",
    "chosen": "Preferred node",
    "possible": "Can run here",
    "forbidden": "May not run here",
    "unavailable": "Not available",
    "runs-here": "Runs here",
    "may-run-here": "May still run here",
    # the heading of the changes that would let the service run on a node
    "would-help": "It would run here:",
    "inside": "Inside",  # the heading of the members of a resource
    "agent": "Agent {agent}",
    # Reasons for a resource's placement. "It" is the resource, and {resource} is another resource or a ticket.
    "why-forbids": "The constraint {subject} forbids it",
    "why-against": "The constraint {subject} lowers its score",
    "why-for": "The constraint {subject} raises its score",
    "why-colocation": "It is colocated with {resource}",
    "why-together-not": "{resource} cannot run here, and they are colocated",
    "why-apart": "The constraint {subject} with {resource} lowers its score",
    "why-stickiness": "Stickiness favours this node, where it was last started",
    "why-fail-count": "It has failed too often on {node}",
    "why-best": "{node} is at least as good",
    "why-offline": "{node} is offline",
    "why-unclean": "{node} must be fenced first: its state is unknown",
    "why-shutdown": "{node} is shutting down",
    "why-standby": "{node} is in standby",
    "why-maintenance": "The cluster is in maintenance",
    "why-maintenance-node": "{node} is in maintenance",
    "why-target-role": "It was stopped by an administrator (target-role)",
    "why-ticket": "The ticket {resource} does not allow it",
    "why-quorum": "This partition has no quorum",
    "why-no-node": "No node may run it",
    "why-asymmetric": "No constraint allows it here",
    "why-utilization": "The node has no capacity left for it",
    "why-shutdown-lock": "It waits for {node} to come back",
    "why-promotion": "It is chosen for promotion",
    "why-waiting": "The cluster waits for something else first",
    "why-removed": "It is no longer configured",
    "acts": "What you can do",  # the heading of the action buttons
    # Button labels.
    "do-cleanup": "Clean up the failures",
    "do-move-here": "Move it here",
    "do-move-away": "Move it away",
    "do-clear": "Clear earlier moves",
    "do-start": "Start",
    "do-stop": "Stop",
    "maintained-all": "The whole cluster is in maintenance. It ends for all nodes and services at once.",
    "maintained-node": "{node} is in maintenance, and so is everything that runs there.",
    "busy": "You have sent too many requests. This page shows its last state, and updates again in a moment.",
    "do-maintenance": "Begin maintenance",
    "do-maintenance-off": "End maintenance",
    "do-standby": "Put into standby",
    "do-standby-off": "End standby",
    "do-confirm": "Confirm that it is off",
    "do-reboot": "Fence (reboot)",
    "do-off": "Fence (power off)",
    # Titles of the confirmation pages.
    "act-standby": "Put {node} into standby",
    "act-standby-off": "End the standby of {node}",
    "act-maintenance": "Begin maintenance of {name}",
    "act-maintenance-off": "End maintenance of {name}",
    "act-maintenance-all": "Begin maintenance of the whole cluster",
    "act-maintenance-all-off": "End maintenance of the whole cluster",
    "act-move": "Move {resource} to {node}",
    "act-move-away": "Move {resource} away",
    "act-clear": "Clear earlier moves of {resource}",
    "act-cleanup": "Clean up the failures of {resource}",
    "act-cleanup-all": "Clean up all failures",
    "act-start": "Start {resource}",
    "act-stop": "Stop {resource}",
    "act-reboot": "Fence {node} (reboot)",
    "act-off": "Fence {node} (power off)",
    "act-confirm": "Confirm that {node} is off",
    # Explanations on the confirmation pages.
    "about-standby": "Its services move to other nodes. The node stays in the cluster and keeps its vote.",
    "about-maintenance": (
        "The services keep running, but the cluster does not monitor them: it will not restart or move them until "
        "maintenance ends."
    ),
    "about-cleanup": "The cluster clears the failures and probes what is running. Then it may restart what has failed.",
    "about-clear": "An earlier move keeps a resource on a node, or away from one. After this, the cluster chooses the node again.",
    "about-fence": "{node} loses its power without warning. What runs there stops at once, and starts elsewhere if it can.",
    # this and the next explain the answers "fail over now" and "do not fail over"
    "about-now": "The cluster stops waiting. Fencing or an arbiter must still confirm that {node} runs nothing.",
    "about-no": "What ran on {node} is not started elsewhere, until somebody decides otherwise.",
    "about-confirm": (
        "Do this only if you know that {node} is powered off. If it still runs, two nodes write the same data, and "
        "the data is lost."
    ),
    "ask-title": "What would happen",
    "ask-behind": "?",  # follows the title of a confirmation page
    "back": "Back",
    "cancel": "Cancel",
    "type": "Type {text} to confirm",
    "keep-there": "Keep it there",
    "keep-away": "Keep it away",
    "until-clear": "until cleared",
    "nothing-yet": "Nothing has been done yet. If the effects have changed by the time you press the button, "
    "nothing is done, and the new effects are shown.",
    # the preview is out of date
    "overtaken": "Nothing was done: the cluster has changed meanwhile. This is what would happen now.",
    "not-done": "Nothing was done.",
    "each-away": "How long each service is unavailable",  # the heading of the expected outages
    "steps": "{count} {count:step|steps} of the cluster",
    "difference": "Configuration changes",
    "change": "Change",
    "change-ask": "{name}?",
    "change-by": "Prepared by {user} at {at}",
    "stale": "The configuration has changed since this was prepared. Prepare it again.",
    "commit": "Apply the change",
    "drop": "Discard it",
    "downtime": "{resource} was down for {most} s",
    "downtime-range": "{resource} was down for {least} to {most} s",
    "log-elsewhere": "The failure was on {node}. To read its log, run there:",
    "forgotten": "The cluster does not list this incident any more.",
    "incident": "Incident",
    "goes-on": "Began at {at}, {span} ago, and is ongoing",
    "time-line": "Timeline",
    "events": "What happened",
    "proof": "What if something fails?",
    "proof-about": (
        "The console simulates every single fault on a model of this cluster. Nothing real is started, stopped or "
        "fenced. This takes from a few seconds to a few minutes."
    ),
    "proof-runs": (
        "The simulation of every single fault has been running since {at}. This page shows the result when it is ready."
    ),
    "proof-good": "After every fault the services run again",
    # some faults need an operator
    "proof-grave": "{count} {count:fault stops|faults stop} services until an operator intervenes",
    "proof-worse": "With this change, {count} {count:fault ends|faults end} worse than now",
    "proof-better": "With this change, no fault ends worse than now, and some end better",
    "proof-same": "With this change, every fault ends as it does now",
    "proof-at": "{count} faults, simulated at {at}",
    "proof-old": "The configuration has changed since.",
    "proof-powerless": "Fencing does not work:",  # followed by the reason
    "proof-maintained": (
        "The cluster is in maintenance: until that ends, it recovers from no fault. This is what happens afterwards."
    ),
    "proof-without": "Not simulated: {names}",
    "do-prove": "Simulate every fault",
    "do-prove-again": "Simulate every fault again",
    "faults": "Faults",
    "more-faults": "{count} more {count:fault|faults}",
    # Outcomes of a simulated fault.
    "end-unsafe": "A service would run on two nodes at once, or lose writes",
    "end-all-down": "All services would be down",
    "end-stays-down": "Services would stay down until an operator intervenes",
    "end-at-risk": "It ends well only by luck",
    "end-outage": "Services are unavailable for about {span}",
    "end-survives": "No service is interrupted",
    "end-not-played": "This could not be simulated",
    # {end} is the outcome with the change, and {was} the outcome without it
    "worse": "Worse: {end} (now: {was})",
    "better": "Better: {end} (now: {was})",
    # Titles of error pages, by HTTP status.
    "status-400": "This cannot be done",
    "status-403": "You may not do this",
    "status-404": "Not found",
    "status-409": "This cannot be done at present",
    "status-412": "The cluster has changed meanwhile",
    "status-503": "The cluster does not answer",
    "status-504": "It is not known yet whether this was done",
    "send-again": "reload this page, and let the browser resubmit the form. Nothing is done twice.",
    "remedy": "What to do:",
}
