"""The effects of a change to the cluster's settings, and the reasons for refusing one.

Commands such as `quorate node`, `quorate link`, `quorate arbiter` and `quorate set` print them. An arbiter is a third
party, such as a lock service, that may have votes. {what} is the kind of a setting (such as node, link or arbiter), and
{former} is a previous value. Format specs such as {names:several} or {names:is|are} are explained in `model.words`.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "lines": "{sentences:lines}",  # several errors, one per line
    "mistake": "{where} {problem}",  # an error, after the setting that it concerns
    "unknown": "there is no {what} {name}; {there}",
    # Inserted into "unknown" as {there}.
    "did-you-mean": "did you mean {name}?",
    "there-are": "there are {names:row}",
    "there-is-none": "there are none",
    # the name is invalid
    "no-name": "{name!r} is not a valid name; use letters, digits, _ - and . , at most 64",
    "name-taken": "there is {what:an} {name} already; choose another name, or change that one",
    "no-network": "there is no link over a network that could reach {node}; add one first: quorate link add NAME NODE=ADDRESS ...",
    "addresses-needed": (
        "{node} needs {needed} {needed:address|addresses}, one for each link ({links:row}), and {given} "
        "{given:was|were} given; separate them with commas"
    ),
    "address-taken": "{address} is the address of {owner} on link {link}; give {node} its own",
    "last-node": "{node} is the last node; to remove the cluster, run `quorate stop` and delete its directories",
    "arbiters-first": (
        "without {node}, the nodes would not have more votes than {arbiters:listed}; first run "
        "`quorate arbiter remove {arbiter}`"
    ),
    "only-link": "{link} is the only link: the nodes would lose each other; add another one first",
    # this and the next: the command names nothing to change
    "say-what-of-link": "specify what to change: quorate link change {link} NODE=ADDRESS ... or port=NUMBER",
    "say-what-of-arbiter": "specify what to change: quorate arbiter change {arbiter} KEY=VALUE ...",
    # The four fragments after this message are inserted into it as {how}.
    "not-set-so": "{name} cannot be set this way; {how}",
    "by-engine": "`quorate engine heartbeat` or `quorate engine corosync` changes it",
    "by-command": "`{command}` changes them",
    "for-life": "the name of a cluster cannot be changed",  # the name is permanent
    "write-votes": "write votes.NODE=NUMBER",
    # a node-local setting
    "of-machine": "{name} is a per-node setting; set it in the node's quorate.toml and restart the node",
    # The effects of a change, one per line.
    "node-added": "node {node} is added (id {id}): {places:row}",
    "address-on": "{address} on {link}",
    "node-removed": "node {node} is removed",
    "node-renamed": "node {former} is renamed to {name}",
    "node-votes": "votes of {node}: {former} -> {votes}",
    "value": "{name}: {former} -> {value}",
    # {ends} are the address or device of each node
    "link-added": "link {link} is added ({kind}): {ends:row}",
    "link-value": "link {link}, {name}: {former} -> {value}",
    "link-removed": "link {link} is removed",
    "arbiter-added": "arbiter {arbiter} is added ({kind})",
    "arbiter-fresh": (  # a new arbiter that cannot vote yet
        "{arbiters:listed} {arbiters:grants|grant} nothing right after {arbiters:its|their} own start, until all "
        "earlier leases have expired: that vote is missing until then. `quorate arbiters --try` shows the answer"
    ),
    "arbiter-values": "arbiter {arbiter}: {values:row}",
    "arbiter-removed": "arbiter {arbiter} is removed",
    "quorum-lost": "the nodes that are up would have {votes} of {total} votes, and {needed} are needed",
    "votes": "votes: {total}, of which {needed} are needed; {who}",
    # {before} of {of} votes were needed before the change
    "votes-before": "votes: {total}, of which {needed} are needed (before: {before} of {of}); {who}",
    # Inserted into "votes" and "votes-before" as {who}.
    "no-other": "there is no other node to fail over to",
    "either-may-fail": "either node may fail, and the other continues once it is fenced",
    "these-may-fail": "only {nodes:or} may fail",
    "none-may-fail": "no node may fail without stopping all services",
    "several-may-fail": "any {count} may fail at once",
    "one-may-fail": "any one node may fail",
}
