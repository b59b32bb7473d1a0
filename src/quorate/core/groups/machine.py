"""Process groups for applications, built on the engine's views and totally ordered messages.

The *engine* is the membership and messaging layer, and a *view* is its agreed list of members. This layer sits between
the engine and the manager, and passes the manager's traffic through unchanged. Its *clients* are the local programs
that join groups. It decides each group's views, which client receives which message, and how much of the engine's queue
clients may use. The engine orders the messages, and the host handles sockets and slow readers.

When nodes join or partitions merge, every node sends a *roster*, the list
of its local group members. The last roster is delivered at the same point of the total order on every node. The view is
then *settled*, and the groups get their new views. If nodes have only left, no rosters are needed and the group views
follow at once.

Each message carries the ID of the view in which rosters were last exchanged. If another exchange has begun by the time
the message is delivered, every node discards the message. The sender submits it again once the view has settled.

When the manager leaves the engine, the clients on that node are notified that their membership has ended, and may join
again.

Bounds: once 64 messages or 1 MiB from one client are queued, that client is no longer read. All clients together have
at most 256 KiB in the engine's queue, and never more than a quarter of the room that the engine has reported. A message
is at most 64 KiB.

Source of the design: lightweight groups on top of view synchrony (as in Isis and Spread), implemented independently.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import assert_never

import msgspec

from quorate.core.groups.interface import (
    ClientGone,
    ClientRequest,
    DisconnectClient,
    Effect,
    Event,
    FromEngine,
    ManagerGone,
    ManagerRequest,
    PauseClient,
    ToClient,
    ToEngine,
    ToManager,
)
from quorate.model.engine import applications, group
from quorate.model.ids import NodeId, ViewId
from quorate.model.text.patterns import lazy_pattern

WAITING_MESSAGES_MAX = 64
WAITING_BYTES_MAX = 1024 * 1024
OUTSTANDING_BYTES_MAX = 256 * 1024
ENVELOPE_BYTES = 128  # an upper bound on the overhead of an envelope
_GROUP_NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9_.:-]{0,62}[A-Za-z0-9])?")


class _Client(msgspec.Struct):
    """A local program that has asked to join a group. It is identified in the group by a random member ID."""

    connection_number: int
    member_id: int
    group_name: str
    # in order of message number
    queued_messages: deque[tuple[int, applications.GroupSendRequest]] = msgspec.field(default_factory=deque)
    queued_bytes: int = 0
    last_message_number: int = 0
    # the members in the last view sent to the client; None if it is not a member yet
    last_members: dict[NodeId, int] | None = None
    is_paused: bool = False


class _Submission(msgspec.Struct):
    """A message in flight in the engine. `client` and `send_request` are None for the layer's own control messages."""

    message: applications.EnvelopedMessage
    client: int | None = None
    message_number: int = 0
    send_request: applications.GroupSendRequest | None = None
    size: int = 0


