"""The requests and replies on the Unix socket of the manager, quorate's main daemon (`RUN_DIR/manager.sock`).

A frame is a 4-byte big-endian length, followed by one msgpack value. A connection carries any number of requests, and
each reply has its request's `serial`. The server checks the peer's credentials (SO_PEERCRED), and admits root and
members of the group haclient. The tool server, which runs commands on behalf of users, runs as root and passes the real
user in `user`. Exit codes are Pacemaker's (`model.reports`).
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import starmap, zip_longest
from typing import Any, Union

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.encoding.untrusted import decode_bounded
from quorate.model.incidents import Incident
from quorate.model.self_fencing.promises import Promise
from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.state.failover_verdict import StoredVerdict
from quorate.model.state.usage import NodeUsage
from quorate.model.store.won import WonKeysReport
from quorate.model.update import Updates
from quorate.model.words import message_or_fallback

from . import RequestFields as _Request
from . import newer_messages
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
    """An operation on the configuration or the status, as in `model.cib.Operation`."""

    request: str  # An ID chosen by the client, so that it can ask with `Fate` if the reply is lost.
    kind: str
    section: str | None = None
    xpath: str | None = None
    xml: bytes | None = None
    allow_create: bool = False
    # Write even without quorum. The configuration may then diverge from the majority's, and is called a *fork*.
    forced: bool = False
    command: str = ""  # The command as it was typed, without secrets, for the history.


class AttributeSet(_Request, frozen=True, kw_only=True, tag="attribute-set"):
    """Set or delete a transient node attribute."""

    request: str
    name: str
    value: str | None  # None deletes it. "++", "+=N" and "value++" are supported.
    node: str | None = None  # None for this node.
    set_type: str = "instance_attributes"
    set_id: str | None = None
    pattern: bool = False
    private: bool = False
    delay_ms: int = 0  # The dampening delay.
    wait: bool = True  # Reply only once the change is applied on this node.


class AttributeQuery(_Request, frozen=True, kw_only=True, tag="attribute-query"):
    """Read a transient attribute. The reply is an `AttributeReply`. `node` is None for this node, or "" for all nodes."""

    name: str
    node: str | None = None


class StatusQuery(_Request, frozen=True, kw_only=True, tag="status"):
    """Request everything that a monitor shows, in one consistent `StatusReply`."""

    cib: bool = True
    all_incidents: bool = False  # Return the whole incident record, with the steps, in place of the summaries.


class FenceNodeRequest(_Request, frozen=True, kw_only=True, tag="fence"):
    """stonith_admin --fence, --reboot or --unfence. The reply comes when the action has succeeded or failed, within
    `timeout_ms`.
    """

    request: str
    target: str
    action: str
    timeout_ms: int = 120_000
    tolerance_ms: int = 0
    delay_ms: int = 0


class ConfirmFencingRequest(_Request, frozen=True, kw_only=True, tag="confirm"):
    """stonith_admin --confirm: the operator confirms that the node is off. `forced` accepts that despite signs that it
    is alive.
    """

    request: str
    target: str
    forced: bool = False


class DlmFenceRequest(_Request, frozen=True, kw_only=True, tag="dlm-fence"):
    """dlm_stonith: ask whether a node that failed in the DLM is off, and have the cluster fence it if not.

    The reply comes at once. It has rc 0 if the node is off or has rebooted, and rc 124 if the client has to ask again.
    """

    node_id: int
    failed_ago_ms: int = 0


class FenceDevices(_Request, frozen=True, kw_only=True, tag="fence-devices"):
    """List the registered fence devices, or those that can fence `target`. `Reply.data` is a list of names."""

    target: str | None = None


class FenceHistoryRequest(_Request, frozen=True, kw_only=True, tag="fence-history"):
    """List the fencing history, oldest first. `clear` deletes the finished entries (of `target`, or all) on every node."""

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
    """crm_resource --fail: report a failure of the resource on the node, as if its monitor had failed."""

    request: str
    resource: str
    node: str
    reason: str = ""  # The reason that an agent gives; "" if a person reports the failure.


class ResourceReload(_Request, frozen=True, kw_only=True, tag="reload"):
    """crm resource reload: make one primitive on one node reread its files. The reply comes when that has ended, and its
    data is {"outcome": a `ReloadOutcome`, "detail": text}.
    """

    request: str
    resource: str  # The ID that is used in the status section.
    node: str
    may_restart: bool = False  # A systemd service is restarted in place if a reload would not be enough.


class NodeRemovalRequest(_Request, frozen=True, kw_only=True, tag="node-remove"):
    request: str
    node: str
    forced: bool = False


class ShutdownRequest(_Request, frozen=True, kw_only=True, tag="shutdown"):
    """Drain a node and make it leave the cluster cleanly. `node` is None for this node."""

    request: str
    node: str | None = None


class FailoverDecisionRequest(_Request, frozen=True, kw_only=True, tag="takeover"):
    """An operator's decision whether the services of a lost node may fail over, made once for each boot of the node."""

    request: str
    node: str
    decision: str = msgspec.field(name="word")  # Either "now" or "no".
    boot_id: str = ""  # "" for the boot that this node knows of.
    # Who decided, from a trusted proxy; empty for the user of the request.
    decided_by: str = msgspec.field(default="", name="by")
    # Refuse a request ID that is already known, instead of replying with its outcome.
    refuse_repeat: bool = msgspec.field(default=False, name="once")
    loss_number: int = msgspec.field(default=0, name="loss")  # Which loss of the node is meant; 0 for the current one.
    forced: bool = False  # Accept the decision despite signs that the node is alive.


