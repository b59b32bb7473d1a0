"""What the managers of one cluster tell each other in the agreed order.

Two kinds. *Synchronisation* messages (`Hello`, `Snapshot`, `Synced`, `Ack`, `Proceed`, `Part`) establish a common
starting state for each view and tell how far each member has come. *Entries* change the replicated state: every member
applies them in the agreed order, with the same outcome. An entry is committed by the rule in `core/replication`; side
effects (running an agent, fencing) happen only then.

All are msgspec values with short tags; `encode` and `decode` are the only codec. Names of nodes, not numbers, stand in
entries, because that is what the CIB knows. Times are wall-clock seconds where they end up in the status section (for
display and failure-timeout), else milliseconds of duration.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.ids import ViewId
from quorate.model.promises import Promise
from quorate.model.sentences import Said, Sentence
from quorate.model.shared_settings import SHARED_KEYS
from quorate.model.words import readable

MAJORITY_STEP = (
    1_000_000  # epochs of a majority's views are multiples of it, those of others come one by one in between
)


class Position(msgspec.Struct, frozen=True, array_like=True, order=True):
    """How far a replica is: compared lexicographically; the greatest decides the configuration at a merge.

    `lineage`: the highest epoch whose starting state is known to be durable on a majority of the electorate, or in which
    all who were left (the absent settled) changed the configuration.
    `index`: number of configuration entries applied in that lineage. A minority's promised epoch never counts. Whatever the few
    who were left did since the last majority, the next majority's lineage is greater, also if it comes together without them.
    """

    lineage: int
    index: int


REMOTE_NODES = 1  # remote nodes, and a token that adapts
HANDOVERS = 2  # the history of a node holds when `quorate reload` replaces its manager
TRUE_HISTORIES = (
    3  # what a cut-off host did on its remote nodes is looked for; a monitor that was ended is not shown as under way
)
RETURNS_ALIVE = 4  # what runs on a node that counted as off, and was not, is looked for
AWAITED_REMOTES = 5  # a remote node that has left is not connected before it answers again
REFUTED_FENCINGS = (
    6  # a device that declared a node off which returns alive is remembered; a node that leaves holds no mere questions
)
ORDERS_END = 7  # a fencing that is being carried out when its target boots comes to its own end
UNSEEN_FAILURES = 7  # where an agent only fails since the node has booted, nothing is thought to run
MEASURED_FENCINGS = 7  # how long a fence device needed stands in the state
COUNTED_QUESTIONS = 8  # how often an agent that only fails was asked stands in its history, and when by the DC's clock
SAID_REASONS = 8  # why an action has failed, and why a node is fenced or is not, stands in the state with its code
OUTDATED_PROBES = 8  # a probe that began before a service was let go to its node says nothing of whether it has arrived
WON_KEYS = 8  # what a node has won in the store counts like services when two sides may both fence
DRILLS = 8  # a courier answers whether its node could start a service
UPDATES = 8  # an update of the nodes stands in a set of the cluster's own, and the scheduler knows its marks
BUNDLES = 8  # the containers of bundles are guest nodes, and run what is inside
FORMER_NAMES = 9  # a node that joins under the name that it had before it was renamed brings no history
PROMISES = (
    10  # nodes state self-fencing promises, and an absent node is settled for one holder of an arbiter's grant only
)
MEMBERS_PRIVACY = (
    11  # only members decide which attributes are private on members; a remote node decides that for itself alone
)
# The newest that this release knows. A shared setting is one, too.
RULES = max(MEMBERS_PRIVACY, *(key.rules for key in SHARED_KEYS.values()))


class Hello(msgspec.Struct, frozen=True, kw_only=True, tag="hello"):
    """The first message of a member in each view.

    `promised`: highest epoch promised on disk. `synced`: it held the state of its last view. `config_digest` and
    `state_digest` tell whether a snapshot is needed. `status`: its own history and transient attributes (XML of its
    node_state element, zlib), as soon as it has any. `settings_digest`: digest of the parts of the configuration file
    that must be equal on all nodes. `fenced`: (node, boot id) that this member holds for off by a device or by hand: one
    of them that says hello all the same goes down. `votes`: its own; `voters`: who votes now, as far as it knows (nobody
    named: all); `majority`: how many of their votes are one.

    Of the cluster's settings: `settings_epoch` of those that it has agreed on (0: none; -1: a release that knows none),
    `identity` of the cluster that they belong to, `file`: what its own file says, where that is something else
    (`model.settings.agreed`, JSON). `electorates`: who votes by them, votes by node with the majority of each; more than one
    while a change is not over. Where every member tells it, it counts instead of `votes`, `voters` and `majority`. `counts`:
    (node, what it counts by) of this member and, while nothing is agreed, of others that it has met (`core/quorum/agreement`).

    `rules`: up to which of the log's later rules it knows them (`RULES`; 0: a release that knows none of them). `admits`: boot ids
    of itself and of all that it knows as members or as lost, if its configuration has remote nodes; nothing if it has none.
    `active`: of a new manager, the resources that may run on its node, by what the former one has left to it. `least_rules`: those that
    a member must know for the remote nodes of its configuration.

    `promises`: its table of self-fencing promises (`core/promises/table`), if it has one. `may_be_overtaken`: it has been without quorum
    for so long that another partition may have had an arbiter's grant since. `continuity_ms`: for so long from the beginning of this view
    that is certainly not so.
    """

    view: ViewId
    node: str
    node_id: int
    boot_id: str
    incarnation: int  # of the manager; a new one means: history unknown, probe
    feature_set: str
    promised: int
    position: Position
    cib_version: tuple[int, int, int]
    config_digest: str
    state_digest: str
    settings_digest: str
    votes: int
    synced: bool
    dirty: bool = False  # its configuration holds changes that were never committed
    ever_quorate: bool = False  # since it was started: it has been part of a quorate view (wait_for_all)
    dc: str | None = None  # whom it last knew as DC
    running: tuple[str, ...] = ()  # transition keys of actions it is executing now
    status: bytes | None = None
    fenced: tuple[tuple[str, str], ...] = ()
    voters: tuple[str, ...] = ()
    majority: int = 0
    settings_epoch: int = -1
    identity: str = ""
    file: bytes = b""
    electorates: tuple[tuple[dict[str, int], int], ...] = ()
    counts: tuple[tuple[str, str], ...] = ()
    rules: int = 0
    admits: tuple[str, ...] = ()
    active: tuple[str, ...] = ()
    least_rules: int = REMOTE_NODES
    promises: bytes = b""
    may_be_overtaken: bool = False
    continuity_ms: int = 0


class Snapshot(msgspec.Struct, frozen=True, kw_only=True, tag="snapshot"):
    """The whole replicated state as it stands after the last Hello of `view`: zlib of the state's encoding."""

    view: ViewId
    epoch: int
    position: Position
    state: bytes


