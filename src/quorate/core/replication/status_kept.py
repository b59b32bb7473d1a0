"""Changes of the status section by hand, as with `cibadmin --delete`: what runs is not forgotten by them.

Of a member's resources what may run is looked for again. A node that has left cannot be asked: what it holds stays as it was. Of all
other nodes anything may be taken away: nothing of theirs runs.
"""

from __future__ import annotations

import copy

import msgspec

from quorate.core.arbitration.conditions import Presence, is_present
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import may_run
from quorate.model.cib.remotes import is_connected, remote_names
from quorate.model.cib.status_marks import is_sought, seek

from .state import ReplicatedState

_TAKING = frozenset({"delete", "delete-all", "replace", "patch"})
_OF_STATUS = (b"status", b"lrm", b"node_state")


class AtStake(msgspec.Struct, frozen=True):
    """A resource's history on a node that a change by hand could take away. `history` is the `lrm_resource` as it was before the change."""

    node: str
    history: Element


def takes_from_status(change: entries.Change) -> bool:
    """Whether it may."""
    text = (change.xpath or "").encode() + (change.xml or b"")
    return change.kind in _TAKING and (change.section == "status" or any(word in text for word in _OF_STATUS))


def kept_nodes(state: ReplicatedState) -> list[str]:
    here = [name for name, record in state.nodes.items() if is_present(record.presence) or record.presence is Presence.HOLDING]
    return here + [name for name in sorted(remote_names(state.cib)) if name not in here and is_connected(state.cib, name)]


def at_stake(state: ReplicatedState) -> list[AtStake]:
    """What a change could take away, and nobody else would know."""
    return [
        AtStake(name, copy.deepcopy(history))
        for name in kept_nodes(state)
        for history in _histories(state, name)
        if may_run(history) or is_sought(history)
    ]


def bring_back(state: ReplicatedState, before: list[AtStake]) -> None:
    for each in before:
        there = status.find_history(state.cib, each.node, each.history.get("id", ""))
        if there is not None and len(there) >= min(1, len(each.history)):
            continue
        history = status.put_history(state.cib, each.node, each.history)
        if is_present(state.presence(each.node)):
            seek(history)


def _histories(state: ReplicatedState, node: str) -> list[Element]:
    found = status.find_node_state(state.cib, node)
    return found.findall("lrm/lrm_resources/lrm_resource") if found is not None else []