class ArbitersQuery(_Request, frozen=True, kw_only=True, tag="arbiters"):
    """Request the last answer of each arbiter (external tie-breaker). `Reply.data` is a table of plain values."""


class NetworkProblemsQuery(_Request, frozen=True, kw_only=True, tag="troubles"):
    """Request the recent network problems of this node that are not known to be resolved.

    The manager's process answers with a `NetworkProblemsReply`.
    """


class AnswerGiven(_Request, frozen=True, kw_only=True, tag="answer"):
    """Submit an operator's answer to an alert that asked whether a lost node's services should fail over.

    The alert contains one signed token for each possible answer. A reply with rc 0 means that the decision was
    executed. Otherwise nothing was done, and the data is {"code": "forged" | "malformed" | "foreign" | "late" | "used"
    | "refused"}.
    """

    token: str


class AnswerQuery(_Request, frozen=True, kw_only=True, tag="answer-query"):
    """Ask what an answer token would decide, without executing it.

    A reply with rc 0 means that the cluster has signed it, and the data is {"word": str, "target": str}. Other replies
    are as for `AnswerGiven`.
    """

    token: str


class RaiseAlertRequest(_Request, frozen=True, kw_only=True, tag="alert"):
    """Send an event from this node through the configured alerts. The reply's data is {"recipients": number}.

    `kind` is one of `model.alerts.QUORATE_KINDS`; "test" goes to all recipients. The reply to a local client's test
    waits for the alert agents, and also has "deliveries" (`model.alerts.deliveries`).
    """

    kind: str = "test"
    task: str = "test"
    text: str = "This is a test of the alerts"


class Fate(_Request, frozen=True, kw_only=True, tag="fate"):
    """Ask for the outcome of an earlier request. The reply has rc 0 and the data {"known": bool, "rc": int, "message":
    str}.
    """

    request: str


class WaitIdle(_Request, frozen=True, kw_only=True, tag="wait-idle"):
    """Reply once the DC is idle (crm_resource --wait), or with rc 124 after `timeout_ms`."""

    timeout_ms: int


class Metadata(_Request, frozen=True, kw_only=True, tag="metadata"):
    """Request the metadata XML of an agent, such as "ocf:heartbeat:IPaddr2", from the executor's cache. `Reply.data` is
    bytes.
    """

    agent: str


class AgentListQuery(_Request, frozen=True, kw_only=True, tag="agents"):
    """Request a list for crm_resource --list-agents, --list-ocf-providers or --list-standards. `Reply.data` is a list
    of names.
    """

    standard: str | None = None
    provider: str | None = None
    list_kind: str = msgspec.field(default="agents", name="what")  # agents | providers | standards


class SubscribeRequest(_Request, frozen=True, kw_only=True, tag="subscribe"):
    """Subscribe to changes. From now on, `ChangeNotification` values are sent on this connection, coalesced to at most one per 50
    ms.
    """


Request = Union[
    CibQuery,
    CibChange,
    AttributeSet,
    AttributeQuery,
    StatusQuery,
    FenceNodeRequest,
    ConfirmFencingRequest,
    DlmFenceRequest,
    FenceDevices,
    FenceHistoryRequest,
    ClearHistory,
    ResourceFail,
    ResourceReload,
    NodeRemovalRequest,
    ShutdownRequest,
    FailoverDecisionRequest,
    ArbitersQuery,
    NetworkProblemsQuery,
    AnswerGiven,
    AnswerQuery,
    RaiseAlertRequest,
    Fate,
    WaitIdle,
    Metadata,
    AgentListQuery,
    SubscribeRequest,
    SettingsQuery,
    SettingsChange,
    UpdateChange,
]


