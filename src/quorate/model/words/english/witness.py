"""The witness's reasons for granting or refusing its vote, or a request to power off a node.

Arbiter answers and fencing results go into the replicated log, so these texts are stored and must never change
(tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-contest": "there is no contest: ask anew",
    "preferred": "the side of {holder} is preferred",
    "goes-on-without": "the side of {holder} ({members:row}) goes on without {node}; {said}",
    "silent": "it is silent",
    "is-with": "it says that it is with {nodes:row}",
    "is-alone": "it says that it is with nobody else",
    "own-power": "a node does not cut its own power here",
    "cut-already": "{node} was cut already and has not been heard since",
    "not-of-side": "the side of {holder} holds the grant, and {node} is not of it",
    "by-holder": "asked for by {node}, whose side holds the grant",
    "just-started": "the witness has just started: a grant that it no longer knows may be out",
    "side-unknown": "{node} has written nothing lately, so its side is not known",
    "of-its-side": "asked for by {node}, whose side has {target} in it",
    "by-majority": "asked for by {node}, whose side is more than half of the cluster",
    "no-grant": "nobody holds the grant: the side of {node} must acquire it first",
}
