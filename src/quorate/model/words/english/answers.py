"""Reasons for rejecting an answer to an alert, or a command about a node that is still alive.

An alert about a lost node contains signed tokens, and an operator answers by sending one of them back. In the messages
about a living node, {sign} is the evidence that it is alive.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-token": "this is not an answer token; copy the complete token from the alert",
    "forged": "this token was not made by this cluster, or was altered; nothing is done",
    "other-version": "this token was made by another version; nothing is done",
    "foreign": "this token is an answer to the cluster {cluster}; nothing is done",
    "late": "this answer about {node} came too late: the token has expired; nothing is done",
    # This and the next: an operator's reply message must contain exactly one token.
    "none-written": "your message contains no token: send back one, and nothing else",
    "several-written": "your message contains more than one token: send back one, and nothing else",
    "no-key": "this node has no key to check answers with; ask another node",
    "alive-unless-fenced": (
        "{node} is alive: {sign}. Nothing was changed. {remedy}. Or fence it first: stonith_admin --fence {node}"
    ),
    "alive-unless-forced": "{node} is alive: {sign}. Nothing was changed; first stop it there (`quorate stop`), or use --force",
}
