"""The cluster state that every member keeps an identical copy of, and its encoding as a snapshot.

This module makes no decisions. `apply.py` changes the state, and all other code only reads it.

The CIB holds the configuration (durable; see the rules of the log in docs/dev/rules.md) and the status section (volatile).
The other fields hold what Pacemaker's format has no place for: the boot ids and presence (status) of nodes, pending
actions, fencing, and the outcomes of client requests.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.agents.error_output import without_middle
from quorate.model.cib import Cib
from quorate.model.cib.uncommitted_overlaps import read_suspended_ids, write_suspended_ids
from quorate.model.encoding.decoding import decoded
from quorate.model.entries import Position
from quorate.model.sentences import LocalizedText
from quorate.model.state.history import Lineages, without_provisional_changes
from quorate.model.words import in_words

from .notices import CloneInstanceKey, LiveInstanceRecord, OwedNotice

# Each node writes these for its own clients; they are not replicated.
LOCAL_ATTRIBUTES = ("have-quorum", "dc-uuid")
OUTCOME_CHARACTERS_MAX = 2_000  # The length limit of an outcome's message, which may quote the rejected input.
REQUEST_OUTCOMES_MAX = (
    2_000  # The number of request outcomes that are kept; older requests are reported as "not known".
)
FENCES_MAX = 500  # The number of finished fencing actions that are kept as history.


class NodeRecord(msgspec.Struct, kw_only=True):
    """What the cluster knows about one node."""

    name: str
    id: int
    presence: Presence = Presence.UNSEEN
    boot_id: str = ""
    incarnation: int = 0  # Changes each time the node's main cluster process restarts.
    feature_set: str = ""
    leaving: bool = False  # Its shutdown is committed, and the DC has allowed it to leave.
    failover_decision: str = msgspec.field(
        default="", name="word"
    )  # The operator's failover decision for the current loss of the node: "now", "no" or "".
    loss_count: int = msgspec.field(
        default=0, name="losses"
    )  # How often it was lost. This identifies the loss that a decision refers to.


class FenceState(msgspec.Struct, kw_only=True):
    """One fencing request and its result. An obsolete result means that it never began, or that a newer boot id made it
    unnecessary.
    """

    request: entries.FenceRequest
    result: entries.FenceResult | None = None

    @property
    def is_open(self) -> bool:
        return self.result is None


class _NodeRow(msgspec.Struct, frozen=True, array_like=True):
    """A `NodeRecord` as it is encoded in a snapshot."""

    name: str
    id: int
    presence: str
    boot_id: str
    incarnation: int
    feature_set: str
    leaving: bool
    failover_decision: str = msgspec.field(default="", name="word")
    loss_count: int = msgspec.field(default=0, name="losses")
    # The presence is `LEFT_WITH_SERVICES` (it left with resources running). `presence` is then "left", for releases that do not
    # know that value.
    is_holding: bool = msgspec.field(default=False, name="holds")


class _StateRow(msgspec.Struct, frozen=True, array_like=True):
    """A `ReplicatedState` as it is encoded in a snapshot."""

    cib: bytes
    nodes: tuple[_NodeRow, ...]
    fences: tuple[tuple[entries.FenceRequest, entries.FenceResult | None], ...]
    pending_actions: tuple[entries.ActionRequest, ...] = msgspec.field(name="pending")
    request_outcomes: tuple[tuple[str, int, str], ...] = msgspec.field(name="fates")
    fork_name: str = msgspec.field(name="forked")
    owed_notices: tuple[tuple[CloneInstanceKey, OwedNotice], ...] = msgspec.field(default=(), name="owed")
    live_instances: tuple[tuple[CloneInstanceKey, LiveInstanceRecord], ...] = msgspec.field(default=(), name="lives")
    lineages: Lineages = ()


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[_StateRow] = msgspec.msgpack.Decoder(_StateRow)


class ReplicatedState(msgspec.Struct, kw_only=True):
    """The state that is identical on all synced members."""

    cib: Cib
    # The version of the configuration in the log.
    position: Position = msgspec.field(default_factory=lambda: Position(0, 0))
    nodes: dict[str, NodeRecord] = msgspec.field(default_factory=dict)
    fences: OrderedDict[str, FenceState] = msgspec.field(default_factory=OrderedDict)
    # Actions in flight, by key.
    pending_actions: dict[str, entries.ActionRequest] = msgspec.field(name="pending", default_factory=dict)
    # Request id -> (return code, message).
    request_outcomes: OrderedDict[str, tuple[int, str]] = msgspec.field(name="fates", default_factory=OrderedDict)
    fork_name: str = msgspec.field(
        default="", name="forked"
    )  # Set if an operator forced a change without quorum, so that the configuration may have diverged; otherwise "".
    # Clone notifications that are not delivered yet, keyed by the instance that they are about.
    owed_notices: dict[CloneInstanceKey, OwedNotice] = msgspec.field(name="owed", default_factory=dict)
    # The running instances of clones with `notify=true`. If one is lost, the others must be notified.
    live_instances: dict[CloneInstanceKey, LiveInstanceRecord] = msgspec.field(name="lives", default_factory=dict)
    # The last change of each lineage. A lineage is like a Raft term: a period in which one membership could write.
    lineages: Lineages = ()

    @property
    def confirmed_position(self) -> Position:
        """The position without the provisional changes (`provisional`)."""
        return without_provisional_changes(self.lineages, self.position)

    @property
    def is_provisional(self) -> bool:
        return self.confirmed_position != self.position

    @property
    def boot_ids(self) -> dict[str, str]:
        return {name: record.boot_id for name, record in sorted(self.nodes.items()) if record.boot_id}

    @property
    def presences(self) -> dict[str, Presence]:
        return {name: record.presence for name, record in sorted(self.nodes.items())}

    @property
    def fenced_boots(self) -> tuple[tuple[str, str], ...]:
        """The (node, boot id) pairs that a fence device or an operator has confirmed to be off."""
        return tuple(
            (name, record.boot_id)
            for name, record in sorted(self.nodes.items())
            if record.presence is Presence.DOWN and record.boot_id
        )

    @property
    def nodes_being_fenced(self) -> frozenset[str]:
        """The nodes whose current boot is the target of an open off or reboot request. Requests for an earlier boot do
        not count.
        """
        requests = (fence.request for fence in self.fences.values() if fence.is_open)
        boot_ids = self.boot_ids
        return frozenset(
            request.target
            for request in requests
            if request.action != "on" and request.boot_id == boot_ids.get(request.target, "")
        )

    def record(self, name: str) -> NodeRecord:
        """Return the record of a node, and create it if the node is unknown. Remote nodes and removed nodes have id 0."""
        record = self.nodes.get(name)
        if record is None:
            record = self.nodes[name] = NodeRecord(name=name, id=0)
        return record

    def presence(self, name: str) -> Presence:
        record = self.nodes.get(name)
        return Presence.UNSEEN if record is None else record.presence

    def adopt(self, source_state: ReplicatedState) -> None:
        """Replace the contents with those of `source_state` in place, so that references to this object stay valid."""
        self.cib, self.position, self.fork_name = source_state.cib, source_state.position, source_state.fork_name
        self.lineages = source_state.lineages
        self.nodes, self.fences = source_state.nodes, source_state.fences
        self.pending_actions, self.request_outcomes, self.owed_notices, self.live_instances = (
            source_state.pending_actions,
            source_state.request_outcomes,
            source_state.owed_notices,
            source_state.live_instances,
        )

    def adopt_configuration(self, other: ReplicatedState) -> None:
        """Take everything from `other` that describes the configuration, and keep the status. This consumes `other`."""
        write_suspended_ids(self.cib, read_suspended_ids(other.cib.root))
        other.cib.root.replace(other.cib.status, self.cib.status)
        other.cib.invalidate_caches()
        self.cib, self.position, self.fork_name = other.cib, other.position, other.fork_name
        self.lineages, self.request_outcomes = other.lineages, other.request_outcomes

    def record_request_outcome(self, request: str, rc: int, message: LocalizedText) -> None:
        """Record the outcome of a request. The message is stored as plain text, so that members of other releases store
        the same value.
        """
        if not request:
            return
        self.request_outcomes[request] = (rc, without_middle(in_words(message), OUTCOME_CHARACTERS_MAX))
        while len(self.request_outcomes) > REQUEST_OUTCOMES_MAX:
            self.request_outcomes.popitem(last=False)

    def trim_fences(self) -> None:
        """Drop the oldest finished fencing actions beyond `FENCES_MAX`. Open ones are never dropped."""
        excess = len(self.fences) - FENCES_MAX
        if excess <= 0:
            return
        for key in [key for key, fence in self.fences.items() if not fence.is_open][:excess]:
            del self.fences[key]

    def encode(self) -> bytes:
        """Encode the whole state except its position. Equal states have equal encodings."""
        return _encoder.encode(
            _StateRow(
                cib=self._cib_bytes(),
                nodes=tuple(
                    _NodeRow(
                        record.name,
                        record.id,
                        (Presence.LEFT if record.presence is Presence.LEFT_WITH_SERVICES else record.presence).value,
                        record.boot_id,
                        record.incarnation,
                        record.feature_set,
                        record.leaving,
                        record.failover_decision,
                        record.loss_count,
                        record.presence is Presence.LEFT_WITH_SERVICES,
                    )
                    for _, record in sorted(self.nodes.items())
                ),
                fences=tuple((fence.request, fence.result) for fence in self.fences.values()),
                pending_actions=tuple(self.pending_actions[key] for key in sorted(self.pending_actions)),
                request_outcomes=tuple(
                    (request, rc, message) for request, (rc, message) in self.request_outcomes.items()
                ),
                fork_name=self.fork_name,
                owed_notices=tuple(sorted(self.owed_notices.items(), key=lambda item: item[0])),
                live_instances=tuple(sorted(self.live_instances.items(), key=lambda item: item[0])),
                lineages=self.lineages,
            )
        )

    def _cib_bytes(self) -> bytes:
        """Serialize the CIB without the root attributes that are local to each node (`LOCAL_ATTRIBUTES`)."""
        root = self.cib.root
        local_attributes = {name: value for name in LOCAL_ATTRIBUTES if (value := root.get(name)) is not None}
        for name in local_attributes:
            del root.attrib[name]
        data = self.cib.serialize()
        for name, value in local_attributes.items():
            root.set(name, value)
        return data

    def digest(self) -> str:
        """Return a digest of everything that must be identical on all replicas."""
        return hashlib.md5(self.encode(), usedforsecurity=False).hexdigest()

    @classmethod
    def decode(cls, data: bytes, position: Position) -> ReplicatedState:
        """Decode a snapshot. Raises msgspec.MsgspecError, ValueError, or CibError if the data is not a valid state."""
        row = decoded(_decoder, data)
        state = cls(cib=Cib.parse(row.cib), position=position, fork_name=row.fork_name, lineages=row.lineages)
        for node in row.nodes:
            state.nodes[node.name] = NodeRecord(
                name=node.name,
                id=node.id,
                presence=Presence.LEFT_WITH_SERVICES if node.is_holding else Presence(node.presence),
                boot_id=node.boot_id,
                incarnation=node.incarnation,
                feature_set=node.feature_set,
                leaving=node.leaving,
                failover_decision=node.failover_decision,
                loss_count=node.loss_count,
            )
        for request, result in row.fences:
            state.fences[request.id] = FenceState(request=request, result=result)
        state.pending_actions = {request.key: request for request in row.pending_actions}
        state.request_outcomes = OrderedDict((request, (rc, message)) for request, rc, message in row.request_outcomes)
        state.owed_notices, state.live_instances = dict(row.owed_notices), dict(row.live_instances)
        return state