class Synced(msgspec.Struct, frozen=True, kw_only=True, tag="synced"):
    """A member says that it holds the view's starting state on disk and has promised `epoch`."""

    view: ViewId
    epoch: int
    node: str
    digest: str


class Ack(msgspec.Struct, frozen=True, kw_only=True, tag="ack"):
    """A member says that it has received all entries up to `received`, and has those up to `durable` on disk (view-local numbers).
    `checked`/`digest`: digest of the configuration after that many entries, now and then, to find a replica that is odd."""

    view: ViewId
    received: int
    durable: int
    checked: int = 0
    digest: str = ""


class Proceed(msgspec.Struct, frozen=True, kw_only=True, tag="proceed"):
    """The deadline for hellos is over: the view starts without those members in `without` that have not spoken by
    now."""

    view: ViewId
    without: tuple[int, ...]  # node ids


class Part(msgspec.Struct, frozen=True, kw_only=True, tag="part"):
    """A piece of one encoded message too long for one datagram of the engine. The parts of one sender come in order."""

    message: int  # sender's own number
    number: int  # 0 .. count-1
    count: int
    data: bytes


def coded(said: Said) -> Sentence | msgspec.UnsetType:
    """The value for the field beside an English text: the sentence, or unset for a plain text."""
    return said if isinstance(said, Sentence) else msgspec.UNSET


