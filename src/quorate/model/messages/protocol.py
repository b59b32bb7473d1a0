"""Requests and replies on the manager's Unix socket (`RUN_DIR/manager.sock`).

Frames: 4 bytes length, big endian, then one msgpack value. A connection carries any number of requests; replies bear
the request's `serial`. The server checks the peer's credentials (SO_PEERCRED): root, and members of the group haclient;
the tool server, running as root, passes the real user on in `user`. Exit codes are Pacemaker's (`model.reports`).
"""

from __future__ import annotations

from typing import Any, Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.promises import Promise
from quorate.model.sentences import Said, Sentence
from quorate.model.state.usage import NodeUsage
from quorate.model.store.won import Won
from quorate.model.untrusted import decode_bounded
from quorate.model.update import Updates
from quorate.model.words import readable

from . import RequestFields as _Request
from .settings import SettingsChange as SettingsChange
from .settings import SettingsQuery as SettingsQuery
from .settings import SettingsReply as SettingsReply
from .update import UpdateChange as UpdateChange

FRAME_BYTES_MAX = 64 * 1024 * 1024


class CibQuery(_Request, frozen=True, kw_only=True, tag="cib-query"):
    section: str | None = None
    xpath: str | None = None
    no_children: bool = False


class CibChange(_Request, frozen=True, kw_only=True, tag="cib-change"):
    """A configuration (or status) operation as in `model.cib.Operation`. `request`: client-made id, so that a client
    whose answer was lost can ask with `Fate`. `forced`: write without quorum, as a named fork. `command`: what was typed, without
    secrets, for the history."""

    request: str
    kind: str
    section: str | None = None
    xpath: str | None = None
    xml: bytes | None = None
    allow_create: bool = False
    forced: bool = False
    command: str = ""


class AttributeSet(_Request, frozen=True, kw_only=True, tag="attribute-set"):
    """Transient attribute. `value` None deletes. "++", "+=N", "value++" are understood. `node` None: this node."""

    request: str
    name: str
    value: str | None
    node: str | None = None
    set_type: str = "instance_attributes"
    set_id: str | None = None
    pattern: bool = False
    private: bool = False
    delay_ms: int = 0  # dampening
    wait: bool = True  # until it is applied here


class AttributeQuery(_Request, frozen=True, kw_only=True, tag="attribute-query"):
    """Reply: `AttributeReply`. `node` None: this node; "" all nodes."""

    name: str
    node: str | None = None


class StatusQuery(_Request, frozen=True, kw_only=True, tag="status"):
    """Everything a monitor shows, in one consistent reply: `StatusReply`."""

    cib: bool = True


class FenceAsked(_Request, frozen=True, kw_only=True, tag="fence"):
    """stonith_admin --fence/--reboot/--unfence. Reply when done or failed, within `timeout_ms`."""

    request: str
    target: str
    action: str
    timeout_ms: int = 120_000
    tolerance_ms: int = 0
    delay_ms: int = 0


class FenceConfirmed(_Request, frozen=True, kw_only=True, tag="confirm"):
    """stonith_admin --confirm: the operator's word that the node is off. `forced`: also while something shows that it is alive."""

    request: str
    target: str
    forced: bool = False


class FenceDevices(_Request, frozen=True, kw_only=True, tag="fence-devices"):
    """Registered devices; those that can fence `target` if given. Reply: `Reply.data` = list of names."""

    target: str | None = None


class FenceHistory(_Request, frozen=True, kw_only=True, tag="fence-history"):
    """What was fenced, the oldest first. `clear`: forget what is over (of `target`, or of all) on every node."""

    target: str | None = None
    clear: bool = False
    request: str = ""


class ClearHistory(_Request, frozen=True, kw_only=True, tag="clear-history"):
    """crm_resource --cleanup (failures_only) and --refresh."""

    request: str
    resource: str | None = None
    node: str | None = None
    operation: str | None = None
    interval_ms: int | None = None
    failures_only: bool = True


class ResourceFail(_Request, frozen=True, kw_only=True, tag="fail"):
    """crm_resource --fail: report a failure of the resource on the node as if its monitor had."""

    request: str
    resource: str
    node: str