class Reply(msgspec.Struct, frozen=True, kw_only=True, tag="reply"):
    """The manager's reply to a request."""

    serial: int
    rc: int = 0  # A Pacemaker exit code.
    message: str = ""  # One sentence for the user if `rc` is not 0.
    # Each request says what this holds. For CibQuery it is the XML (bytes), and for CibChange {"version": [admin_epoch,
    # epoch, num_updates]}.
    data: Any = None
    localized_message: Sentence | None = msgspec.field(default=None, name="said")  # `message` as a localized message.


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
    """A past or pending fencing action. Times are in wall-clock seconds."""

    id: str
    target: str
    action: str
    origin: str
    client: str
    executor: str
    device: str
    state: str  # "pending", "success" or "failed"; "cancelled" in `StatusReply.cancelled_fences`.
    reason: str  # Why the action failed or was cancelled.
    cause: str  # Why the node was to be fenced.
    began_at: int
    ended_at: int
    boot_id: str = ""  # The target's boot ID in the request.
    said_cause: Sentence | None = None  # `cause` as a localized message.
    said_reason: Sentence | None = None  # `reason` as a localized message.
    outcome: str = ""  # The `FenceOutcome` that the action proves. A manager of 0.4.0 or older does not say.

    @property
    def cause_message(self) -> LocalizedText:
        return message_or_fallback(self.said_cause, self.cause)

    @property
    def failure_message(self) -> LocalizedText:
        """Return why the action failed."""
        return message_or_fallback(self.said_reason, self.reason)


class LinkState(msgspec.Struct, frozen=True, kw_only=True):
    peer: str
    link: str
    kind: str
    address: str
    up: bool