_IN_A_SECTION = frozenset({"create", "modify", "replace", "delete", "delete-all"})


def is_of_status(kind: str, section: str | None, xpath: str | None) -> bool:
    """Whether a CIB operation can change nothing but the status section: an XPath wins over the section, and the other kinds know none."""
    return section == "status" and xpath is None and kind in _IN_A_SECTION


class Change(msgspec.Struct, frozen=True, kw_only=True, tag="change"):
    """One CIB operation (see `model.cib.Operation`, encoded by `model.cib`), requested by a client or the DC."""

    request: str  # id given by the client, for asking what became of it
    origin: str  # node where it was asked
    client: str  # program, for update-client
    user: str
    kind: str
    section: str | None = None
    xpath: str | None = None
    xml: bytes | None = None
    allow_create: bool = False
    forced: bool = False  # without quorum, by the operator: a named fork
    at: int = 0  # wall seconds at the origin, for cib-last-written
    command: str = ""  # as it was typed, without secrets; for the history
    groups: tuple[str, ...] = ()  # of the user, where it was asked: access lists count by them everywhere

    @property
    def is_of_status(self) -> bool:
        return is_of_status(self.kind, self.section, self.xpath)

    @property
    def repeats_itself(self) -> bool:
        """Whether the request leads to the same configuration when it is carried out again without the status, which no disk keeps:
        the journal holds such requests. A patch set names the version that it is for, an XPath may look at the status, and
        a whole document brings one."""
        whole = self.kind == "replace" and self.section in (None, "all", "cib")
        return self.kind != "patch" and self.xpath is None and not whole


class AttributeUpdate(msgspec.Struct, frozen=True, kw_only=True, tag="attribute"):
    """Set (`value`) or delete (None) a transient node attribute. `pattern`: names are a regular expression (delete
    only)."""

    request: str
    node: str
    name: str
    value: str | None
    set_type: str = "instance_attributes"  # or "utilization"
    set_id: str | None = None
    pattern: bool = False
    private: bool = False
    user: str = ""


AS_STARTED = "as_started"  # `meta` of a probe: the configuration has changed since the history was cleared


class ActionRequest(msgspec.Struct, frozen=True, kw_only=True, tag="action"):
    """The DC asks `executor` to run an agent's action for `node` (the same node unless it is remote or a guest).

    `key` is Pacemaker's transition key "ACTION:TRANSITION:TARGETRC:UUID": unique. `parameters` are the agent's by plain
    name; `meta` the CRM_meta_* by name without prefix. `interval_ms` 0: once.
    """

    key: str
    node: str
    executor: str
    resource: str  # id as the status section knows it
    agent_class: str
    provider: str | None
    agent: str
    operation: str
    interval_ms: int
    timeout_ms: int
    target_rc: int
    parameters: dict[str, str]
    meta: dict[str, str] = {}
    start_delay_ms: int = 0
    unfence: bool = False


# operations that leave a resource's monitors alone; any other one ends them
LEAVES_MONITORS = frozenset({"monitor", "notify", "meta-data", "validate-all"})


class ActionCancel(msgspec.Struct, frozen=True, kw_only=True, tag="cancel"):
    """Stop a recurring monitor and drop its record from the history."""

    key: str
    node: str
    executor: str
    resource: str
    operation: str
    interval_ms: int


