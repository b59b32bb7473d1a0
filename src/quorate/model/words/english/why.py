"""Why a resource runs where it does, and what would change that, for `quorate explain` and the console.

Each message describes one cause of the scheduler's decision, for example "location constraint prefer-n1 (+100)".
`tools/explain/text` fills in the placeholders from the fields of that cause:
- {subject}: what is responsible, such as the id of a constraint, or the name of an option, attribute or operation.
- {resource}, {node}: the resource and the node that the cause involves. "It" is the resource that is being explained.
- {points}: the score in parentheses, such as " (+100)", or nothing.
- {detail}: further text. Where it follows without a space, it is a suffix that begins with ": ", or nothing.
- {cause}: another of these messages, for the underlying cause.

The messages are parts of a line, so most begin in lower case.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # {detail} describes the node attribute that the constraint's rule tests
    "attribute": "{detail} on {node}: location constraint {subject}{points}",
    # stands for {value} in "health" if the node has no health attribute
    "no-attribute": "no health attribute",
    "health": "the health of {node}: {value} (node-health-strategy={subject}){points}",
    "location": "location constraint {subject}{points}",
    "together": "colocated with {resource}{points}",
    "colocation": "colocation constraint {subject} with {resource}{points}",
    "stickiness": "{subject} of {resource} favours the node on which it was last started{points}",
    "fail-count": "{subject} has reached the limit{detail}",  # {subject} is the fail count
    "failure": "{subject} failed on {node}{detail}",
    "banned-by-failure": "a failure keeps {resource} off this node until it is cleaned up or expires",
    "banned-unless-last": (
        "{resource} died right after its start here, which keeps it off this node until that is cleaned up or "
        "expires, or no other node can run it"
    ),
    "threshold": "{count} {count:failure|failures}, and migration-threshold is {threshold}",
    "operation": "{operation} of {resource}",  # stands for {subject} in "failure" and "by-failed"
    "result": "{result}: {reason}",  # the result of an operation, and the agent's exit reason
    "best": "{node} has at least as good a score{points}",
    # {detail} is the fencing problem, and {subject} the option that enables fencing
    "fencing": "{detail}, and {subject} is on",
    # No protection against split brain. An arbiter is an external tie-breaker. {subject}={detail} is a cluster option.
    "undefended": (
        "without fencing and without an arbiter, two nodes would run it at once if they lose contact "
        "({subject}={detail})"
    ),
    # {subject}={detail} is the cluster option that applies
    "quorum": "the cluster has no quorum ({subject}={detail})",
    "ticket": "ticket {resource} is {detail} (constraint {subject})",  # {detail} is the state of the ticket
    "option": "the cluster option {subject}",
    "cluster-nodes-only": "it cannot run on a remote or guest node",
    "asymmetric": "{subject} is off, and no location allows the node",  # an opt-in cluster
    "utilization": "the node has no capacity left (utilization){detail}",
    "promotion": "its agent's promotion score{points}",
    # The parts of an instance's total for promotion. In the first two, {subject} is the agent's node attribute.
    "promotion-attribute": "its agent's promotion score, in the attribute {subject}{points}",
    "promotion-unscored": "its agent has set no promotion score in the attribute {subject}{points}",
    "promotion-dependent": (
        "the preferences of {resource}, which is colocated with the promoted instance by {subject}{points}"
    ),
    "promotion-neighbour": "the promotion score of {resource} on the same node{points}",
    "promotion-target-role": "target-role of {resource} keeps it unpromoted{points}",
    "promotion-fixed": "the cluster may not change its role now{points}",
    # Why an instance is not promoted although its total is not negative.
    "promotion-tie": "the instance on {node} has the same total, and is promoted already",
    "promotion-taken": "{resource} on {node} ranks higher, and no further instance may be promoted",
    "promotion-limit": "{subject} of {resource} is 0",
    "promotion-incomplete": "its member {resource} does not run",
    "promotion-held": "the cluster holds its promotion back, because another instance may be or stay promoted",
    "promotion-stickiness": "its own resource-stickiness keeps it on this node, but does not count for the promotion",
    "no-node": "no node may run it (see below)",
    "connection": "the cluster connects to {resource}",
    "needs": "it needs {resource}, and that does not run: {cause}",
    "failed": "{resource} has failed on every node that is available: {cause}",
    "forbidden": "constraints keep {resource} from every node that is available: {subject}",
    "on-fail": "{subject} keeps {resource} stopped after its failure",
    "reconnect": "the connection to {resource} has failed, and is tried again after its {subject}",
    # the cluster is waiting for something, such as a fencing, which the end of the output names
    "waiting": "the cluster waits, and starts it only afterwards (see the last lines)",
    "unsupported": "resources inside rkt bundles are not supported",
    "node-offline": "node {node} is offline",
    "node-unclean": "node {node} is unclean and must be fenced first{detail}",
    "node-shutdown": "node {node} is shutting down",
    "standby": "node {node} is in standby ({subject})",
    "node-maintenance": "node {node} is in maintenance",
    "maintenance": "the cluster is in maintenance ({subject})",
    "shutdown-lock": "locked to {node} while that node is down (shutdown-lock)",
    "it": "it",  # stands for {resource} if the cause names none
    "unmanaged": "{subject} keeps the cluster from acting on {resource}{points}",
    "on": " on {node}",  # inserted into "by-failed" as {where}
    # inserted into "blocked" as {by}; {subject} is an operation
    "by-failed": " by the failed {subject}{where}",
    "blocked": "{resource} is blocked{by}{detail}",
    "target-role": "target-role of {resource} keeps it stopped",
    "clone-min": "order constraint {subject} needs {count} instances of {resource} first (clone-min): {detail}",
    "ordering": "order constraint {subject}: {resource} must come first and cannot",
    "clone-max": "{resource} has as many instances as clone-max allows ({count})",
    # why a clone gets no further instance on a node: all are placed elsewhere, or the node already has one
    "clone-limit": "{resource} has its instances elsewhere, or one there already",
    # {detail} describes the promotion score, which the node attribute {subject} holds
    "not-promoted": "{detail} for {resource} (attribute {subject}); its agent sets it: see the log",
    "removed": "{resource} is no longer configured",
    "multiple-active": "{resource} is active on {detail} at once ({subject})",  # {detail} lists the nodes
    "other": "{text}",  # a cause that has no message of its own
    # Conditions under which the resource would run on a node. {subject} is what would have to change.
    "if-no-constraint": "if the constraint {subject} were removed",
    # the node attribute that {subject} describes would have to change
    "if-attribute": "if that were different: {subject} on {node}",
    "if-ticket": "if this site had the ticket {subject}",
    "if-device": "if there were a fence device",
    "if-set": "if {subject} were set",
    "if-cleaned-up": "if the cause of the failures of {subject} on {node} were fixed, and then they were cleaned up",
    # the cause of the failures is known
    "if-mended": "if this were fixed: {cause}; and then the failures of {subject} on {node} were cleaned up",
    "if-not-standby": "if {node} were not in standby",
    "if-standby": "if {node} were put in standby",
    "if-online": "if {node} were online",
    "if-preferred": "if the score of {resource} on {node} were higher by {score}",
    "if-promotion-preferred": "if the total of {resource} for promotion on {node} were higher by {score}",
    "if-quorum": "if the cluster had quorum",
    # this and the next: the resource would run after some time, without any change
    "by-itself": "automatically, in {seconds} s",
    "by-itself-later": "automatically, in {minutes} minutes",
    "if-both": "{first}, and {second}",
}
