"""Self-fencing promises: what a node promises and why, and what prevents a promise.

A promise is a node's guarantee that it runs no service a stated time ({off_ms}) after it is cut off from a majority of
the votes. The feeder is the process that feeds the watchdog and enforces the promise. An arbiter is a third party that
may have votes, and the engine is the membership layer.

A line break in a template marks the start of the remedy. Format specs such as {names:several} or {names:is|are} are
explained in `model.words`.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # Promises, inserted as {promise} after the name of a node.
    "by-watchdog": "is reset by its watchdog if it is cut off for {off_ms:seconds} and still runs a service ({why})",
    "by-feeder": "reboots itself, without a watchdog, if it is cut off for {off_ms:seconds} and still runs a service ({why})",
    "nothing": "does not self-fence ({why})",
    # Inserted into a promise as {why}: what determined its time, or why there is no promise. "The token" is token_ms.
    "why-unknown": "it has not stated why",
    "why-auto": "failover-time=auto",
    "why-failover-time": "set by failover-time",
    "why-clean-stop": "time for a clean stop",
    "why-watchdog-timeout": "set by stonith-watchdog-timeout",
    "why-too-short": "the shortest time that resets no healthy node",
    # What makes the time longer than usual.
    "limit-token": "{why}, lengthened for token_ms",
    "limit-watchdog": "{why}, lengthened for the watchdog's timeout_ms",
    "limit-lease": "{why}, lengthened for the arbiter's lease",
    "why-slow-watchdog": "its watchdog cannot reset it sooner",
    "why-engine-change": "the engine is being changed",
    "why-others-shut-down": "too many nodes are shut down for a failover",
    "why-assumed": "the time of releases without failover-time",
    "why-no-feeder": "the cluster has no watchdog and no arbiter",
    "why-no-watchdog": "it has no watchdog",
    "why-unarmed": "its watchdog cannot be armed",
    "why-two-node": "with two_node, each node has quorum alone",
    "why-ignore": "no-quorum-policy=ignore",
    "why-freeze": "no-quorum-policy=freeze",
    "why-demote": "no-quorum-policy=demote",
    "why-maintenance": "maintenance",
    "why-left-serving": "it left the cluster with running services",
    # Reasons for refusing a start. They are stored as exit reasons and must never change.
    "no-feeder": "the feeder process does not run, so this node could not keep its promise to self-fence",
    "not-armed": "the feeder does not enforce this node's promise to self-fence yet",
    "view-over": "the membership has changed since the start was ordered",  # a "view" is a membership
    "not-renewed": "a majority of the votes has not answered this node lately",
    # Banners of the status. {name} is the cluster option that sets the time.
    "unproven": (  # the lost node's promise is not enough for a failover
        "{node} was lost, and waiting does not prove that its services have stopped: it {promise}. Nothing fails "
        "over until it is back. \nIf it is definitely powered off: {command}"
    ),
    "unfenceable": (
        "Nothing can fence {nodes:listed}, so the services of such a node do not fail over: it has no fence device and "
        "does not self-fence ({why}). \nConfigure a fence device, or see `quorate doctor` for other ways"
    ),
    "too-short": (
        "{name} is so short that healthy nodes could be reset, so a failover without a fence device takes {failover_ms:seconds}. "
        "\nRaise {name}, or lower token_ms, the watchdog's timeout_ms or the arbiter's lease_ms"
    ),
    "slow-watchdog": (
        "The watchdog of {node} cannot reset it as soon as it should, so a failover from it takes {failover_ms:seconds}. "
        "\nUse another watchdog, or accept this time with failover-time"
    ),
    "no-device": (
        "{node} self-fences without its watchdog, which cannot be armed. That does not help if its kernel hangs. "
        "\nThe log of {node} says why"
    ),
    "still-bound": (  # A node keeps its old promise until a majority has recorded the new, weaker one.
        "{nodes:listed} still {nodes:resets itself|reset themselves} if cut off: a majority of the votes has not recorded the change yet"
    ),
    "not-met": (
        "{nodes:listed} {nodes:has|have} not joined with this release yet, so failover-time has no effect. "
        "\nStart or upgrade {nodes:listed}"
    ),
    # Replies to commands.
    "not-released": (  # a weaker promise is not in effect yet
        "The change is made, but {nodes:listed} still {nodes:resets itself|reset themselves} if cut off: a majority of "
        "the votes has not recorded it yet. \nCheck crm status before you continue"
    ),
    "refused-short": (
        "failover-time={value} is shorter than a token of {token_ms} ms and a watchdog allow. "
        "\nSet it to {least_ms:seconds} or more, or lower token_ms"
    ),
    # The summary of the promises of all nodes.
    "by-watchdog-always": "is reset by its watchdog if it is cut off for {off_ms:seconds}, even without a service ({why})",
    "of-all": "each node {promise}",
    "of-nodes": "each of {nodes:listed} {promise}",
    "of-node": "{node} {promise}",
    "with-pause": "{promises}; no watchdog protects a paused virtual machine",
    "fencing-off": "Fencing is off (stonith-enabled=false): services fail over only when the lost node's promise to self-fence has expired",
}