class ServiceEvent(msgspec.Struct, frozen=True, kw_only=True):
    """What the kernel or systemd reported before a monitor failed."""

    kind: str  # process, unit, service (one of these two), address or mount
    name: str  # the address, the mount point, or the agent or unit
    age_ms: int  # when the result was made; the nodes' clocks may differ
    is_confirmed: bool  # A monitor ran at once and failed. Otherwise the service may have failed later.


class ActionResult(msgspec.Struct, frozen=True, kw_only=True, tag="result"):
    """What came of an action, by its executor. Written to the status section by every replica.

    `status` is Pacemaker's op-status: 0 complete, 1 cancelled, 2 timeout, 3 not supported, 4 error, 5 hard error,
    6 fatal error, 7 not installed, 8 not connected, 9 invalid; -1 pending. A recurring monitor reports changes only. `said`: the reason
    with its code. Where it has none, this is left out: members of earlier releases encode the same.
    """

    key: str
    node: str
    executor: str
    resource: str
    agent_class: str
    provider: str | None
    agent: str
    operation: str
    interval_ms: int
    rc: int
    status: int
    call_id: int
    reason: str
    output: str = ""  # bounded, for logs; not kept in the status section
    started_at: int = 0  # wall seconds (last-run)
    changed_at: int = 0  # wall seconds (last-rc-change)
    execution_ms: int = 0
    queue_ms: int = 0
    digest: str = ""
    restart_digest: str | None = None
    restart_parameters: str | None = None  # space separated, as op-force-restart
    secure_digest: str | None = None
    secure_parameters: str | None = None  # as op-secure-params
    migrate_source: str | None = None
    migrate_target: str | None = None
    said: Sentence | msgspec.UnsetType = msgspec.UNSET
    event: ServiceEvent | msgspec.UnsetType = (
        msgspec.UNSET
    )  # Earlier releases ignore it, and it changes no replicated state.


def is_of(resource: str | None, id: str) -> bool:
    """A clone's plain name stands for its numbered instances too; None for all."""
    return resource is None or id == resource or id.rpartition(":")[0] == resource


class HistoryCleared(msgspec.Struct, frozen=True, kw_only=True, tag="clear"):
    """Forget operations and failures: cleanup (failures only), refresh (all), delete of a removed resource, fail
    counts.

    None means all. The controller's `lrm_delete` and `clear_failcount`, and crm_resource's cleanup and refresh. `fences`:
    of the history of fencing instead, what is over (stonith_admin --history --cleanup). `exact`: that id alone; otherwise a
    clone's plain name stands for its numbered instances too."""

    request: str
    node: str | None
    resource: str | None
    operation: str | None = None
    interval_ms: int | None = None
    failures_only: bool = False
    failcounts: bool = True
    history: bool = True
    fences: bool = False
    exact: bool = False

    def concerns(self, resource: str) -> bool:
        """Whether it is about the resource that the status section knows by this id."""
        return self.resource == resource if self.exact else is_of(self.resource, resource)


class FenceRequest(msgspec.Struct, frozen=True, kw_only=True, tag="fence"):
    """Power a node off or reboot it (or "on" for unfencing), run by `executor` with `devices` in turn until one
    level works.

    Names the target's boot id: a newer authenticated boot id voids it. `cause` is kept for history and explanation, in English.
    `said`: it with its code. A cause that has none leaves this out: members of earlier releases encode the same."""

    id: str
    target: str
    boot_id: str  # "" unknown (never seen since this cluster started)
    action: str  # reboot | off | on
    origin: str  # node on which it was asked for
    client: str
    executor: str
    devices: tuple[str, ...]
    timeout_ms: int
    delay_ms: int
    cause: str
    at: int  # wall seconds
    attempt: int = 1
    said: Sentence | msgspec.UnsetType = msgspec.UNSET

    @property
    def why(self) -> Said:
        return readable(self.said, self.cause)


