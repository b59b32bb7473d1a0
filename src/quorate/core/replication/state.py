"""The replicated state: what every synced member holds alike, and its encoding for a snapshot.

Decided here: nothing; this is the value that `apply` changes and everybody else reads. The CIB document carries the
configuration (durable, see the rules of the log) and the status section (volatile); beside it stand what Pacemaker's
format has no place for: boot ids and presence of nodes, pending actions, fencing, fates of requests.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict
from typing import TypeVar

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.agents import without_middle
from quorate.model.cib import Cib
from quorate.model.decoding import decoded
from quorate.model.entries import Position
from quorate.model.sentences import Said
from quorate.model.state.history import Reaches
from quorate.model.words import in_words

from .notices import Instance, InstanceAlive, Notice

LOCAL_ATTRIBUTES = ("have-quorum", "dc-uuid")  # written by each node for its readers, not replicated
FATE_CHARACTERS_MAX = 2_000  # of its message, which may quote what was refused
FATES_MAX = 2_000  # requests whose fate is remembered; older ones answer "not known"
FENCES_MAX = 500  # finished fencing actions kept as history


class NodeRecord(msgspec.Struct, kw_only=True):
    """What is known of one node. `leaving`: its shutdown is committed and the DC has let it go."""

    name: str
    id: int
    presence: Presence = Presence.UNSEEN
    boot_id: str = ""
    incarnation: int = 0
    feature_set: str = ""
    leaving: bool = False
    word: str = ""  # an operator's about taking it over, for this loss of it: "now" | "no"
    losses: int = 0  # how often it was lost: which loss an answer is about


class FenceState(msgspec.Struct, kw_only=True):
    """One fencing request and what came of it. `void`: never begun, or settled by a newer boot id."""

    request: entries.FenceRequest
    result: entries.FenceResult | None = None

    @property
    def is_open(self) -> bool:
        return self.result is None


_Coded = TypeVar("_Coded", entries.ActionResult, entries.FenceRequest, entries.FenceResult)


def coded_by(later: int, entry: _Coded) -> _Coded:
    """The entry in the form in which all members keep it that know the log's rules up to `later`: else the replicas would differ."""
    return entry if later >= entries.SAID_REASONS else msgspec.structs.replace(entry, said=msgspec.UNSET)


def result_by(later: int, result: entries.FenceResult) -> entries.FenceResult:
    """The result of a fencing in the form in which all members keep it, as with `coded_by`."""
    known = result if later >= entries.MEASURED_FENCINGS else msgspec.structs.replace(result, took_ms=msgspec.UNSET)
    return coded_by(later, known)


class _NodeRow(msgspec.Struct, frozen=True, array_like=True):
    name: str
    id: int
    presence: str
    boot_id: str
    incarnation: int
    feature_set: str
    leaving: bool
    word: str = ""
    losses: int = 0
    holds: bool = False  # `presence` is then "left" for those who know no other


class _StateRow(msgspec.Struct, frozen=True, array_like=True):
    cib: bytes
    nodes: tuple[_NodeRow, ...]
    fences: tuple[tuple[entries.FenceRequest, entries.FenceResult | None], ...]
    pending: tuple[entries.ActionRequest, ...]
    fates: tuple[tuple[str, int, str], ...]
    forked: str
    owed: tuple[tuple[Instance, Notice], ...] = ()
    lives: tuple[tuple[Instance, InstanceAlive], ...] = ()
    lineages: Reaches = ()


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[_StateRow] = msgspec.msgpack.Decoder(_StateRow)