class NodeRemove(_Request, frozen=True, kw_only=True, tag="node-remove"):
    request: str
    node: str
    forced: bool = False


class Shutdown(_Request, frozen=True, kw_only=True, tag="shutdown"):
    """Empty this node (`node` None) or another and leave cleanly."""

    request: str
    node: str | None = None


class TakeoverAsked(_Request, frozen=True, kw_only=True, tag="takeover"):
    """A person's word about a lost node, once for each boot of it: `now` or `no`. `boot_id` "": of the boot that this node
    knows of. `by`: who has said it (from a trusted proxy; empty: the user of the request). `forced`: also while something shows that
    the node is alive."""

    request: str
    node: str
    word: str
    boot_id: str = ""
    by: str = ""
    once: bool = False  # an id that is known already is refused, not answered with what became of it
    loss: int = 0  # which loss of the node is meant; 0: the present one
    forced: bool = False


class ArbitersQuery(_Request, frozen=True, kw_only=True, tag="arbiters"):
    """What each arbiter has said, as this node knows it. Reply: data = table of plain values."""


class TroublesQuery(_Request, frozen=True, kw_only=True, tag="troubles"):
    """What this node has noticed on the network lately and is not known to be over. Reply: `TroublesReply`, from the manager's
    process."""


class AnswerGiven(_Request, frozen=True, kw_only=True, tag="answer"):
    """The token that a person has sent back as the answer to an alert; it is checked by the manager's process. Reply rc 0:
    it is done; else nothing was done, with data {"code": "forged" | "malformed" | "foreign" | "late" | "used" | "refused"}."""

    token: str


class AnswerQuery(_Request, frozen=True, kw_only=True, tag="answer-query"):
    """What a token would answer; nothing is done. Reply rc 0: the cluster has signed it, with data {"word": str, "target": str}; else as
    for `AnswerGiven`."""

    token: str


class AlertRaised(_Request, frozen=True, kw_only=True, tag="alert"):
    """Send an event from this node through the configured alerts. `kind`: one of `model.alerts.OWN_KINDS`; "test" goes to
    everybody. Reply: data {"recipients": number}."""

    kind: str = "test"
    task: str = "test"
    text: str = "This is a test of the alerts"


class Fate(_Request, frozen=True, kw_only=True, tag="fate"):
    """What became of a request. Reply rc 0 with data {"known": bool, "rc": int, "message": str}."""

    request: str


class WaitIdle(_Request, frozen=True, kw_only=True, tag="wait-idle"):
    """Reply once the DC has nothing left to do (crm_resource --wait), or rc 124 after `timeout_ms`."""

    timeout_ms: int


class Metadata(_Request, frozen=True, kw_only=True, tag="metadata"):
    """An agent's metadata XML (data: bytes), from the executor's cache. agent: "ocf:heartbeat:IPaddr2"."""

    agent: str


class Agents(_Request, frozen=True, kw_only=True, tag="agents"):
    """Lists for crm_resource --list-agents, --list-ocf-providers, --list-standards: data = list of names."""

    standard: str | None = None
    provider: str | None = None
    what: str = "agents"  # agents | providers | standards


class Subscribe(_Request, frozen=True, kw_only=True, tag="subscribe"):
    """Subscribe to changes: from now on `Changed` values are sent on this connection (at most one per 50 ms, coalesced)."""


Request = Union[
    CibQuery,
    CibChange,
    AttributeSet,
    AttributeQuery,
    StatusQuery,
    FenceAsked,
    FenceConfirmed,
    FenceDevices,
    FenceHistory,
    ClearHistory,
    ResourceFail,
    NodeRemove,
    Shutdown,
    TakeoverAsked,
    ArbitersQuery,
    TroublesQuery,
    AnswerGiven,
    AnswerQuery,
    AlertRaised,
    Fate,
    WaitIdle,
    Metadata,
    Agents,
    Subscribe,
    SettingsQuery,
    SettingsChange,
    UpdateChange,
]