class FenceResult(msgspec.Struct, frozen=True, kw_only=True, tag="fenced"):
    """What came of a FenceRequest. `confirmed`: the device, or the operator (`by_hand`), says the target is off. `took_ms`: what the device
    needed for that, by the executor's clock. `said`: the reason with its code. What is not known is left out: members of earlier releases
    encode the same."""

    id: str
    target: str
    boot_id: str
    action: str
    executor: str
    device: str
    confirmed: bool
    by_hand: bool = False
    unknown: bool = False  # the executor was lost or timed out: it may have happened, it must not be counted on
    reason: str = ""
    at: int = 0
    void: bool = False  # a newer boot id came first
    took_ms: int | msgspec.UnsetType = msgspec.UNSET
    said: Sentence | msgspec.UnsetType = msgspec.UNSET

    @property
    def why(self) -> Said:
        return readable(self.said, self.reason)


class ManagerLapsed(msgspec.Struct, frozen=True, kw_only=True, tag="lapsed"):
    """The DC says that a node whose manager is absent has used up its grace; it now counts as lost and will be fenced."""

    node: str
    incarnation: int


class PeerLapsed(msgspec.Struct, frozen=True, kw_only=True, tag="peer-lapsed"):
    """The DC says that an absent node's right has lapsed by the rule named in `cause` (stonith-enabled=false, lease, watchdog)."""

    node: str
    boot_id: str
    cause: str


class ArbiterGrant(msgspec.Struct, frozen=True, kw_only=True, tag="arbiter"):
    """What an arbiter has said to this side. The member that asks writes it, so that every member of the view counts the same. Volatile: a
    new view begins without.

    `verdict`: a value of `model.arbiters.Verdict`. `counts_ms`: how long it still counted when this was written (0: it does
    not); each member counts it by its own clock, from the moment in which it applies this. `key`: of the question, 0 when the
    holder takes back what it has told. `holder`: who has the grant; of an arbiter that may object, who asked. `lineage`: what the
    arbiter has recorded with this grant. `unsettles`: absent nodes that may have had the grant since they were settled; they are lost
    again."""

    arbiter: str
    key: int
    verdict: str
    counts_ms: int = 0
    token: int = 0
    holder: str = ""
    detail: str = ""
    lineage: int = 0
    unsettles: tuple[str, ...] = ()

    @property
    def takes_back(self) -> bool:
        return not self.key


class PromiseStated(msgspec.Struct, frozen=True, kw_only=True, tag="promise"):
    """A node states its self-fencing promise. With `is_assumed` it withdraws it, and follows the options as earlier releases do."""

    node: str
    promise: Promise
    is_assumed: bool = False
    serial: int = 0  # tells equal statements of one manager apart


class PromisesStored(msgspec.Struct, frozen=True, kw_only=True, tag="promises-stored"):
    """A member has all promises on its disk that were stated up to this place in the view's log."""

    node: str
    index: int


class LineageOpened(msgspec.Struct, frozen=True, kw_only=True, tag="lineage"):
    """Begins the lineage of a view without a majority of the nodes, as its first change would, so that an arbiter can record it."""


class TakeoverWord(msgspec.Struct, frozen=True, kw_only=True, tag="word"):
    """An operator's word about a lost node, once, for this boot of it: it may be taken over `now`, or it may not (`no`),
    whatever delays and persons were to be waited for."""

    request: str
    node: str
    boot_id: str
    word: str  # "now" | "no"
    user: str = ""
    at: int = 0  # wall seconds
    once: bool = False  # an answer to an alert: refused when somebody has said something already
    loss: int = 0  # which loss of the node is meant; 0: the present one


class StopSignal(msgspec.Struct, frozen=True, kw_only=True):
    """A signal that told a node to stop."""

    name: str
    pid: int = 0  # of the sender; 0 if it is not known, or the kernel
    process: str = ""  # the sender's name; "" if it had exited

    def format(self) -> str:
        sender = f"{self.process} (PID {self.pid})" if self.process else f"PID {self.pid}"
        return f"{self.name} from {sender}" if self.pid else self.name


