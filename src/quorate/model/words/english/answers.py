"""What people are told whose answer to an alert, or whose word about a node, is not acted upon."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-token": "this is not an answer's token; copy it whole from the alert",
    "forged": "this token was not made by this cluster, or was altered; nothing is done",
    "other-version": "this token was made by another version; nothing is done",
    "foreign": "this token is an answer to the cluster {cluster}; nothing is done",
    "late": "this answer about {node} came too late: its time is over; nothing is done",
    "none-written": "there is no token in what you have written: send back one, and nothing else",
    "several-written": "there is more than one token in what you have written: send back one, and nothing else",
    "no-key": "this node has no key to check answers with; ask another node",
    "alive-unless-fenced": "{node} is alive: {sign}. Nothing was changed. {remedy}. Or switch it off first: stonith_admin --fence {node}",
    "alive-unless-forced": "{node} is alive: {sign}. Nothing was changed; first stop it there (`quorate stop`), or use --force",
}