class ReplicatedState(msgspec.Struct, kw_only=True):
    """The state that all synced members hold alike. `position` is how far the configuration is; `lineages` is what it has behind it.
    `forked` names the fork by an operator's forced write, and is "" if there is none."""

    cib: Cib
    position: Position = msgspec.field(default_factory=lambda: Position(0, 0))
    nodes: dict[str, NodeRecord] = msgspec.field(default_factory=dict)
    fences: OrderedDict[str, FenceState] = msgspec.field(default_factory=OrderedDict)
    pending: dict[str, entries.ActionRequest] = msgspec.field(default_factory=dict)
    fates: OrderedDict[str, tuple[int, str]] = msgspec.field(default_factory=OrderedDict)
    forked: str = ""
    owed: dict[Instance, Notice] = msgspec.field(
        default_factory=dict
    )  # of whose last operation others have not been told
    lives: dict[Instance, InstanceAlive] = msgspec.field(
        default_factory=dict
    )  # of whose end others would have to be told
    lineages: Reaches = ()

    @property
    def boot_ids(self) -> dict[str, str]:
        return {name: record.boot_id for name, record in sorted(self.nodes.items()) if record.boot_id}

    @property
    def presences(self) -> dict[str, Presence]:
        return {name: record.presence for name, record in sorted(self.nodes.items())}

    @property
    def fenced(self) -> tuple[tuple[str, str], ...]:
        """(node, boot id) of those that are off by a device's or a person's word."""
        return tuple(
            (name, record.boot_id)
            for name, record in sorted(self.nodes.items())
            if record.presence is Presence.DOWN and record.boot_id
        )

    @property
    def being_fenced(self) -> frozenset[str]:
        """Nodes that an open request is to switch off as they are. One for a former boot comes to its own end."""
        requests = (fence.request for fence in self.fences.values() if fence.is_open)
        boots = self.boot_ids
        return frozenset(
            each.target for each in requests if each.action != "on" and each.boot_id == boots.get(each.target, "")
        )

    def record(self, name: str) -> NodeRecord:
        """The record of a node, made if it was never heard of (remote nodes and removed ones have id 0)."""
        found = self.nodes.get(name)
        if found is None:
            found = self.nodes[name] = NodeRecord(name=name, id=0)
        return found

    def presence(self, name: str) -> Presence:
        found = self.nodes.get(name)
        return Presence.UNSEEN if found is None else found.presence

    def adopt(self, other: ReplicatedState) -> None:
        """Become what `other` is, and stay the object that others hold a reference to."""
        self.cib, self.position, self.forked = other.cib, other.position, other.forked
        self.lineages = other.lineages
        self.nodes, self.fences = other.nodes, other.fences
        self.pending, self.fates, self.owed, self.lives = other.pending, other.fates, other.owed, other.lives

    def remember_fate(self, request: str, rc: int, message: Said) -> None:
        """Remember how a request has ended. The message is kept in words, so that members of other releases keep the same."""
        if not request:
            return
        self.fates[request] = (rc, without_middle(in_words(message), FATE_CHARACTERS_MAX))
        while len(self.fates) > FATES_MAX:
            self.fates.popitem(last=False)

    def trim_fences(self) -> None:
        """Forget the oldest finished fencing actions beyond the bound; open ones are never forgotten."""
        excess = len(self.fences) - FENCES_MAX
        if excess <= 0:
            return
        for key in [key for key, fence in self.fences.items() if not fence.is_open][:excess]:
            del self.fences[key]

    def encode(self) -> bytes:
        """The whole state but its position. Equal states have equal encodings."""
        return _encoder.encode(
            _StateRow(
                cib=self._cib_bytes(),
                nodes=tuple(
                    _NodeRow(
                        r.name,
                        r.id,
                        (Presence.LEFT if r.presence is Presence.HOLDING else r.presence).value,
                        r.boot_id,
                        r.incarnation,
                        r.feature_set,
                        r.leaving,
                        r.word,
                        r.losses,
                        r.presence is Presence.HOLDING,
                    )
                    for _, r in sorted(self.nodes.items())
                ),
                fences=tuple((f.request, f.result) for f in self.fences.values()),
                pending=tuple(self.pending[key] for key in sorted(self.pending)),
                fates=tuple((request, rc, message) for request, (rc, message) in self.fates.items()),
                forked=self.forked,
                owed=tuple(sorted(self.owed.items(), key=lambda item: item[0])),
                lives=tuple(sorted(self.lives.items(), key=lambda item: item[0])),
                lineages=self.lineages,
            )
        )

    def _cib_bytes(self) -> bytes:
        """The document without the root attributes that are each node's own view of the moment (see
        `LOCAL_ATTRIBUTES`)."""
        root = self.cib.root
        local = {name: value for name in LOCAL_ATTRIBUTES if (value := root.get(name)) is not None}
        for name in local:
            del root.attrib[name]
        data = self.cib.serialize()
        for name, value in local.items():
            root.set(name, value)
        return data

    def digest(self) -> str:
        """A digest of everything that replicas must hold alike."""
        return hashlib.md5(self.encode(), usedforsecurity=False).hexdigest()

    @classmethod
    def decode(cls, data: bytes, position: Position) -> ReplicatedState:
        """The state that a snapshot holds. Raises msgspec.MsgspecError, ValueError, or CibError for what is not a state."""
        row = decoded(_decoder, data)
        state = cls(cib=Cib.parse(row.cib), position=position, forked=row.forked, lineages=row.lineages)
        for node in row.nodes:
            state.nodes[node.name] = NodeRecord(
                name=node.name,
                id=node.id,
                presence=Presence.HOLDING if node.holds else Presence(node.presence),
                boot_id=node.boot_id,
                incarnation=node.incarnation,
                feature_set=node.feature_set,
                leaving=node.leaving,
                word=node.word,
                losses=node.losses,
            )
        for request, result in row.fences:
            state.fences[request.id] = FenceState(request=request, result=result)
        state.pending = {request.key: request for request in row.pending}
        state.fates = OrderedDict((request, (rc, message)) for request, rc, message in row.fates)
        state.owed, state.lives = dict(row.owed), dict(row.lives)
        return state
