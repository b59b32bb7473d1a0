"""Scheduler warnings: invalid values, constraints that cannot be met, and nodes that cannot be fenced.

They appear in the log and in the output of `crm_verify`. The first four are Pacemaker's own texts. In the messages
about constraints, {name} is the id of the constraint.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "cannot-fence": "The state of {node} is uncertain, and the cluster cannot fence it",
    "no-integrity": (
        "Without working fencing, a lost node may still run services and write to shared data. "
        "Set up a fence device, and try it"
    ),
    "no-quorum-fencing": (
        "This partition has no quorum, so it fences no lost node. "
        "Bring more nodes back; no-quorum-policy=ignore would lift this protection"
    ),
    "no-fencing-device": (
        "No resource will start: fencing is on, but there is no fence device. Add one. Setting fencing-enabled=false "
        "ends this check too, but then two nodes can write to the same data"
    ),
    "held": (  # a resource stays blocked, because its node has left and cannot be fenced
        "{resource} is not started elsewhere: {node} left the cluster while it ran there; start the cluster software there, or if "
        "the machine is off, see `crm status`"
    ),
    "node-incomplete": "a <node> needs an id and a uname",
    "node-ping": "node {node} is of type 'ping', which is no longer supported",
    "state-without-id": "a <node_state> without an id is ignored",
    "state-unknown": "node '{node}' is in the status section, but not in the configuration",
    # this and the next: resource discovery settings that have no effect
    "discovery-cluster": "resource-discovery-enabled is for remote and guest nodes; it is ignored on cluster node {node}",
    "discovery-remote": "resource-discovery-enabled is ignored on remote node {node}, since fencing is disabled",
    "shutdown-blocked": "cannot shut down {node} because {resource} cannot be stopped",
    "no-configuration": "the CIB has no <configuration>",
    "option": "cluster option {problem}",
    "option-default": "cluster option {problem}; using {default}",
    "id-ref": "id-ref='{reference}' names no <{element}>",
    "rule": "{problem}; it counts as not met",
    "no-date": "'{value}' is not a date",
    # an invalid utilization value
    "amount": "utilization {name} of {owner}: '{value}' is not a whole number; it counts as 0",
    "expression": "expression '{name}': '{value}' is not a valid {type}; it is compared as text",
    # an invalid duration
    "span": "{name} of {owner}: '{value}' is not a duration (such as 10min); it counts as 0",
    "operation-time": "operation {operation} of {owner}: {name} '{value}' is not a duration (such as 30s); {effect}",
    # Inserted into "operation-time" as {effect}.
    "interval-counts": "it counts as 0, so the operation is not repeated",
    "timeout-counts": "the default of 20s applies",
    "delay-counts": "it counts as 0",
    "op-twice": "operation {operation} with interval {interval_ms} ms of {resource} is configured twice",
    "op-recurring": "{operation} of {resource} cannot recur; it is ignored",
    "operation-role": "operation {name}: '{role}' is not a role",
    "on-fail": "'{value}' is not a valid value for on-fail (resource {resource}, {operation})",
    "on-fail-fence": "on-fail=fence of {resource} needs fencing; it stops instead",
    "on-fail-stop": "on-fail={value} makes no sense for the stop of {resource}",
    "on-fail-demote": "on-fail=demote is only valid for promote and for recurring monitors of the Promoted role ({resource}, {operation})",
    "without-id": "a <{element}> without an id",
    "resource-twice": "there is more than one resource '{resource}'; the later one is ignored",
    "no-template": "'{resource}' uses template '{template}', which does not exist",
    "meta-value": "'{value}' is not a valid value for {name} (resource {resource})",
    "meta-number": "'{value}' is not a number: {name} of {resource} counts as 0",
    "threshold": "migration-threshold of {resource} must not be negative",
    "requires": "'{value}' is not a valid value for requires (resource {resource}); using {instead}",
    "requires-fencing": "{resource} requires fencing, but fencing is disabled",
    "unfencing-of-device": "requires=unfencing of {resource}: a fence device cannot have that; using quorum",
    "unfencing-disabled": "requires=unfencing of {resource}: fencing is disabled; using quorum",
    "clone-empty": "{clone} has nothing to clone",
    "clone-promotable": "{clone} is ignored: only OCF agents can be promoted",
    "clone-unique": "{clone} cannot be globally unique: only OCF agents tell instances apart",
    # {wanted} instances are configured, which is more than the limit {most}
    "instances-max": "{resource} has {most} instances, and not {wanted}: no cluster can run more",
    "clone-node-max": "clone-node-max of the anonymous clone {clone} is treated as 1",
    "clone-notify": "notify of {resource} has no effect; to get notifications, set it on the clone {clone}",
    "bundle-container": "bundle {bundle} needs a container with an image",
    "bundle-network": "bundle {bundle}: the primitive inside needs ip-range-start or control-port",
    "bundle-address": "bundle {bundle}: '{address}' is not an address",
    "reference": "constraint '{name}' names resource '{resource}', which does not exist",
    "constraint-resource": "{kind} constraint '{name}' names resource '{resource}', which does not exist",
    "constraint-node": "location constraint '{name}' names node '{node}', which does not exist",
    "constraint-role": "constraint '{name}': '{role}' is not a role",
    "constraint-score": "{kind} constraint '{name}': '{score}' is not a score",
    "constraint-side": "{kind} constraint '{name}' has no '{side}'",  # {side} is the missing XML attribute
    "constraint-itself": "{kind} constraint '{name}' is between {resource} and itself and has no effect; remove it",
    "discovery": "'{value}' is not a valid value for resource-discovery",
    "location-pattern": "location constraint '{name}': '{pattern}' is not a pattern ({error})",
    "location-rule-met": "location constraint '{name}', rule '{rule}': {problems:clauses}; the rule counts as met",
    "location-rule-not-met": "location constraint '{name}', rule '{rule}': {problems:clauses}; the rule counts as not met",
    # both sides are sets of resources
    "colocation-collections": "colocation constraint '{name}' is ignored: both sides are templates or tags; use a colocation set",
    "colocation-symmetrical": "colocation constraint '{name}': symmetrical is ignored",
    "colocation-loop": (
        "colocation constraints form a loop ({names:row}) between {resources:row}: the loop is redundant; remove "
        "one of the constraints"
    ),
    "colocation-contradiction": (
        "colocation constraints '{one}' and '{other}' contradict each other: {dependent} and {primary} must and must not be on one node; "
        "remove one of them"
    ),
    "order-loop": (
        "order constraints form a loop ({names:row}) between {resources:row}: none of them will ever start; remove or reverse one of the "
        "constraints"
    ),
    "plan-cycle": "the actions {actions:row} wait for one another, so none of them will run; check the order constraints",
    "probe-cycle": (
        "'{resource}' waits for its probe on remote node {node}, whose connection is ordered after it; if it never runs there, "
        "add a location constraint for it on {node} with the score -INFINITY and resource-discovery=never"
    ),
    # {first} and {then} are actions
    "optional-loop": (
        "optional order constraint '{name}' is part of a loop: if its resources start or stop together, {then} may not wait for {first}; "
        "set symmetrical=false if only its reverse half is in the loop, or remove a constraint"
    ),
    # {first} and {then} are actions
    "order-waived": (
        "optional order constraint '{name}' is not kept: {then} does not wait for {first}, because that wait would never end; "
        "check the order constraints for a loop"
    ),
    "order-kind": "order constraint '{name}': '{kind}' is not a kind; using Mandatory",
    "order-instance": "order constraint '{name}': {resource} is not a clone",
    "order-inverse": "order constraint '{name}' has no inverse",
    "order-symmetrical": "order constraint '{name}' cannot be symmetrical with kind Serialize",
    # {resource} runs inside the guest node that the resource {guest} provides
    "guest-ordering": "{resource} runs in a guest of {guest}: it cannot be ordered with it",
    "no-ticket": "ticket constraint '{name}' names no ticket",
    "loss-policy": "ticket constraint '{name}': '{policy}' is not one of {policies:row}",
    "loss-policy-fence": "ticket constraint '{name}': loss-policy=fence needs fencing; using stop",
}
