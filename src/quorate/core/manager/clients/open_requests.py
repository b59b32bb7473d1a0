"""Keeps the client requests that have no reply yet, and takes their entries through the replicated log.

An entry is *applied* as soon as it has its place in the log. It is *committed* when enough nodes have it that it cannot
be undone. If the membership (the *view*) changes before then, the entry may have to be submitted again.

The replicated state records the exit code and message of each applied request, by request id. This lets a repeated
request get its original outcome.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.access import changes
from quorate.core.effects import Output
from quorate.core.quorum.conditions import blocks_takeover
from quorate.core.replication.machine import Replication
from quorate.core.replication.outbox import NO_ROOM
from quorate.model import entries
from quorate.model.cib import acl
from quorate.model.ids import MILLISECOND, SECOND, ViewId
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say

from ..cluster import KnownCluster
from .answers import RC_DISCONNECTED, RC_INDETERMINATE, RC_QUORUM, RC_TIMEOUT, answer, reply

OPEN_MAX = 2_000
WAIT_NS = 20 * SECOND
TIMER = "request-deadline"


class OpenRequest(msgspec.Struct):
    """A client request that has no reply yet."""

    client: int
    serial: int  # the client's number for the request, repeated in the reply
    request: protocol.Request
    entry: entries.Entry | None  # the log entry for the request; None for a fencing, which has several
    deadline: int  # in ns
    index: int = 0  # the entry's index in the log of `view`, once it is applied
    view: ViewId | None = None  # the view in which the entry was applied
    applied: bool = False
    committed: bool = False
    logged: bool = False  # the entry has been submitted to the log
    not_before: int = 0  # the earliest time to submit the entry again, in ns
    rc: int = 0  # `rc` and `message` are the outcome of applying the entry
    message: Said = ""
    boot_id: str = ""  # the boot id of a fencing's target at the time of the request
    is_from_root: bool = msgspec.field(
        default=False, name="is_roots"
    )  # the request comes from root; see `_is_from_root`


def _is_from_root(event: ev.Asked) -> bool:
    """Return whether an unrestricted user, such as root, sent the request from this node.

    Requests from remote nodes do not count, because root on a remote node can claim to be any user.
    """
    return event.user in acl.UNRESTRICTED_USERS and not event.remote


class OpenRequests:
    """The client requests that have no reply yet, by request id, in order of arrival."""

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._requests: dict[str, OpenRequest] = {}
        self._number = 0

    def __len__(self) -> int:
        return len(self._requests)

    def __contains__(self, key: str) -> bool:
        return key in self._requests

    def __iter__(self) -> Iterator[tuple[str, OpenRequest]]:
        """Iterate over a copy, so that requests can be closed during the iteration."""
        return iter(list(self._requests.items()))

    def is_full(self, event: ev.Asked) -> bool:
        """Return whether the sender's quota of open requests is used up.

        Root has one quota of `OPEN_MAX`, and all other users share another.
        """
        is_from_root = _is_from_root(event)
        return (
            len(self._requests) >= OPEN_MAX
            and sum(pending.is_from_root == is_from_root for pending in self._requests.values()) >= OPEN_MAX
        )

    def next_number(self) -> int:
        """Return a number that is unique within this run of the manager."""
        self._number += 1
        return self._number

    def new_id(self) -> str:
        number = self.next_number()
        return f"{self._cluster.node}-{self._cluster.situation.incarnation}-{number}"

    def add(
        self, key: str, event: ev.Asked, entry: entries.Entry | None, deadline: int, boot_id: str = ""
    ) -> OpenRequest:
        pending = self._requests[key] = OpenRequest(
            client=event.client,
            serial=event.request.serial,
            request=event.request,
            entry=entry,
            deadline=deadline,
            boot_id=boot_id,
            is_from_root=_is_from_root(event),
        )
        return pending

    def get(self, key: str) -> OpenRequest | None:
        return self._requests.get(key)

    def find(self, predicate: Callable[[OpenRequest], bool]) -> OpenRequest | None:
        return next((pending for pending in self._requests.values() if predicate(pending)), None)

    def on_client_gone(self, client: int) -> None:
        self._requests = {key: pending for key, pending in self._requests.items() if pending.client != client}

    def redirect(self, key: str, event: ev.Asked) -> list[fx.Answer]:
        """Redirect an open request to the client that has just repeated it, and return the reply to the previous
        client.

        The request is executed only once, and its result goes to the client that asked last. Return nothing if `key` is
        not open.
        """
        pending = self._requests.get(key)
        if pending is None:
            return []
        message = say("refusals.asked-again")
        superseded_reply = self.answer(pending.client, pending.serial, rc=RC_INDETERMINATE, message=message)
        pending.client, pending.serial = event.client, event.request.serial
        return [superseded_reply]

    def close(self, key: str, rc: int = 0, message: Said = "") -> fx.Answer:
        """Remove an open request and return its reply."""
        pending = self._requests.pop(key)
        return self.answer(pending.client, pending.serial, rc, message)

    def answer(self, client: int, serial: int, rc: int = 0, message: Said = "") -> fx.Answer:
        """Return a reply to a client that includes the current version of the CIB."""
        version = self._cluster.state.cib.version
        data = {"version": [version.admin_epoch, version.epoch, version.num_updates]}
        return answer(client, serial, rc, message, data)


# Requests that go through the log.
# A configuration change is answered when it is committed and every synced member has applied it. Any other request is
# answered when it is applied on this node. An outcome is reported only when it can no longer be undone: a change that
# is applied but has not reached a majority is not done yet. A request that cannot proceed (no view, no quorum) waits at
# most `WAIT_NS`, and is then refused with an explanation.


# The delay before an entry is submitted again after the engine had no room for it or had left the group.
REFUSED_RETRY_NS = 50 * MILLISECOND


class LoggedRequests:
    """Submits the log entries of client requests, resubmits lost ones, and replies when the outcome is final."""

    def __init__(self, cluster: KnownCluster, open_requests: OpenRequests) -> None:
        self._cluster = cluster
        self._open_requests = open_requests

    def submit(self, event: ev.Asked, request_id: str, entry: entries.Entry, now: int) -> list[Output]:
        """Submit the entry to the log as soon as possible. The client gets its reply later, unless the outcome is
        already known.
        """
        request_id = request_id or self._open_requests.new_id()
        if self._open_requests.is_full(event):
            return [reply(event, rc=RC_TIMEOUT, message=say("refusals.too-many-open"))]
        outcome = self.final_outcome(request_id, entry)
        if outcome is not None:  # the client retries after a lost reply
            return [reply(event, rc=outcome[0], message=outcome[1])]
        if request_id in self._open_requests:
            return [*self._open_requests.redirect(request_id, event)]
        pending = self._open_requests.add(request_id, event, entry, now + WAIT_NS)
        outputs: list[Output] = [fx.SetTimer(name=TIMER, at=now + SECOND)]
        if request_id not in self._cluster.state.fates and self._may_log(entry):
            outputs.append(self._log(request_id, pending, entry))
        return outputs

    def final_outcome(self, key: str, entry: entries.Entry | None = None) -> tuple[int, str] | None:
        """Return the exit code and message of a request once no view change can undo them, or else None.

        If `entry` is None, the kind of request is unknown, and it is treated like a configuration change.
        """
        replica = self._cluster.replica
        outcome = self._cluster.state.fates.get(key)  # `fates` has the outcome of each applied request
        if outcome is None or replica is None:
            return None
        if entry is not None and not isinstance(entry, entries.Change):
            return outcome
        forced = isinstance(entry, entries.Change) and entry.forced
        return outcome if (replica.writable or (forced and replica.is_synced)) and replica.is_committed(key) else None

    def _may_log(self, entry: entries.Entry) -> bool:
        """Return whether the entry may be submitted now.

        A configuration change waits until this partition can commit it, which takes a moment after a view change.
        """
        if not isinstance(entry, entries.Change) or entry.is_of_status:
            return True
        state, wall = self._cluster.state, self._cluster.wall
        return self._cluster.situation.rights.write or (
            entry.forced and not acl.is_restricted(state.cib, entry.user, wall)
        )

    def _log(self, key: str, pending: OpenRequest, entry: entries.Entry) -> Output:
        """Submit an entry in the form that fits the current state, or close the request if the change is refused."""
        if isinstance(entry, entries.Change):
            resolved = changes.prepare_for_log(self._cluster.state.cib, entry)
            if isinstance(resolved, changes.ChangeRefusal):
                return self._open_requests.close(key, rc=resolved.rc, message=resolved.message)
            pending.entry = entry = resolved
        pending.logged = True
        return fx.Log(entry=entry)

    def find(self, entry: entries.Entry) -> OpenRequest | None:
        """Return the open request that this entry was created for, or None."""
        if request_id := getattr(entry, "request", ""):
            return self._open_requests.get(request_id)
        return self._open_requests.find(lambda pending: pending.entry is entry or pending.entry == entry)

    def on_log_event(
        self, pending: OpenRequest, event: ev.Applied | ev.Committed | ev.EntryLost, now: int
    ) -> list[Output]:
        """Record that the request's entry was applied, committed or lost."""
        match event:
            case ev.Applied():
                if event.mine:
                    pending.applied, pending.index, pending.view = True, event.view_index, self._view()
                    pending.rc, pending.message = event.rc, event.message
            case ev.Committed():
                pending.committed = True
            case ev.EntryLost():
                pending.logged = pending.applied = pending.committed = False
                if event.cause in NO_ROOM:
                    pending.not_before = now + REFUSED_RETRY_NS
                    return [fx.SetTimer(name=TIMER, at=pending.not_before)]
        return []

    def _view(self) -> ViewId | None:
        replica = self._cluster.replica
        return None if replica is None or replica.view is None else replica.view.id

    def advance(
        self, key: str, pending: OpenRequest, entry: entries.Entry, replica: Replication, now: int
    ) -> list[Output]:
        """Reply to the request if its outcome is final, or submit its entry if that is still needed."""
        if pending.applied and pending.view != self._view():  # its index belongs to a view that has ended
            pending.logged = pending.applied = pending.committed = False
        if not pending.logged and replica.is_synced:
            outcome = self.final_outcome(key, entry)
            if outcome is not None:  # it was applied before the view changed, and survived
                return [self._open_requests.close(key, rc=outcome[0], message=outcome[1])]
            if key not in self._cluster.state.fates and now >= pending.not_before and self._may_log(entry):
                return [self._log(key, pending, entry)]
            return []
        return (
            [self._open_requests.close(key, rc=pending.rc, message=pending.message)]
            if self._is_due(pending, replica)
            else []
        )

    def _is_due(self, pending: OpenRequest, replica: Replication) -> bool:
        """Return whether the request can be answered now."""
        if not pending.applied:
            return False
        if pending.rc != 0 or not isinstance(pending.entry, entries.Change):
            return True
        return pending.committed and replica.is_applied_everywhere(pending.index) and not self._awaits_release(pending)

    def _awaits_release(self, pending: OpenRequest) -> bool:
        """Return whether this change should release nodes from their promise to self-fence when cut off, and some are
        not released yet.

        An example is a change to maintenance mode.
        """
        return (
            bool(self._cluster.still_bound) and pending.committed and pending.index == self._cluster.still_bound_since
        )

    def expire(self, key: str, pending: OpenRequest) -> Output:
        """Close a request that has timed out, with the reason why it did not complete."""
        if self._awaits_release(pending):
            return self._open_requests.close(
                key, rc=RC_INDETERMINATE, message=say("promise.not-released", nodes=self._cluster.still_bound)
            )
        if pending.logged or getattr(pending.entry, "request", "") in self._cluster.state.fates:
            return self._open_requests.close(key, rc=RC_INDETERMINATE, message=say("refusals.not-confirmed"))
        if not self._cluster.situation.synced:
            return self._open_requests.close(key, rc=RC_DISCONNECTED, message=say("refusals.not-joined"))
        lost_nodes = [
            # absent and not known to be stopped
            name
            for name in self._cluster.electorate.names
            if blocks_takeover(self._cluster.state.presence(name))
        ]
        if lost_nodes and self._cluster.situation.rights.quorate:
            return self._open_requests.close(
                key, rc=RC_QUORUM, message=say("refusals.node-not-off", node=lost_nodes[0])
            )
        return self._open_requests.close(key, rc=RC_QUORUM, message=say("refusals.no-quorum"))
