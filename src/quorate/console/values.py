"""The web console's data model. The API sends these values as JSON, and the pages display them.

Within `/api/v1`, fields are only added. They are never renamed, removed or given another meaning. The class docstrings
appear in the OpenAPI description. They therefore use the JSON names of the fields, such as `said` for
`localized_text`. Times are wall-clock seconds.

Terms:
- two-node store: quorate's key-value store for two-node clusters.
- claim: a name that a program has reserved for its node in that store.
- staged change: a configuration change that a user has prepared but not applied yet.
- proof: the result of simulating faults against a configuration.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from quorate.model.sentences import LocalizedText

Level = Literal["ok", "notice", "warning", "error"]


class Text(msgspec.Struct, frozen=True, kw_only=True):
    """A message for a human reader.

    `text` is in English. `said` is the localized message (a code and fields), if there is one. Pages in other languages
    are built from it.
    """

    text: str
    level: Level = "notice"
    code: str = ""
    localized_text: LocalizedText | None = msgspec.field(default=None, name="said")
    command: str = ""  # A command that fixes the problem, if there is one.


class Node(msgspec.Struct, frozen=True, kw_only=True):
    """A node.

    `state` is `absent` if it is unknown whether the node is still running, and `off` if it was fenced or left cleanly.
    Remote and guest nodes run services but are not cluster members, so their `id` and `votes` are 0.
    """

    name: str
    id: int
    state: Literal["online", "joining", "absent", "fencing", "off"]
    since: int | None = None  # Wall-clock seconds.
    is_dc: bool = False
    is_here: bool = False  # It is the node that serves this request.
    is_standby: bool = False
    is_maintenance: bool = False
    votes: int = 1
    health: Literal["green", "yellow", "red"] = "green"
    attributes: dict[str, str] = {}
    console: str = ""  # The URL of its console.
    kind: Literal["cluster", "remote", "guest"] = "cluster"
    memory_mib: int = 0  # 0 if it has not been measured.
    memory_needed_mib: int = 0  # Memory that cannot be freed without swapping.
    services_memory_mib: dict[str, int] = {}  # Each service's share of `memory_needed_mib`.
    # How many keys its programs hold in the two-node store, such as a primary's leader key.
    store_keys: int = 0
    has_claims: bool = False  # It holds claims made with `quorate claim`.
    promise: Text | None = None  # Describes how it self-fences. None in a cluster without watchdog and arbiter.
    self_fence_ms: int = 0  # It resets itself after being cut off for this long. 0 if it does not self-fence.


class Link(msgspec.Struct, frozen=True, kw_only=True):
    """A heartbeat link from the node that serves the request to `peer`."""

    node: str
    peer: str
    name: str
    kind: str
    address: str
    is_up: bool


class Arbiter(msgspec.Struct, frozen=True, kw_only=True):
    """An arbiter: a tie-breaker that decides which partition may continue."""

    name: str
    kind: str
    # "granted": this partition has the arbiter's votes or consent. "silent": the arbiter does not answer.
    state: Literal["granted", "free", "refused", "silent", "unknown"]
    text: str = ""
    localized_text: LocalizedText | None = msgspec.field(
        default=None, name="said"
    )  # `text` as a localized message, if there is one.


class Failure(msgspec.Struct, frozen=True, kw_only=True):
    """A failed operation.

    `reason` is the operation's result or execution status, and `said_reason` is the same as a localized message.

    `said` is the agent's exit reason, or why the agent gave none, and `told` is the same as a localized message.

    The localized messages are present only where they exist.
    """

    resource: str
    node: str
    operation: str
    interval_ms: int
    code: int  # The agent's exit code.
    reason: str
    exit_reason: str = msgspec.field(default="", name="said")  # The agent's exit reason.
    at: int | None = None
    said_reason: LocalizedText | None = None
    localized_exit_reason: LocalizedText | None = msgspec.field(
        default=None, name="told"
    )  # `exit_reason` as a localized message.


class Place(msgspec.Struct, frozen=True, kw_only=True):
    """The location of a resource instance. `role` uses Pacemaker's terms: Started, Promoted, Unpromoted, Starting and
    so on. `is_unconfirmed` means that the node was lost and is not fenced yet, so the instance may or may not run.
    """

    node: str
    role: str
    is_unconfirmed: bool = False


class Resource(msgspec.Struct, frozen=True, kw_only=True):
    """A resource. `state` applies to it as a whole: a clone is `partly` running if some instances that should run do
    not.
    """

    id: str
    kind: Literal["primitive", "group", "clone", "bundle"]
    agent: str = ""
    state: Literal["running", "partly", "starting", "stopping", "stopped", "disabled", "failed", "blocked", "unknown"]
    is_managed: bool = True
    is_maintenance: bool = False
    places: tuple[Place, ...] = ()
    children: tuple[Resource, ...] = ()
    failures: tuple[Failure, ...] = ()
    text: Text | None = None  # Why it is not in its desired state, in one sentence.
    addresses: tuple[str, ...] = ()  # The virtual IPs that it or its members are configured with.


class Choice(msgspec.Struct, frozen=True, kw_only=True):
    """A possible answer to a question."""

    word: str  # The answer as the API takes it: "now", "no" or "off".
    text: Text
    confirm: str = ""  # The text that the operator must type to confirm: the node's name.


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A decision that only an operator can make, such as whether to fail over from a lost node without fencing it."""

    id: str
    text: Text
    node: str = ""
    until: int | None = None  # Wall-clock seconds.
    choices: tuple[Choice, ...] = ()