class Reply(msgspec.Struct, frozen=True, kw_only=True, tag="reply"):
    """The manager's reply to a request. `rc`: Pacemaker exit code. `message`: one sentence for people when rc is not 0; `said`: the same as
    code and fields, where it has them. `data`: as the request says; for CibQuery the XML (bytes); for CibChange {"version": [a, e, n]}."""

    serial: int
    rc: int = 0
    message: str = ""
    data: Any = None
    said: Sentence | None = None


class AttributeValue(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    name: str
    value: str


class AttributeReply(msgspec.Struct, frozen=True, kw_only=True, tag="attributes"):
    serial: int
    rc: int = 0
    message: str = ""
    values: tuple[AttributeValue, ...] = ()


class FenceRecord(msgspec.Struct, frozen=True, kw_only=True):
    """A fencing action, past or pending. state: "pending" | "success" | "failed"; times in wall seconds."""

    id: str
    target: str
    action: str
    origin: str
    client: str
    executor: str
    device: str
    state: str
    reason: str
    cause: str
    began_at: int
    ended_at: int
    boot_id: str = ""  # of the target, as it was asked for
    said_cause: Sentence | None = None  # the cause and the reason with their codes, where they have any
    said_reason: Sentence | None = None

    @property
    def why(self) -> Said:
        return readable(self.said_cause, self.cause)

    @property
    def outcome(self) -> Said:
        """Why it has failed."""
        return readable(self.said_reason, self.reason)


class LinkState(msgspec.Struct, frozen=True, kw_only=True):
    peer: str
    link: str
    kind: str
    address: str
    up: bool


class NodeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows of one node. `presence`: by the log, the name of a `core.quorum.conditions.Presence` in lower case.
    `lost_at`: wall seconds at which this node missed it; 0: it is not lost. `knows_remotes`: False for a member whose release does not know
    remote nodes. `knows_handovers`: False for one that does not know when an engine or manager is replaced by `quorate reload`.
    `knows_drills`: whether it can be asked what it could start."""

    id: int
    name: str
    in_view: bool  # the node is up
    manager: bool  # its manager is a member
    synced: bool
    boot_id: str
    feature_set: str
    votes: int
    presence: str = ""
    lost_at: int = 0
    knows_remotes: bool = True
    knows_handovers: bool = False
    knows_drills: bool = False


class ArbiterState(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows of one arbiter. `granted`: its word counts for this side at present. `last`: its last answer to this node
    (`model.arbiters.Verdict`); "" where it was not asked, or only postpones. `said`: the detail with its code, where it has one."""

    name: str
    kind: str
    granted: bool
    last: str = ""
    detail: str = ""
    said: Sentence | None = None


class OpenQuestion(msgspec.Struct, frozen=True, kw_only=True):
    """Something about a node that only a person can decide. `words`: what can be said: `now` and `no` with `TakeoverAsked`, `off` with
    `FenceConfirmed`. `until`: wall seconds at which it is decided without a person; 0: never. `text`: what waits for it."""

    id: str
    node: str
    words: tuple[str, ...]
    text: str
    boot_id: str = ""
    loss: int = 0
    until: int = 0


class Loss(msgspec.Struct, frozen=True, kw_only=True):
    """A node was lost, by the log of this node. Times in wall seconds, 0: not yet. `word`: the last that a person has said about its
    takeover, "now" or "no", and `by` whom. `lapsed_at`: since then it counts as off without fencing."""

    node: str
    boot_id: str
    loss: int
    lost_at: int
    word: str = ""
    by: str = ""
    said_at: int = 0
    lapsed_at: int = 0
    back_at: int = 0


class Waiting(msgspec.Struct, frozen=True, kw_only=True):
    """Why the cluster, or what a lost node held, waits. `text`: a sentence that names `command`, which ends it, if there is one.
    `stops_all`: nothing at all is started here meanwhile. `said`: the sentence as code and fields."""

    code: str
    text: str
    command: str = ""
    stops_all: bool = False
    said: Sentence | None = None


class NodePromise(msgspec.Struct, frozen=True, kw_only=True):
    """A node's last known promise to self-fence."""

    node: str
    promise: Promise
    failover_ms: (
        int  # from the loss of the node until its services may start elsewhere without a fence device; 0: never
    )
    is_assumed: bool  # the node has not stated it, and follows the options as earlier releases do


class StatusReply(msgspec.Struct, frozen=True, kw_only=True, tag="status-reply"):
    """`rights` in {"keep", "fence", "write", "take-over"}; `banners`: sentences that must stand at the top of any
    status (fencing switched off, no arbiter, forked configuration, ...), the texts of `waiting` among them. `sentences`: the same
    as codes and fields, in the same order; empty from a node that has none.
    `key_epoch`: the newest that the engine accepts (0: not known, or another's key); `keys_behind`: nodes that are not known
    to use it, while the key is being changed."""

    serial: int
    rc: int = 0
    message: str = ""
    cib: bytes | None = None
    cluster: str = ""
    node: str = ""
    node_id: int = 0
    engine: str = ""
    version: str = ""
    dc: str | None = None
    quorate: bool = False
    votes: int = 0
    expected_votes: int = 0
    rights: tuple[str, ...] = ()
    view: tuple[int, int, int] = (0, 0, 0)
    epoch: int = 0
    nodes: tuple[NodeFacts, ...] = ()
    links: tuple[LinkState, ...] = ()
    fences: tuple[FenceRecord, ...] = ()
    banners: tuple[str, ...] = ()
    controller_state: str = ""  # Pacemaker's names: S_IDLE, S_TRANSITION_ENGINE, S_NOT_DC, ...
    configuration_synced: bool = False
    key_epoch: int = 0
    keys_behind: tuple[str, ...] = ()
    waiting: tuple[Waiting, ...] = ()
    arbiters: tuple[ArbiterState, ...] = ()
    questions: tuple[OpenQuestion, ...] = ()
    sentences: tuple[Sentence, ...] = ()
    losses: tuple[Loss, ...] = ()  # the last ones, the oldest first
    polled: tuple[str, ...] = ()  # services of this node of whose end it learns by their next monitor only
    slow: tuple[
        tuple[str, Sentence], ...
    ] = ()  # resources of which an action takes long on this node, with what it waits for
    usage: tuple[NodeUsage, ...] = ()  # of the members that tell it
    updates: Updates | None = None  # None: not for this user, or a release that knows none
    update_stands: bool = False  # a node may act on them: they are committed, and all members know them
    won: tuple[tuple[str, Won], ...] = ()  # in the store of two nodes, by the nodes that are up or may be
    promises: tuple[NodePromise, ...] = ()  # empty in a cluster without watchdog and arbiter
    renewal_gap_ms: int = 0  # the longest time without a renewal while this node was serving, since its feeder started


class Trouble(msgspec.Struct, frozen=True, kw_only=True):
    """Something that this node has noticed on the network. `code` and `text` as in the log; `at`: wall seconds of the last time. `peer`,
    `link`: "" where it is not about one."""

    code: str
    text: str
    at: int
    peer: str = ""
    link: str = ""


class TroublesReply(msgspec.Struct, frozen=True, kw_only=True, tag="troubles-reply"):
    serial: int
    troubles: tuple[Trouble, ...] = ()


class Changed(msgspec.Struct, frozen=True, kw_only=True, tag="changed"):
    """The notice to a subscriber that something has changed. `beside`: grows with each change of what the version does not count: rights,
    links, arbiters, fencing, open questions."""

    version: tuple[int, int, int]
    view: tuple[int, int, int]
    idle: bool
    beside: int = 0


Answer = Union[Reply, AttributeReply, StatusReply, TroublesReply, Changed, SettingsReply]

_encoder = msgspec.msgpack.Encoder()
_request_decoder: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_answer_decoder: msgspec.msgpack.Decoder[Answer] = msgspec.msgpack.Decoder(Answer)


def encode(value: Request | Answer) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> Request:
    """Decode a client's request. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decode_bounded(_request_decoder, data)


def decode_answer(data: bytes) -> Answer:
    """Decode the manager's answer. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_answer_decoder, data)