class NodeInfo(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows about one node."""

    id: int
    name: str
    in_view: bool  # The node is up.
    has_manager: bool = msgspec.field(name="manager")  # Its manager is a member.
    synced: bool  # It has caught up with the replicated state since the last membership change.
    boot_id: str
    feature_set: str
    votes: int
    # Its state as the cluster has recorded it: the name of a `core.quorum.conditions.Presence` in lower case.
    presence: str = ""
    # The wall-clock second at which the replying node lost contact with it; 0 if it is not lost.
    lost_at: int = 0
    supports_remotes: bool = msgspec.field(default=True, name="knows_remotes")  # False below the floor.
    # Its release can tell a peer's `quorate reload` (a restart that leaves the services running) from a failure.
    supports_handovers: bool = msgspec.field(default=False, name="knows_handovers")
    # It can be asked which services it could start, as a drill (a planned failover test) needs.
    supports_drills: bool = msgspec.field(default=False, name="knows_drills")
    # "older" or "newer" if its rule version shows that it runs another release than the replying node.
    relative_release: str = ""


class ArbiterState(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows about one arbiter, an external tie-breaker that lets one partition continue."""

    name: str
    kind: str
    granted: bool  # Its grant or consent currently counts for this partition.
    # Its last answer to this node (`model.arbiters.Verdict`). It is "" if the arbiter was not asked, or is of a kind
    # that only delays a failover.
    last_verdict: str = msgspec.field(default="", name="last")
    detail: str = ""
    localized_detail: Sentence | None = msgspec.field(default=None, name="said")  # `detail` as a localized message.
    unanswered_nodes: tuple[str, ...] = ()  # The members whose own checks get no answer from it.

    @property
    def is_silent(self) -> bool:
        """Whether it does not answer this node or another member."""
        return self.last_verdict == "silent" or bool(self.unanswered_nodes)


class PendingDecision(msgspec.Struct, frozen=True, kw_only=True):
    """A decision about a node that only an operator can make."""

    id: str
    node: str
    # The possible answers: `now` and `no` with `FailoverDecisionRequest`, and `off` with `ConfirmFencingRequest`.
    choices: tuple[str, ...] = msgspec.field(name="words")
    text: str  # What is waiting for the decision.
    boot_id: str = ""
    loss_number: int = msgspec.field(default=0, name="loss")
    # The wall-clock second at which it is decided automatically; 0 for never.
    deadline_at: int = msgspec.field(default=0, name="until")


class NodeLoss(msgspec.Struct, frozen=True, kw_only=True):
    """The loss of a node, according to this node's log. Times are in wall-clock seconds, and 0 means not yet."""

    node: str
    boot_id: str
    loss_number: int = msgspec.field(name="loss")
    lost_at: int
    # An operator's last decision about the failover: "now" or "no".
    decision: str = msgspec.field(default="", name="word")
    decided_by: str = msgspec.field(default="", name="by")  # Who made that decision.
    decided_at: int = msgspec.field(default=0, name="said_at")  # When it was made.
    # Since this time the node counts as off without fencing.
    presumed_off_at: int = msgspec.field(default=0, name="lapsed_at")
    returned_at: int = msgspec.field(default=0, name="back_at")  # When the node returned.
    is_reload: bool = False  # The node had announced `quorate reload` when it was lost.


class FencingHold(msgspec.Struct, frozen=True, kw_only=True):
    """A running wait, during which the cluster neither fences a lost node nor presumes it off."""

    reason: str  # It is a value of `core.lost_nodes.outlook.HoldReason`, such as "quorum-regained".
    left_s: int | None  # The wait lasts at most this long. None means that it does not time out.


class WaitReason(msgspec.Struct, frozen=True, kw_only=True):
    """Why the cluster, or the services of a lost node, are waiting."""

    code: str
    text: str  # A sentence that names `command`, if there is one.
    command: str = ""  # The command that ends the wait.
    # No resource at all is started here meanwhile.
    blocks_all_starts: bool = msgspec.field(default=False, name="stops_all")
    localized_text: Sentence | None = msgspec.field(default=None, name="said")  # `text` as a localized message.
    node: str = ""  # The lost cluster node whose services wait, if the wait is about one.
    holds: tuple[FencingHold, ...] = ()  # All holds on that node. The cluster acts when the last one has ended.


class NodePromise(msgspec.Struct, frozen=True, kw_only=True):
    """A node's last known promise to self-fence within a given time when it is cut off from the majority."""

    node: str
    promise: Promise
    # The time from the loss of the node until its services may start elsewhere without a fence device; 0 for never.
    failover_ms: int
    # The node has made no explicit promise. It is derived from the cluster options, as for earlier releases.
    is_assumed: bool
    limit: str = ""  # What makes the time longer than the options ask for: "token", "watchdog" or "lease".


class FenceRacePrediction(msgspec.Struct, frozen=True, kw_only=True):
    """When each node of a pair would send its first fencing command, counted from when it notices a split."""

    first: str
    first_after_ms: int
    second: str
    second_after_ms: int
    random_ms: int  # What `pcmk_delay_max` may add to these times.
    has_turns: bool  # If not, nothing but the devices' own delays keeps the nodes from fencing each other.


class StatusReply(msgspec.Struct, frozen=True, kw_only=True, tag="status-reply"):
    """The reply to `StatusQuery`: the state of the cluster as this node sees it."""

    serial: int
    rc: int = 0
    message: str = ""
    cib: bytes | None = None
    cluster: str = ""
    node: str = ""
    node_id: int = 0
    engine: str = ""  # The membership layer: "heartbeat" (quorate's own) or "corosync".
    version: str = ""
    remote_versions: dict[str, str] = {}  # The versions of the remote nodes to which this node is connected.
    dc: str | None = None
    quorate: bool = False
    votes: int = 0
    expected_votes: int = 0
    # What the partition may do: "keep" (keep services running), "fence", "write" (change the configuration) and
    # "take-over" (start services).
    rights: tuple[str, ...] = ()
    view: tuple[int, int, int] = (0, 0, 0)  # The ID of the current membership.
    epoch: int = 0  # The epoch of the replicated log, which is like a Raft term.
    nodes: tuple[NodeInfo, ...] = ()
    links: tuple[LinkState, ...] = ()
    fences: tuple[FenceRecord, ...] = ()
    # The fencings that the cluster has called off. A manager of 0.4.0 or older lists them in `fences`, as failed.
    cancelled_fences: tuple[FenceRecord, ...] = ()
    # The warnings for the top of any status display (fencing disabled, no arbiter, forked configuration, ...),
    # including the texts of `wait_reasons`.
    banners: tuple[str, ...] = ()
    controller_state: str = ""  # Pacemaker's names: S_IDLE, S_TRANSITION_ENGINE, S_NOT_DC, ...
    configuration_synced: bool = False
    # The generation number of the newest cluster key in use; 0 if unknown, or if the key is Corosync's.
    key_epoch: int = 0
    # During a key rotation, the nodes that are not known to use that epoch.
    nodes_with_old_key: tuple[str, ...] = msgspec.field(default=(), name="keys_behind")
    wait_reasons: tuple[WaitReason, ...] = msgspec.field(default=(), name="waiting")
    arbiters: tuple[ArbiterState, ...] = ()
    pending_decisions: tuple[PendingDecision, ...] = msgspec.field(default=(), name="questions")
    # `banners` as localized messages, in the same order; empty from a node that has none.
    banner_messages: tuple[Sentence, ...] = msgspec.field(default=(), name="sentences")
    losses: tuple[NodeLoss, ...] = ()  # The most recent losses, oldest first.
    # This node's services whose exit is detected only by their next monitor.
    polled_services: tuple[str, ...] = msgspec.field(default=(), name="polled")
    # The resources with a slow action on this node, each with what it is waiting for.
    slow_actions: tuple[tuple[str, Sentence], ...] = msgspec.field(default=(), name="slow")
    usage: tuple[NodeUsage, ...] = ()  # The resource usage of the members that report it.
    # The state of rolling updates. None if this user may not see it, or from a release without them.
    updates: Updates | None = None
    # True if `updates` is committed and known to all members, so that a node may act on it.
    is_update_committed: bool = msgspec.field(default=False, name="update_stands")
    # For each node that is or may be up, the leader keys that its programs (such as Patroni) hold in the key-value
    # store of a two-node cluster.
    leader_keys_by_node: tuple[tuple[str, WonKeysReport], ...] = msgspec.field(default=(), name="won")
    promises: tuple[NodePromise, ...] = ()  # Empty in a cluster without a watchdog or an arbiter.
    # The longest time for which no majority confirmed this node's membership while it ran services. If such a gap gets
    # too long, the node's watchdog resets it.
    renewal_gap_ms: int = 0
    fence_race: FenceRacePrediction | None = None  # None unless two online nodes could fence each other.
    # The NICs by which clients reach the answering node, if none of them has a carrier. It then goes last in a race.
    unplugged_nics: tuple[str, ...] = ()
    # The heartbeat ports of the answering node, if it is alone and all of them are down. It is then the one cut off.
    dead_ports: tuple[str, ...] = ()
    # Summaries of the open incidents and of the latest closed one, oldest first. None if the record is unavailable.
    incidents: tuple[Incident, ...] | None = None
    # The doctor's newest verdict. None if there is none, or if ACLs restrict this user.
    failover_verdict: StoredVerdict | None = None


class NetworkProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A network problem that this node has noticed. `code` and `text` are as in the log."""

    code: str
    text: str
    at: int  # When it last occurred, in wall-clock seconds.
    peer: str = ""  # This and `link` are "" if the problem does not concern one.
    link: str = ""


class NetworkProblemsReply(msgspec.Struct, frozen=True, kw_only=True, tag="troubles-reply"):
    serial: int
    problems: tuple[NetworkProblem, ...] = msgspec.field(default=(), name="troubles")


class ChangeNotification(msgspec.Struct, frozen=True, kw_only=True, tag="changed"):
    """The notification to a subscriber that something has changed."""

    version: tuple[int, int, int]
    view: tuple[int, int, int]
    idle: bool
    # Grows with each change that `version` does not count: permissions, links, arbiters, fencing and open questions.
    other_changes: int = msgspec.field(default=0, name="beside")


Answer = Union[Reply, AttributeReply, StatusReply, NetworkProblemsReply, ChangeNotification, SettingsReply]

_encoder = msgspec.msgpack.Encoder()
_request_decoder: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_answer_decoder: msgspec.msgpack.Decoder[Answer] = msgspec.msgpack.Decoder(Answer)


def _map_status_messages(status: StatusReply, transform: Callable[[Sentence, str], Sentence]) -> StatusReply:
    """Return the status with `transform` applied to the message and the English text of each banner and each wait."""
    waits = tuple(
        msgspec.structs.replace(wait, localized_text=wait.localized_text and transform(wait.localized_text, wait.text))
        for wait in status.wait_reasons
    )
    banners = zip_longest(status.banner_messages, status.banners[: len(status.banner_messages)], fillvalue="")
    return msgspec.structs.replace(status, banner_messages=tuple(starmap(transform, banners)), wait_reasons=waits)


def wrap_messages(status: StatusReply) -> StatusReply:
    """Return the status in the form that is sent, which a command of another release can show."""
    return _map_status_messages(status, newer_messages.wrap)


def encode(value: Request | Answer) -> bytes:
    return _encoder.encode(wrap_messages(value) if isinstance(value, StatusReply) else value)


def decode_request(data: bytes) -> Request:
    """Decode a client's request. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decode_bounded(_request_decoder, data)


def decode_answer(data: bytes) -> Answer:
    """Decode the manager's answer. Raises msgspec.ValidationError or msgspec.DecodeError."""
    answer: Answer = decoded(_answer_decoder, data)
    if isinstance(answer, StatusReply):
        return _map_status_messages(answer, newer_messages.unwrap)
    return answer
