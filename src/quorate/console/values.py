"""What the console tells: one set of values, which the API sends as JSON and the pages show.

Within `/api/v1` fields are only added, never renamed, removed or given another meaning.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from quorate.model.sentences import Said

Level = Literal["ok", "notice", "warning", "error"]


class Text(msgspec.Struct, frozen=True, kw_only=True):
    """A sentence for people. `text` is in English. `said` has the code and the fields of the sentence, if there are any. Pages in
    other languages are made from them."""

    text: str
    level: Level = "notice"
    code: str = ""
    said: Said | None = None
    command: str = ""  # the one that helps, if there is one


class Node(msgspec.Struct, frozen=True, kw_only=True):
    """`state` is `absent` when nobody knows whether the node still runs. `off` means fenced, or that it left cleanly. Remote nodes
    and guest nodes run services, but are not members: their `id` and `votes` are 0."""

    name: str
    id: int
    state: Literal["online", "joining", "absent", "fencing", "off"]
    since: int | None = None  # wall seconds
    is_dc: bool = False
    is_here: bool = False  # it is the node that answers
    is_standby: bool = False
    is_maintenance: bool = False
    votes: int = 1
    health: Literal["green", "yellow", "red"] = "green"
    attributes: dict[str, str] = {}
    console: str = ""  # the address of its own console
    kind: Literal["cluster", "remote", "guest"] = "cluster"
    memory_mib: int = 0  # 0: nobody has measured it
    memory_needed_mib: int = 0  # what cannot be freed without swapping
    services_memory_mib: dict[str, int] = {}  # of these, what each service needs
    store_keys: int = 0  # that its programs have won in the store of two nodes, as a primary does
    has_claims: bool = False  # by `quorate claim`
    promise: Text | None = None  # its promise to self-fence; None in a cluster without watchdog and arbiter
    self_fence_ms: int = 0  # it is reset if it is cut off for so long; 0: it promises nothing


class Link(msgspec.Struct, frozen=True, kw_only=True):
    """A heartbeat path from the node that answers to `peer`."""

    node: str
    peer: str
    name: str
    kind: str
    address: str
    is_up: bool


class Arbiter(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    kind: str
    state: Literal["granted", "free", "refused", "silent", "unknown"]
    text: str = ""
    said: Said | None = None  # the text with its code, where it has one


class Failure(msgspec.Struct, frozen=True, kw_only=True):
    """`reason`: what the operation answered, or what became of it. `said`: what the agent wrote, or why it did not. `said_reason`, `told`:
    these two as sentences with their codes, where they have any."""

    resource: str
    node: str
    operation: str
    interval_ms: int
    code: int
    reason: str
    said: str = ""
    at: int | None = None
    said_reason: Said | None = None
    told: Said | None = None


class Place(msgspec.Struct, frozen=True, kw_only=True):
    """Where an instance of a resource is. `role` has Pacemaker's words: Started, Promoted, Unpromoted, Starting, ..."""

    node: str
    role: str


class Resource(msgspec.Struct, frozen=True, kw_only=True):
    """`state` is that of the whole resource: a clone is `partly` running if some of its instances should run and do not."""

    id: str
    kind: Literal["primitive", "group", "clone", "bundle"]
    agent: str = ""
    state: Literal["running", "partly", "starting", "stopping", "stopped", "disabled", "failed", "blocked", "unknown"]
    is_managed: bool = True
    is_maintenance: bool = False
    places: tuple[Place, ...] = ()
    children: tuple[Resource, ...] = ()
    failures: tuple[Failure, ...] = ()
    text: Text | None = None  # why it is not as it should be, in one sentence


class Choice(msgspec.Struct, frozen=True, kw_only=True):
    """One answer to a question."""

    word: str
    text: Text
    confirm: str = ""  # what a person has to type for it: the node's name


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """Something that only a person can decide, such as the takeover of a lost node without fencing."""

    id: str
    text: Text
    node: str = ""
    until: int | None = None  # wall seconds
    choices: tuple[Choice, ...] = ()


class Fencing(msgspec.Struct, frozen=True, kw_only=True):
    """`said_cause`, `said_reason`: the cause and the reason as sentences with their codes, where they have any."""

    id: str
    target: str
    action: str
    state: Literal["pending", "success", "failed"]
    device: str = ""
    by: str = ""
    asked_by: str = ""
    cause: str = ""
    reason: str = ""
    began_at: int
    ended_at: int | None = None
    said_cause: Said | None = None
    said_reason: Said | None = None


class Incident(msgspec.Struct, frozen=True, kw_only=True):
    """Something that went wrong, with all that followed from it. `id` stays the same as long as the cluster remembers it."""

    id: str
    text: Text
    began_at: int
    ended_at: int | None = None  # None: it is not over
    nodes: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()


class Mark(msgspec.Struct, frozen=True, kw_only=True):
    """One event of an incident, with its time and its node."""

    at: int
    node: str
    kind: Literal["lost", "fencing", "fenced", "failure", "stop", "start", "promote", "demote", "return", "decision"]
    text: Text
    resource: str = ""


class Bar(msgspec.Struct, frozen=True, kw_only=True):
    """A resource ran here from `began_at` to `ended_at`."""

    resource: str
    node: str
    role: str
    began_at: int | None = None
    ended_at: int | None = None


