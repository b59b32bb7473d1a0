"""Reasons why a secret parameter, which is kept outside the CIB, cannot be read or stored on a node.

Those that become an action's exit reason are stored and must never change (tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "missing": "no secret {parameter} of {resource} on this node ({file} is missing)",
    # the remedy for "missing"
    "set-or-bring": "set it with `cibsecret set`, or bring it here with `cibsecret sync` on a node that has it",
    "awaited": "the secrets of the other nodes have not arrived on this node yet",
    "unread": "the secret {parameter} of {resource} cannot be read: {error}",
    "altered": "the secret {parameter} of {resource} on this node is not what was set (its digest differs)",
    "set-again": "set it again, or run `cibsecret sync` on a node that has it",
    "superseded": "the change of {parameter} of {resource} did not take effect, because the node has a newer value; run the command again",
    "too-many": "there are {most} secrets already",
    "delete-some": "delete some in {directory}",
    "unkept": "the secret {parameter} of {resource} cannot be stored: {error}",  # a write failed
    # {parameter} is a secret, but this node has nowhere to store secrets
    "no-place": "there is no place for secrets, and {parameter} of {resource} is one",
}