FencingState = Literal["pending", "success", "failed", "cancelled"]


class Fencing(msgspec.Struct, frozen=True, kw_only=True):
    """An entry in the fencing history. `said_cause` and `said_reason` are `cause` and `reason` as localized messages,
    where those exist.
    """

    id: str
    target: str
    action: str
    state: FencingState
    device: str = ""
    by: str = ""  # The node that executed it.
    asked_by: str = ""  # The client that requested it.
    cause: str = ""
    reason: str = ""
    began_at: int
    ended_at: int | None = None
    said_cause: LocalizedText | None = None
    said_reason: LocalizedText | None = None


class Incident(msgspec.Struct, frozen=True, kw_only=True):
    """A failure and everything that followed from it. `id` stays the same for as long as the cluster remembers the
    incident.
    """

    id: str
    text: Text
    began_at: int
    ended_at: int | None = None  # None while it is ongoing.
    nodes: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    record_id: str = ""  # Its id in `quorate explain --incident` and in the log.


class Downtime(msgspec.Struct, frozen=True, kw_only=True):
    """The shortest and the longest time for which a resource can have been down in an incident."""

    resource: str
    min_s: float
    max_s: float


MarkKind = Literal[
    "lost", "fencing", "fenced", "failure", "stop", "start", "promote", "demote", "return", "decision", "change"
]


class Mark(msgspec.Struct, frozen=True, kw_only=True):
    """One event of an incident, with its time and its node."""

    at: int
    node: str
    kind: MarkKind
    text: Text
    resource: str = ""


class Bar(msgspec.Struct, frozen=True, kw_only=True):
    """A period in which a resource ran on a node, from `began_at` to `ended_at`."""

    resource: str
    node: str
    role: str
    began_at: int | None = None
    ended_at: int | None = None


class DownPeriod(msgspec.Struct, frozen=True, kw_only=True):
    """A period in which a resource was down. Interruptions in quick succession, as in a crash loop, are one period.

    `count` is the number of those interruptions. `is_crash_loop` means that the resource itself kept crashing.
    """

    resource: str
    began_at: int
    ended_at: int | None = None  # None while it lasts.
    count: int = 1
    is_crash_loop: bool = False
    is_promoted: bool = False  # Only the promoted instance was missing.
    is_end_unknown: bool = False  # The record ends at `ended_at`, and the resource was still down.
    unconfirmed_node: str = ""  # It may still run on this node.
    service: str = ""  # The top-level resource.


