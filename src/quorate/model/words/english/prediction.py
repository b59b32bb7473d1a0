"""The messages of predictions: what an action or a fault would do, and what was assumed."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "nothing can be predicted, because there is no node {node}",
    "no-resource": "nothing can be predicted, because there is no resource {resource}",
    "request-fails": "no fence device can fence {node}, so the request would fail",
    "cannot-fence": "no fence device can fence {node}, so its services wait until an operator confirms that it is off",
    "successor-assumed": "it is assumed that the replica on {node} is able to become the primary",
    "locked": "{names:listed} {names:waits|wait} for {node} to come back (shutdown-lock)",
    "locked-until": "{names:listed} {names:waits|wait} for {node} to come back, for {seconds} s at most (shutdown-lock-limit)",
    "not-stopped": "this action does not stop {resource}, so its stop cannot fail",
    "votes-assumed": "the votes are not known, so each node is assumed to have one, and arbiters are not counted",
    "loop": "the constraints of {names:several} form a cycle: {links:row}",
    "loop-order": "{then} after {first} ({name})",
    "loop-group": "the order of the members of {name}",
    "loop-apart": "{one} apart from {other} ({name})",
    "unsettled": "the cluster would still be acting after {count} transitions, so the final places are not known",
    "successor-unknown": (
        "the store's other node is not known, so it is not known whether a replica takes over from {node}"
    ),
    "moves": "{names:listed} {names:moves|move} from {origins:listed} to {targets:listed} ({outage})",
    "restarts": "{names:listed} {names:restarts|restart} on {targets:listed} ({outage})",
    "migrates": (
        "{names:listed} {names:migrates|migrate} from {origins:listed} to {targets:listed} without an interruption"
    ),
    "starts": "{names:listed} {names:starts|start} on {targets:listed}",
    "unpromoted": "{names:listed} {names:is|are} demoted on {origins:listed}, and no other node can be promoted",
    "blocked": "{names:listed} will be blocked on {origins:listed} until an operator acts",
    "failed": "what this does to the services is not known, because the prediction has failed ({why})",
    "not-timed": "outage not timed",
    "outage": "outage of about {seconds} s",
    "primary-stays": (
        "{node} has a primary that is elected through the store. It stays there, and services that follow it "
        "cannot run while {node} is in standby. Move it first (for Patroni: `patronictl switchover`)"
    ),
    "primary-lost": (
        "{node} has a primary that is elected through the store. Nobody can write until another one is elected. "
        "Move it first (for Patroni: `patronictl switchover`)"
    ),
    "and-also": "{first}. {second}",
    "advice-interrupts": "`{command}` would interrupt {names:several}, so choose a time for it",
    "advice-has-primary": "{primary}, and only then run `{command}`",
    "advice-unchecked": "It was not checked whether `{command}` would interrupt a service",
    "keep-leader-rule": (
        "Its place depends on the primary that is elected through the store. Keep that rule, and check the other "
        "node with `quorate store status`"
    ),
    "stop-lost": (
        "{node} has not stopped cleanly: it was lost or fenced. `quorate explain --incident` says what happened"
    ),
    "stop-unanswered": ("the cluster has not answered, so it is not known whether {node} stops; `crm status` shows it"),
}
