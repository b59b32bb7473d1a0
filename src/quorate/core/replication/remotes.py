"""What the log knows of remote and guest nodes: in which boot each was met, and that nothing of a former one runs any more.

A connection that comes up tells the boot of its node (`ActionResult.output`). Where it is the same as before all that ran may still run:
it is looked for, and the node keeps its attributes. After a live move of the connection nothing has to be looked for.
A host that was cut off from the others may have started and stopped services there. When it is back, they are looked for, too.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence, settled_by
from quorate.model.cib import status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.holdings import host_of, may_run
from quorate.model.cib.remotes import connected_in, is_connection, mark_away, mark_connected, remote_names
from quorate.model.entries import ActionResult, HistoryCleared

from .notices import lose_node
from .state import ReplicatedState
from .unseen import set_followed

_MEETING = frozenset({"start", "migrate_from", "monitor"})


def meets(result: ActionResult) -> bool:
    """Whether this is the end of an operation by which a connection has come up."""
    is_good = result.rc == 0 and result.status == status.COMPLETE and not result.interval_ms
    return is_good and bool(result.output) and result.operation in _MEETING and is_connection(result)


def meet(state: ReplicatedState, result: ActionResult, *, follows: bool) -> None:
    """Record that the connection to a remote or guest node has come up, and in which boot of it. `follows`: all members know what was never
    seen on a node."""
    name, boot_id = result.resource, result.output
    record = state.record(name)
    is_same = record.boot_id == boot_id and settled_by(record.presence) is None
    record.boot_id, record.presence = boot_id, Presence.UNSEEN
    if not is_same or result.operation != "migrate_from":
        for key in [key for key, request in state.pending.items() if request.node == name]:
            del state.pending[key]
    if not is_same:
        lose_node(state.lives, state.owed, name)
        status.erase_node(state.cib, name)
    elif result.operation != "migrate_from":
        look_again(state, name)
    status.set_attribute(state.cib, name, "shutdown", None)
    mark_connected(state.cib, name)
    if not is_same:
        set_followed(state.cib, name, follows)


def doubt_served(state: ReplicatedState, host: str) -> None:
    """A member comes with its own history from another view, where it had these connections."""
    for name in sorted(remote_names(state.cib)):
        connection = status.find_history(state.cib, host, name)
        if connection is not None and may_run(connection):
            look_again(state, name)
            set_followed(state.cib, name, False)


def look_again(state: ReplicatedState, name: str) -> None:
    clear_history(state.cib, HistoryCleared(request="", node=name, resource=None, failcounts=False))


def part(state: ReplicatedState, result: ActionResult, *, awaits: bool) -> None:
    """A connection was stopped. If no other node has it, the remote node is away, and its wish to leave is fulfilled. `awaits`: the wish
    stands until the remote node answers again (`core/remotes/absent`), so that nobody tries in vain to connect. A guest node does not need
    that: if the connection fails, its virtual machine is started again."""
    name, resources = result.resource, state.cib.section("resources")
    if not host_of(state.cib, name):
        if not awaits or resources is None or name not in connected_in(resources):
            status.set_attribute(state.cib, name, "shutdown", None)
        mark_away(state.cib, name)


def parts(result: ActionResult) -> bool:
    """Whether a connection was stopped."""
    return result.operation == "stop" and result.rc == 0 and result.status == status.COMPLETE and is_connection(result)
