"""Words the codes that say why a partition lacks a permission, for the log and for a replay."""

from __future__ import annotations

_DENIAL_REASONS = {  # Why a node lacks a permission, by the manager's reason code. "It" is the node.
    "no-view": "it is in no group",  # it has no membership yet
    "not-synced": "it has not agreed with the others on a state yet",
    "votes": "too few votes",
    "vetoed": "the engine has no quorum",
    "wait-for-all": "it has not seen all nodes since it started",
    # The engine is the membership layer: the built-in one, or Corosync. The peers may have switched to the other
    # engine, so the node must first look for them there.
    "engine": "the others may have another engine, and it has not looked there yet",
    "files": "the files of the nodes differ in who votes",  # their quorate.toml files
    "epoch-not-durable": "not enough nodes have the state on their disks yet",
}
# Reason codes of the form "KIND:NAME,NAME". The names of the nodes or arbiters (external tie-breakers) are appended to
# the text.
_DENIAL_REASONS_WITH_NAMES = {"unsettled": "services may still run on", "unheard": "no answer yet from the arbiter"}


def format_denial_reason(reason: str) -> str:
    kind, _, names = reason.partition(":")
    if kind in _DENIAL_REASONS_WITH_NAMES:
        return f"{_DENIAL_REASONS_WITH_NAMES[kind]} {names.replace(',', ', ')}"
    return _DENIAL_REASONS.get(reason, f"the arbiter objects: {reason}")