class TimeLine(msgspec.Struct, frozen=True, kw_only=True):
    """`questions`: the questions about this incident that nobody has answered yet."""

    incident: Incident
    marks: tuple[Mark, ...] = ()
    bars: tuple[Bar, ...] = ()
    questions: tuple[Question, ...] = ()


class Status(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster at one moment, as one node sees it. `etag` changes when anything in the status changes."""

    cluster: str
    node: str
    version: str
    at: int
    etag: str
    verdict: Text
    is_quorate: bool
    votes: int
    expected_votes: int
    dc: str = ""
    is_idle: bool = True
    is_maintenance: bool = False
    notes: tuple[Text, ...] = ()  # the banners of crm_mon
    questions: tuple[Question, ...] = ()
    nodes: tuple[Node, ...] = ()
    links: tuple[Link, ...] = ()
    arbiters: tuple[Arbiter, ...] = ()
    resources: tuple[Resource, ...] = ()
    incidents: tuple[Incident, ...] = ()  # of the last days, the newest first


class Reason(msgspec.Struct, frozen=True, kw_only=True):
    kind: str  # location, colocation, fail-count, standby, ...
    text: Text
    subject: str = ""
    resource: str = ""
    node: str = ""
    score: int | None = None


class NodeReasons(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    verdict: Literal["chosen", "possible", "forbidden", "unavailable"]
    score: int | None = None
    reasons: tuple[Reason, ...] = ()
    moves: tuple[Text, ...] = ()  # what would bring the resource here


class Why(msgspec.Struct, frozen=True, kw_only=True):
    resource: str
    text: Text  # the answer in one sentence
    nodes: tuple[NodeReasons, ...] = ()
    reasons: tuple[Reason, ...] = ()  # why it does not run, is not promoted, or waits


class Standby(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="standby"):
    node: str
    on: bool = True


class Maintenance(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="maintenance"):
    """Of a node, of a resource, or (neither is given) of the whole cluster."""

    node: str = ""
    resource: str = ""
    on: bool = True


class Move(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="move"):
    """`node` "": away from where it is. `minutes` 0: the constraint stays until `Clear`."""

    resource: str
    node: str = ""
    minutes: int = 0


class Clear(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="clear"):
    """Delete the constraints that `Move` has left."""

    resource: str


class Cleanup(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="cleanup"):
    resource: str = ""  # "": all
    node: str = ""


class Run(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="run"):
    """Start a resource, or stop it."""

    resource: str
    on: bool = True


class Answer(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="answer"):
    question: str
    word: str
    confirm: str = ""


class Fence(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="fence"):
    """Switch a node off, or restart it. `confirm`: the node's name once more, typed by a person."""

    node: str
    action: Literal["off", "reboot"] = "reboot"
    confirm: str


class ConfirmOff(msgspec.Struct, frozen=True, kw_only=True, tag_field="act", tag="confirm"):
    """A person's word that the node is off."""

    node: str
    confirm: str


Act = Standby | Maintenance | Move | Clear | Cleanup | Run | Answer | Fence | ConfirmOff


class Effects(msgspec.Struct, frozen=True, kw_only=True):
    """What an action or a change would do. Send `etag` with the action: it is refused if it would do something else by then."""

    etag: str
    text: Text
    actions: tuple[Text, ...] = ()  # in the order in which the cluster would do them
    difference: tuple[str, ...] = ()  # lines of the configuration, with "+ " and "- " in front
    stopped_s: dict[str, float] = {}  # resource -> how long it is probably away
    leaves: tuple[Text, ...] = ()  # what stays behind, such as a constraint
    findings: tuple[Text, ...] = ()  # the doctor's, that would be new


class Done(msgspec.Struct, frozen=True, kw_only=True):
    """`request`: the id of the request. It can be used later to ask for the result."""

    request: str
    text: Text
    version: str = ""
    is_idle: bool = False


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """A staged change: the new configuration, and what it would do."""

    id: str
    by: str
    created_at: int
    effects: Effects
    is_stale: bool = False  # the configuration has changed since


class Fault(msgspec.Struct, frozen=True, kw_only=True):
    """One fault, and what it would do to the services. For a staged change, `change` says whether this is better or worse than with the
    present configuration, and `was` what the fault does there."""

    id: str
    text: str
    kind: str
    verdict: Literal["unsafe", "all-down", "stays-down", "at-risk", "outage", "survives", "not-played"]
    faults_at_once: int = 1
    seconds: float = 0
    services: tuple[str, ...] = ()
    why: str = ""
    remedy: tuple[str, ...] = ()  # commands
    change: Literal["", "better", "worse"] = ""
    was: str = ""
    said: Said | None = None  # `text` and `why` with their codes
    said_why: Said | None = None


class Proof(msgspec.Struct, frozen=True, kw_only=True):
    """Every single fault, simulated with the present configuration or with the staged `change`. `version`: that of the configuration.
    `powerless`: which fence devices cannot work, and why. `is_maintained`: the cluster is in maintenance, and the faults are played as if
    it were not."""

    state: Literal["running", "done", "failed"]
    change: str = ""
    version: str = ""
    began_at: int
    ended_at: int | None = None
    faults: tuple[Fault, ...] = ()
    not_simulated: tuple[str, ...] = ()
    powerless: tuple[str, ...] = ()
    is_maintained: bool = False
    problem: str = ""
    said_problem: Said | None = None  # with its code
    is_stale: bool = False  # the configuration has changed since
