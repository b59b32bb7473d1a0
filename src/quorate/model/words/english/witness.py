"""The witness's reasons for granting or refusing its vote, or a request to power off a node.

The witness (`arbiter_servers/core/witness`) is a tie-breaker service outside the cluster. After a split, it lets one
partition continue. That permission is called the grant. The witness can also power off a node at another node's
request. {holder} is the node that holds the grant. In the texts, a "side" is a partition, and to "cut" a node is to
power it off.

Arbiter answers and fencing results go into the replicated log, so these texts are stored and must never change
(tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # While nobody holds the grant, the witness collects requests for a moment (a "contest") before it chooses. This
    # entry tells a node that no contest is open, so it must send a new request.
    "no-contest": "there is no contest: ask anew",
    "preferred": "the side of {holder} is preferred",
    # the partition of {holder} continues without {node}; {said} is what the witness last heard from {node}
    "goes-on-without": "the side of {holder} ({members:row}) goes on without {node}; {said}",
    "silent": "it is silent",  # this and the next two are inserted into "goes-on-without" as {said}
    "is-with": "it says that it is with {nodes:row}",
    "is-alone": "it says that it is with nobody else",
    # This and the following entries answer a request by {node} to power off a node. In "cut-already", {node} is the
    # target.
    "own-power": "a node does not cut its own power here",
    # the target has already been powered off, and has not contacted the witness since
    "cut-already": "{node} was cut already and has not been heard since",
    # a power command against the requester is in flight, has just ended, or was never confirmed
    "being-fenced": "{node} is being fenced or has just been, or a failed attempt may still take effect",
    # the requester is not in the holder's partition
    "not-of-side": "the side of {holder} holds the grant, and {node} is not of it",
    "by-holder": "asked for by {node}, whose side holds the grant",
    # the witness has restarted, and a grant from before the restart may still be valid
    "just-started": "the witness has just started: a grant that it no longer knows may be out",
    # the witness has had no recent message from the requester
    "side-unknown": "{node} has written nothing lately, so its side is not known",
    # the requester and the target are in the same partition
    "of-its-side": "asked for by {node}, whose side has {target} in it",
    "by-majority": "asked for by {node}, whose side is more than half of the cluster",
    "no-grant": "nobody holds the grant: the side of {node} must acquire it first",
}