class GroupLayer:
    """The group layer of one node. `handle` returns effects in the order in which they must be executed."""

    def __init__(self, node: NodeId, names: Mapping[NodeId, str]) -> None:
        self._node = node
        self._names = dict(names)
        self._effects: list[Effect] = []
        self._clients: dict[int, _Client] = {}
        self._client_by_group: dict[str, _Client] = {}
        self._view: group.View | None = None
        # the view in which rosters were last exchanged; None until the view has settled
        self._roster_view_id: applications.RosterViewId | None = None
        self._awaited_rosters: set[NodeId] = set()  # nodes whose roster has not been delivered yet
        # nodes that have been in every view of this node since rosters were last exchanged
        self._transitional_nodes: set[NodeId] = set()
        self._rosters: dict[NodeId, dict[str, int]] = {}  # by node: the member ID in each group
        self._membership_changes = 0  # the joins and leaves so far in this view; part of a group view's ID
        self._in_flight: dict[int, _Submission] = {}
        self._last_token = 0  # a token is the number that identifies a submitted message
        self._outstanding_bytes = 0
        self._room_bytes = 0  # the free space in the engine's queue, as last reported
        self._round_robin_counter = 0  # for choosing the next client

    def update_names(self, names: Mapping[NodeId, str]) -> None:
        """Record nodes that were added or renamed. Names of removed nodes are kept, because a view may still contain
        them.
        """
        self._names.update(names)

    def handle(self, event: Event, now: int) -> list[Effect]:
        match event:
            case FromEngine(event=engine_event):
                self._on_engine_event(engine_event)
            case ManagerRequest(request=request):
                self._on_manager_request(request)
            case ManagerGone(cause=cause):
                self._end_memberships(cause)
            case ClientRequest():
                self._on_client_request(event)
            case ClientGone(client=client):
                self._remove_client(client)
            case _:
                assert_never(event)
        self._submit_membership_change()
        self._submit_waiting_messages()
        effects, self._effects = self._effects, []
        return effects

    def _on_manager_request(self, request: group.EngineRequest) -> None:
        if isinstance(request, group.SubmitRequest):
            if request.token < 0:  # negative tokens are reserved for this layer
                self._effects.append(ToManager(group.SubmissionLost(token=request.token, cause="token")))
                return
            # the manager's payload looks like a message of this layer, so it must be escaped
            if request.payload.startswith(applications.ENVELOPE_PREFIX):
                wrapped = applications.encode_enveloped(applications.WrappedManagerMessage(request.payload))
                request = group.SubmitRequest(token=request.token, payload=wrapped, bulk=request.bulk)
        self._effects.append(ToEngine(request))
        if isinstance(request, group.LeaveRequest):
            self._end_memberships("the manager of this node has left the cluster")

    def _on_engine_event(self, event: group.EngineEvent) -> None:
        match event:
            case group.MessageDelivered(payload=payload) if payload.startswith(applications.ENVELOPE_PREFIX):
                self._on_delivered(event)
            case group.SubmissionLost(token=token) if token < 0:
                self._on_submission_lost(token, event.cause)
            case group.ViewChanged(view=view):
                self._effects.append(ToManager(event))
                self._on_view_changed(view)
            case group.EngineDied(cause=cause):
                self._effects.append(ToManager(event))
                self._end_memberships(cause)
            case group.FlowControl(room_bytes=room):
                self._room_bytes = room
                self._effects.append(ToManager(event))
            case _:
                self._effects.append(ToManager(event))

    def _on_view_changed(self, view: group.View) -> None:
        transitional = set(view.transitional)  # the nodes that come from the same previous view as this node
        self._transitional_nodes = (self._transitional_nodes & transitional) | {self._node}
        self._view = view
        self._membership_changes = 0
        for node in [node for node in self._rosters if node not in transitional]:
            del self._rosters[node]
        if self._roster_view_id is not None and set(view.members) == transitional:
            self._transitional_nodes = transitional
            self._send_group_views()
            return
        self._roster_view_id = None
        self._awaited_rosters = set(view.members)
        self._submit_roster()

    def _submit_roster(self) -> None:
        assert self._view is not None
        members = tuple(sorted((client.group_name, client.member_id) for client in self._clients.values()))
        self._submit(_Submission(applications.Roster(_roster_view_id_of(self._view.id), members)))

    def _on_delivered(self, event: group.MessageDelivered) -> None:
        submission = self._pop_submission(event.token)
        try:
            message = applications.decode_enveloped(event.payload)
        except ValueError:
            return  # sent by a newer quorate version, in an unknown format
        match message:
            case applications.WrappedManagerMessage(payload=payload):
                inner = group.MessageDelivered(view=event.view, sender=event.sender, payload=payload, token=event.token)
                self._effects.append(ToManager(inner))
            case applications.Roster():
                self._on_roster(event.sender, message)
            case applications.MemberJoined() | applications.MemberLeft() | applications.MemberMessage():
                if message.roster_view == self._roster_view_id:
                    self._on_group_message(event.sender, message, submission)
                elif submission is not None and submission.client is not None:
                    self._requeue(submission)
            case _:
                assert_never(message)

    def _on_roster(self, sender: NodeId, roster: applications.Roster) -> None:
        view = self._view
        if view is None or sender not in self._awaited_rosters or roster.roster_view != _roster_view_id_of(view.id):
            return
        self._rosters[sender] = dict(roster.members)
        self._awaited_rosters.remove(sender)
        if not self._awaited_rosters:
            self._roster_view_id = roster.roster_view
            self._send_group_views()
            self._transitional_nodes = set(view.members)

    def _on_group_message(
        self,
        sender: NodeId,
        message: applications.MemberJoined | applications.MemberLeft | applications.MemberMessage,
        submission: _Submission | None,
    ) -> None:
        """Apply a join, a leave or an application message that was sent since the last exchange of rosters."""
        roster = self._rosters.setdefault(sender, {})
        is_member = roster.get(message.group) == message.member
        match message:
            case applications.MemberJoined():
                roster[message.group] = message.member
                self._membership_changes += 1
                self._send_group_view(message.group)
            case applications.MemberLeft():
                if is_member:
                    del roster[message.group]
                    self._membership_changes += 1
                    self._send_group_view(message.group)
            case applications.MemberMessage():
                if not is_member:
                    return  # the sender has left the group meanwhile
                token = (
                    submission.send_request.token
                    if submission is not None and submission.send_request is not None
                    else None
                )
                client = self._client_by_group.get(message.group)
                if client is not None and client.last_members is not None:
                    group_message = applications.GroupMessage(
                        sender=self._name_of(sender), payload=message.payload, token=token
                    )
                    self._effects.append(ToClient(client.connection_number, group_message))

    def _send_group_views(self) -> None:
        for name in sorted(self._client_by_group):
            self._send_group_view(name)

    def _send_group_view(self, name: str) -> None:
        """Send a group's view to its local member, if there is one and the view has changed for it."""
        client = self._client_by_group.get(name)
        view = self._view
        if client is None or view is None or self._rosters.get(self._node, {}).get(name) != client.member_id:
            return
        members = {node: self._rosters[node][name] for node in view.members if name in self._rosters.get(node, {})}
        previous_members = client.last_members
        transitional = self._transitional_nodes if previous_members is not None else {self._node}
        continuing_nodes = [
            node
            for node, member in members.items()
            if node == self._node
            or (node in transitional and previous_members is not None and previous_members.get(node) == member)
        ]
        if previous_members == members and len(continuing_nodes) == len(members):
            return
        client.last_members = members
        group_view = applications.GroupView(
            id=(*_roster_view_id_of(view.id), self._membership_changes),
            node=self._names[self._node],
            members=tuple(sorted(map(self._name_of, members))),
            transitional_members=tuple(sorted(map(self._name_of, continuing_nodes))),
        )
        self._effects.append(ToClient(client.connection_number, group_view))

    def _name_of(self, node: NodeId) -> str:
        """Return a node's name, or its ID if Corosync has admitted a node that the settings do not list yet."""
        return self._names.get(node, str(node))

    def _on_client_request(self, event: ClientRequest) -> None:
        client = self._clients.get(event.client)
        request = event.request
        if isinstance(request, applications.GroupJoinRequest):
            cause = self._join_refusal(request.name, client)
            if cause:
                self._remove_client(event.client)
                self._effects.append(DisconnectClient(event.client, cause))
                return
            new_client = _Client(event.client, event.member_id, request.name)
            self._clients[event.client] = self._client_by_group[request.name] = new_client
        elif client is None:
            self._effects.append(
                DisconnectClient(event.client, "this program has not joined a group: GroupJoin comes first")
            )
        elif len(request.payload) > applications.MESSAGE_BYTES_MAX:
            cause = f"a message of {len(request.payload)} bytes; at most {applications.MESSAGE_BYTES_MAX} go, cut it"
            self._effects.append(
                ToClient(event.client, applications.GroupMessageLost(token=request.token, cause=cause))
            )
        else:
            client.last_message_number += 1
            client.queued_messages.append((client.last_message_number, request))
            client.queued_bytes += len(request.payload)

    def _join_refusal(self, name: str, client: _Client | None) -> str:
        """Return the reason why a client may not join the group `name`, or "" if it may."""
        if client is not None:
            return f"this connection is in group {client.group_name} already: make one for each group"
        if not _GROUP_NAME_PATTERN.fullmatch(name):
            return (
                f"{name[:80]!r} is no name for a group: use letters, digits, _ - . : and at most "
                f"{applications.NAME_CHARACTERS_MAX} of them"
            )
        if name in self._client_by_group:
            return f"another program on this node is in group {name}: each node has one member"
        return ""

    def _remove_client(self, number: int) -> None:
        client = self._clients.pop(number, None)
        if client is not None:
            del self._client_by_group[client.group_name]

    def _end_memberships(self, cause: str) -> None:
        """End all memberships, because this node is no longer in a view.

        Clients that are waiting to join keep waiting.
        """
        self._view = self._roster_view_id = None
        self._awaited_rosters = set()
        self._transitional_nodes = set()
        self._rosters = {}
        self._in_flight = {}
        self._outstanding_bytes = self._room_bytes = 0
        for client in list(self._clients.values()):
            if client.last_members is not None:
                self._remove_client(client.connection_number)
                self._effects.append(DisconnectClient(client.connection_number, cause))

    def _submit_membership_change(self) -> None:
        """Submit this node's roster, or the next local join or leave that the cluster does not know of, one at a time."""
        if self._view is None or not self._room_bytes:
            return
        in_flight = [type(submission.message) for submission in self._in_flight.values() if submission.client is None]
        if self._roster_view_id is None:
            if self._node in self._awaited_rosters and applications.Roster not in in_flight:
                self._submit_roster()
            return
        if applications.MemberJoined in in_flight or applications.MemberLeft in in_flight:
            return
        agreed_roster = self._rosters.get(self._node, {})
        for name, member in sorted(agreed_roster.items()):
            client = self._client_by_group.get(name)
            if client is None or client.member_id != member:
                self._submit(_Submission(applications.MemberLeft(self._roster_view_id, name, member)))
                return
        for name in sorted(self._client_by_group):
            if name not in agreed_roster:
                self._submit(
                    _Submission(
                        applications.MemberJoined(self._roster_view_id, name, self._client_by_group[name].member_id)
                    )
                )
                return

    def _submit_waiting_messages(self) -> None:
        """Submit the clients' queued messages round-robin while there is room, then pause or resume reading from each
        client.
        """
        if self._roster_view_id is not None:
            while True:
                ready_clients = [
                    client
                    for client in self._clients.values()
                    if client.queued_messages and client.last_members is not None
                ]
                if not ready_clients:
                    break
                client = ready_clients[self._round_robin_counter % len(ready_clients)]
                number, send_request = client.queued_messages[0]
                size = len(send_request.payload) + ENVELOPE_BYTES
                budget = min(OUTSTANDING_BYTES_MAX, self._room_bytes // 4)
                if self._outstanding_bytes + size > budget and (self._outstanding_bytes or size > self._room_bytes):
                    break
                self._round_robin_counter += 1
                client.queued_messages.popleft()
                client.queued_bytes -= len(send_request.payload)
                message = applications.MemberMessage(
                    self._roster_view_id, client.group_name, client.member_id, send_request.payload
                )
                self._submit(_Submission(message, client.connection_number, number, send_request, size))
        for client in self._clients.values():
            is_full = len(client.queued_messages) >= WAITING_MESSAGES_MAX or client.queued_bytes >= WAITING_BYTES_MAX
            if is_full != client.is_paused:
                client.is_paused = is_full
                self._effects.append(PauseClient(client.connection_number, is_full))

    def _submit(self, submission: _Submission) -> None:
        self._last_token -= 1
        self._in_flight[self._last_token] = submission
        self._outstanding_bytes += submission.size
        payload = applications.encode_enveloped(submission.message)
        self._effects.append(
            ToEngine(group.SubmitRequest(token=self._last_token, payload=payload, bulk=submission.client is not None))
        )

    def _pop_submission(self, token: int | None) -> _Submission | None:
        submission = self._in_flight.pop(token, None) if token is not None else None
        if submission is not None:
            self._outstanding_bytes -= submission.size
        return submission

    def _requeue(self, submission: _Submission) -> None:
        """Put a message that every node discarded back into its client's queue, at its original position.

        This keeps the client's messages in order. The engine delivers all discarded messages before this node's roster,
        and no later message is submitted until the view has settled.
        """
        client = self._clients.get(submission.client) if submission.client is not None else None
        if client is None or submission.send_request is None:
            return
        position = sum(1 for number, _ in client.queued_messages if number < submission.message_number)
        client.queued_messages.insert(position, (submission.message_number, submission.send_request))
        client.queued_bytes += len(submission.send_request.payload)

    def _on_submission_lost(self, token: int, cause: str) -> None:
        submission = self._pop_submission(token)
        if cause == "overflow":
            self._room_bytes = 0  # until the engine reports free room again
        if (
            submission is not None
            and submission.client is not None
            and submission.send_request is not None
            and submission.client in self._clients
        ):
            lost = applications.GroupMessageLost(token=submission.send_request.token, cause=cause)
            self._effects.append(ToClient(submission.client, lost))


def _roster_view_id_of(id: ViewId) -> applications.RosterViewId:
    return (id.counter, id.coordinator, id.minor)
