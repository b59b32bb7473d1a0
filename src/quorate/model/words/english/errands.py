"""Reasons why another node has not answered a request that this node sent to it (see `peer_requests`).

In the texts, "it" is the other node.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "not-up": "it is offline",
    "went-away": "it went offline before it answered",
    "too-long": "its answer is too long",
    "late": "it did not answer in time",
    "too-much": "there is more than {most} MiB to send",  # the request is too large
}