class TimeLine(msgspec.Struct, frozen=True, kw_only=True):
    """The timeline of an incident. `questions` are the questions about it that have not been answered yet."""

    incident: Incident
    marks: tuple[Mark, ...] = ()  # The events of the incident.
    bars: tuple[Bar, ...] = ()  # Where each resource ran, and when.
    downtimes: tuple[Downtime, ...] = ()  # Of the resources that run again.
    questions: tuple[Question, ...] = ()
    cause: Text | None = None  # What began the incident.
    later_failure: Text | None = None  # The latest failure, if it differs from the cause.
    next_step: Text | None = None  # What the operator should do now.
    down_periods: tuple[DownPeriod, ...] = ()
    has_omissions: bool = False  # The record has kept only some of the events.
    service_downtimes: tuple[Text, ...] = ()  # Of the groups, clones and other services that run again.
    duration_s: float | None = None  # None while the incident lasts.


class Outage(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of a verdict that reports an error. Its texts are also among the status's `notes`."""

    services: tuple[str, ...] = ()
    cause: Text | None = None  # Why the first of `services` is affected.
    next_step: Text | None = None
    commands: tuple[str, ...] = ()  # The repair, under the condition that `next_step` states.
    details: tuple[Text, ...] = ()


class Failover(msgspec.Struct, frozen=True, kw_only=True):
    """The doctor's last answer to "will my failover work?", for the service that is worst off.

    `answer` is `unknown` if the doctor has not checked, if the cluster has changed since, or if ACLs restrict the user.
    """

    answer: Literal["ready", "not-ready", "unknown"]
    text: Text
    checked_at: int | None = None
    may_run_twice: bool = False


class Status(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster at one moment, as one node sees it. `etag` changes when anything in the status changes."""

    cluster: str
    node: str
    version: str  # The version of the CIB.
    at: int
    etag: str
    verdict: Text  # The most important statement about the cluster's state.
    is_quorate: bool
    votes: int
    expected_votes: int
    dc: str = ""
    is_idle: bool = True
    is_maintenance: bool = False
    is_cut_off: bool = False  # This node is alone and cannot send heartbeats, so the others may well be running.
    notes: tuple[Text, ...] = ()  # The banners that crm_mon shows.
    questions: tuple[Question, ...] = ()
    nodes: tuple[Node, ...] = ()
    links: tuple[Link, ...] = ()
    arbiters: tuple[Arbiter, ...] = ()
    resources: tuple[Resource, ...] = ()
    incidents: tuple[Incident, ...] = ()  # The incidents of the last few days, newest first.
    outage: Outage | None = None
    failover: Failover | None = None


class Reason(msgspec.Struct, frozen=True, kw_only=True):
    """One factor in the placement of a resource."""

    kind: str  # location, colocation, fail-count, standby, ...
    text: Text
    subject: str = ""
    resource: str = ""
    node: str = ""
    score: int | None = None


class NodeReasons(msgspec.Struct, frozen=True, kw_only=True):
    """Whether a resource can run on one node, and why."""

    node: str
    verdict: Literal["chosen", "possible", "forbidden", "unavailable"]
    score: int | None = None
    reasons: tuple[Reason, ...] = ()
    moves: tuple[Text, ...] = ()  # Changes that would move the resource to this node.


class Why(msgspec.Struct, frozen=True, kw_only=True):
    """The explanation of a resource's placement."""

    resource: str
    text: Text  # The answer in one sentence.
    nodes: tuple[NodeReasons, ...] = ()
    reasons: tuple[Reason, ...] = ()  # Why it is not running, is not promoted, or is waiting.
    # For a promotable clone: how each instance is rated for promotion, best first. `score` is its total.
    promotion: tuple[NodeReasons, ...] = ()


class Standby(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="standby"):
    node: str
    on: bool = True


class Maintenance(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="maintenance"):
    """Turn maintenance mode on or off for a node, for a resource, or (if neither is given) for the whole cluster."""

    node: str = ""
    resource: str = ""
    on: bool = True


class Move(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="move"):
    """Move a resource to `node` or, if that is empty, away from its current node. If `minutes` is 0, the constraint
    stays until `Clear`. With `source` instead of `node`, ban it from that node, whether or not it runs there.
    """

    resource: str
    node: str = ""
    minutes: int = 0
    source: str = ""

    def __post_init__(self) -> None:
        if self.node and self.source:
            raise ValueError("node and source cannot be combined")


class Clear(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="clear"):
    """Delete the constraints that `Move` has left."""

    resource: str


class Cleanup(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="cleanup"):
    resource: str = ""  # Empty for all resources.
    node: str = ""


class Run(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="run"):
    """Start a resource, or stop it."""

    resource: str
    on: bool = True


class Restart(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="restart"):
    """Stop a resource, and start it again."""

    resource: str


class Answer(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="answer"):
    question: str  # The id of the question.
    word: str  # The `word` of the chosen `Choice`. The API reads the fields of an action by their attribute names.
    confirm: str = ""


class Fence(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="fence"):
    """Power a node off, or reboot it. `confirm` is the node's name again, typed by the operator."""

    node: str
    action: Literal["off", "reboot"] = "reboot"
    confirm: str


class ConfirmOff(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="confirm"):
    """An operator's confirmation that the node is powered off."""

    node: str
    confirm: str


ConsoleAction = Standby | Maintenance | Move | Clear | Cleanup | Run | Restart | Answer | Fence | ConfirmOff


class Effects(msgspec.Struct, frozen=True, kw_only=True):
    """What an action or a change would do. Send `etag` with the action, which is then refused if its effects have
    changed.
    """

    etag: str
    text: Text
    actions: tuple[Text, ...] = ()  # In the order in which the cluster would execute them.
    difference: tuple[str, ...] = ()  # Configuration lines, prefixed with "+ " or "- ".
    stopped_s: dict[str, float] = {}  # The estimated downtime of each resource.
    leftovers: tuple[Text, ...] = msgspec.field(
        default=(), name="leaves"
    )  # What remains afterwards, such as a constraint.
    findings: tuple[Text, ...] = ()  # New findings of the doctor (the configuration checker).


class Done(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an executed action. `request` is the id of the request, with which the result can be queried later."""

    request_id: str = msgspec.field(name="request")
    text: Text
    version: str = ""
    is_idle: bool = False


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """A staged change: the new configuration, and what it would do."""

    id: str
    by: str  # The user who staged it.
    created_at: int
    effects: Effects
    is_stale: bool = False  # The configuration has changed since it was staged.
    can_rebase: bool = False  # It is stale, and its page offers to prepare it again for the present configuration.


class Fault(msgspec.Struct, frozen=True, kw_only=True):
    """A simulated fault and its effect on the services.

    For a staged change, `change` says whether the outcome is better or worse than with the current configuration, and
    `was` is the outcome with the current configuration.
    """

    id: str
    text: str
    kind: str
    # "not-played" means that the fault was not simulated.
    verdict: Literal["unsafe", "all-down", "stays-down", "at-risk", "outage", "survives", "not-played"]
    faults_at_once: int = 1
    seconds: float = 0  # The longest outage.
    services: tuple[str, ...] = ()
    why: str = ""
    remedy: tuple[str, ...] = ()  # Commands.
    change: Literal["", "better", "worse"] = ""
    previous_verdict: str = msgspec.field(default="", name="was")
    localized_text: LocalizedText | None = msgspec.field(default=None, name="said")  # `text` as a localized message.
    localized_why: LocalizedText | None = msgspec.field(default=None, name="said_why")  # `why` as a localized message.


class Proof(msgspec.Struct, frozen=True, kw_only=True):
    """The result of simulating every single fault, with the current configuration or with the staged `change`.

    `version` is the version of the configuration.

    `powerless` says which fence devices cannot work, and why.

    `is_maintained` means that the cluster is in maintenance mode, and that the faults were simulated as if it were not.
    """

    state: Literal["running", "done", "failed"]
    change: str = ""
    version: str = ""
    began_at: int
    ended_at: int | None = None
    faults: tuple[Fault, ...] = ()
    not_simulated: tuple[str, ...] = ()
    fencing_problems: tuple[str, ...] = msgspec.field(default=(), name="powerless")
    is_maintained: bool = False
    problem: str = ""
    localized_problem: LocalizedText | None = msgspec.field(
        default=None, name="said_problem"
    )  # `problem` as a localized message.
    is_stale: bool = False  # The configuration has changed since the proof.
