"""What a change of the cluster's settings comes to, and why one cannot be. Scripts read these texts, so they stay as they are."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "lines": "{sentences:lines}",
    "mistake": "{where} {problem}",
    "unknown": "there is no {what} {name}; {there}",
    "did-you-mean": "did you mean {name}?",
    "there-are": "there are {names:row}",
    "there-is-none": "there is none at all",
    "no-name": "{name!r} is not a name; use letters, digits, _ - and . , at most 64",
    "name-taken": "there is {what:an} {name} already; choose another name, or change that one",
    "no-network": "there is no link over a network that could reach {node}; add one first: quorate link add NAME NODE=ADDRESS ...",
    "addresses-needed": (
        "{node} needs {needed} {needed:address|addresses}, one for each link ({links:row}), and {given} {given:was|were} given; write "
        "them with commas between"
    ),
    "address-taken": "{address} is the address of {owner} on link {link}; give {node} its own",
    "last-node": "{node} is the last node; a cluster ends with `quorate stop` and without its directories",
    "only-link": "{link} is the only link: the nodes would lose each other; add another one first",
    "say-what-of-link": "say what is to change: quorate link change {link} NODE=ADDRESS ... or port=NUMBER",
    "say-what-of-arbiter": "say what is to change: quorate arbiter change {arbiter} KEY=VALUE ...",
    "not-set-so": "{name} is not set so; {how}",
    "by-engine": "`quorate engine heartbeat` or `quorate engine corosync` changes it",
    "by-command": "`{command}` changes them",
    "for-life": "the name of a cluster is for life",
    "write-votes": "write votes.NODE=NUMBER",
    "of-machine": "{name} belongs to each machine; write it in its quorate.toml and start the node again",
    "node-added": "node {node} is added (id {id}): {places:row}",
    "address-on": "{address} on {link}",
    "node-removed": "node {node} is removed",
    "node-renamed": "node {former} is called {name}",
    "node-votes": "votes of {node}: {former} -> {votes}",
    "value": "{name}: {former} -> {value}",
    "link-added": "link {link} is added ({kind}): {ends:row}",
    "link-value": "link {link}, {name}: {former} -> {value}",
    "link-removed": "link {link} is removed",
    "arbiter-added": "arbiter {arbiter} is added ({kind})",
    "arbiter-fresh": "{arbiters:listed} {arbiters:grants|grant} nothing in the first moments after {arbiters:its|their} own start, until "
    "all leases that may be out have ended: that vote is missing until then. `quorate arbiters --try` shows the answer",
    "arbiter-values": "arbiter {arbiter}: {values:row}",
    "arbiter-removed": "arbiter {arbiter} is removed",
    "quorum-lost": "the nodes that are up would have {votes} of {total} votes, and {needed} are needed",
    "votes": "votes: {total}, of which {needed} are needed; {who}",
    "votes-before": "votes: {total}, of which {needed} are needed (before: {before} of {of}); {who}",
    "no-other": "there is no other node to take over",
    "either-may-fail": "either node may fail, and the other goes on once it is fenced",
    "these-may-fail": "only {nodes:or} may fail",
    "none-may-fail": "no node may fail without a stop of everything",
    "several-may-fail": "any {count} may fail at once",
    "one-may-fail": "any one node may fail",
}