class ShutdownAsked(msgspec.Struct, frozen=True, kw_only=True, tag="shutdown"):
    """The node wants to leave: empty it. It got a `signal`, or a `user` gave the command. Earlier releases say neither, and ignore both."""

    node: str
    at: int
    signal: StopSignal | msgspec.UnsetType = msgspec.UNSET
    user: str | msgspec.UnsetType = msgspec.UNSET


class ShutdownDone(msgspec.Struct, frozen=True, kw_only=True, tag="left"):
    """The DC says that the node is empty and may leave. Only this is a clean departure."""

    node: str


class IdleAsked(msgspec.Struct, frozen=True, kw_only=True, tag="idle"):
    """Somebody waits until nothing is left to do. Only the DC knows: it answers with `Noted` of this request, once it is
    idle. Changes nothing."""

    request: str


class Noted(msgspec.Struct, frozen=True, kw_only=True, tag="note"):
    """A request's fate that must be known everywhere but changes nothing else (refused, superseded)."""

    request: str
    rc: int
    message: str


Entry = Union[
    Change,
    AttributeUpdate,
    ActionRequest,
    ActionCancel,
    ActionResult,
    HistoryCleared,
    FenceRequest,
    FenceResult,
    ManagerLapsed,
    PeerLapsed,
    ArbiterGrant,
    TakeoverWord,
    ShutdownAsked,
    ShutdownDone,
    IdleAsked,
    Noted,
    PromiseStated,
    PromisesStored,
    LineageOpened,
]
ENTRY_TYPES = (
    Change,
    AttributeUpdate,
    ActionRequest,
    ActionCancel,
    ActionResult,
    HistoryCleared,
    FenceRequest,
    FenceResult,
    ManagerLapsed,
    PeerLapsed,
    ArbiterGrant,
    TakeoverWord,
    ShutdownAsked,
    ShutdownDone,
    IdleAsked,
    Noted,
    PromiseStated,
    PromisesStored,
    LineageOpened,
)
_OF_ITS_VIEW = (
    ActionRequest,
    ActionCancel,
    FenceRequest,
    ManagerLapsed,
    PeerLapsed,
    ArbiterGrant,
    ShutdownDone,
    PromiseStated,
    PromisesStored,
    LineageOpened,
)
Message = Union[
    Hello,
    Snapshot,
    Synced,
    Ack,
    Proceed,
    Part,
    Change,
    AttributeUpdate,
    ActionRequest,
    ActionCancel,
    ActionResult,
    HistoryCleared,
    FenceRequest,
    FenceResult,
    ManagerLapsed,
    PeerLapsed,
    ArbiterGrant,
    TakeoverWord,
    ShutdownAsked,
    ShutdownDone,
    IdleAsked,
    Noted,
    PromiseStated,
    PromisesStored,
    LineageOpened,
]


def is_of_its_view(entry: Entry) -> bool:
    """Whether it is decided from the view that a node sees, and is void with it though it has not been sent. Who may force a change where
    there is quorum may not make a fork with it in the next view."""
    return isinstance(entry, _OF_ITS_VIEW) or (isinstance(entry, Change) and entry.forced)


class Envelope(msgspec.Struct, frozen=True, array_like=True):
    """What travels through the engine: a message and the view it was meant for. In any other view it is void."""

    view: ViewId
    message: Message


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Envelope] = msgspec.msgpack.Decoder(Envelope)
_change_decoder: msgspec.msgpack.Decoder[Change] = msgspec.msgpack.Decoder(Change)


def encode(view: ViewId, message: Message) -> bytes:
    return _encoder.encode(Envelope(view, message))


def decode(data: bytes) -> Envelope:
    """Decode a message between managers. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_decoder, data)


def encode_change(change: Change) -> bytes:
    """Encode a change for the journal."""
    return _encoder.encode(change)


def decode_change(data: bytes) -> Change:
    """Decode a change from the journal. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_change_decoder, data)
