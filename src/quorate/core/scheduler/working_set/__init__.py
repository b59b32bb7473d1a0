"""What the scheduler knows: configuration and status unpacked into nodes, resources, tickets and failures.

`unpack` fills a `WorkingSet` from a CIB; the monitor renders it as it stands then; the scheduler goes on to write its
decisions into the same objects (assignment, actions). Nothing here decides anything.

Tables are indexed by number: `Node.index` in `WorkingSet.nodes`; placement scores are `dict[node index, score]`, where a
node that is absent was never allowed (asymmetric clusters).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from quorate.model.node_names import ByNodeName
from quorate.model.options import DEFAULTS, ClusterOptions
from quorate.model.sentences import Said
from quorate.model.values import INFINITY
from quorate.model.words import in_words

from .reasons import Ledger, Reason
from .terms import OPTIONAL, PSEUDO, RUNNABLE, Hold
from .terms import ROLE_TEXT as ROLE_TEXT
from .terms import Discovery as Discovery
from .terms import MultipleActive as MultipleActive
from .terms import NodeKind as NodeKind
from .terms import OnFail as OnFail
from .terms import QuorumPolicy as QuorumPolicy
from .terms import Requires as Requires
from .terms import ResourceVariant as ResourceVariant
from .terms import Role as Role

if TYPE_CHECKING:
    from lxml import etree

DEFAULT_TIMEOUT_MS = 20_000


class OperationSettings(msgspec.Struct, kw_only=True):
    """`meta` is what goes into the graph as CRM_meta_* (milliseconds already)."""

    meta: dict[str, str] = msgspec.field(default_factory=dict)
    timeout_ms: int = DEFAULT_TIMEOUT_MS
    on_fail: OnFail = OnFail.RESTART
    on_fail_set: bool = False
    role_after_failure: Role = Role.STARTED
    extra: dict[str, str] = msgspec.field(default_factory=dict)  # parameters for this operation only


class Node(msgspec.Struct, eq=False, kw_only=True):
    """A cluster, remote or guest node, with what the status section says of it."""

    index: int
    id: str  # uuid in the CIB: <node id=...>
    name: str
    kind: NodeKind = NodeKind.CLUSTER
    configured: bool = True  # False: only the status section knows it

    online: bool = False
    unclean: bool = False  # must be fenced before anything it may hold moves
    exclusive: bool = False  # a bundle's: for what runs inside only
    unseen: bool = True  # the status section has nothing of it
    pending: bool = False  # is joining
    shutdown: bool = False  # asked to leave
    expected_up: bool = False
    standby: bool = False
    standby_onfail: bool = False
    is_updated: bool = False  # an update has put it into standby
    maintenance: bool = False
    unpacked: bool = False  # its history was read
    is_dc: bool = False
    discovery_enabled: bool = True  # resource-discovery-enabled attribute of remote nodes
    remote_was_fenced: bool = False
    remote_requires_reset: bool = False
    remote_maintenance: bool = False
    shutdown_time: int = 0  # wall seconds
    feature_set: str | None = None

    attributes: dict[str, str] = msgspec.field(default_factory=dict)
    utilization: dict[str, str] = msgspec.field(default_factory=dict)
    fence_reason: Said | None = None  # why it must be fenced
    remote_resource: Resource | None = None  # the connection, for remote and guest nodes
    running: list[Resource] = msgspec.field(default_factory=list)  # primitives active here
    num_resources: int = 0
    assigned: list[Resource] = msgspec.field(default_factory=list)
    fail_counts: dict[str, int] = msgspec.field(default_factory=dict)  # attribute name -> raw value, for tools
    capacity: dict[str, int] = msgspec.field(default_factory=dict)  # utilization left during assignment
    priority: int = 0  # sum of the priorities of what runs here (priority-fencing-delay)
    health: int = 0
    base_score: int = 0

    @property
    def is_remote_or_guest(self) -> bool:
        return self.kind is NodeKind.REMOTE

    @property
    def is_guest(self) -> bool:
        """Hosted by a resource of the cluster (its connection has a container)."""
        return (
            self.kind is NodeKind.REMOTE
            and self.remote_resource is not None
            and (self.remote_resource.container is not None)
        )

    @property
    def is_remote(self) -> bool:
        return self.kind is NodeKind.REMOTE and (self.remote_resource is None or self.remote_resource.container is None)

    @property
    def is_bundle_node(self) -> bool:
        return (
            self.is_guest
            and self.remote_resource is not None
            and (self.remote_resource.parent is not None and self.remote_resource.parent.kind is ResourceVariant.BUNDLE)
        )

    def __repr__(self) -> str:
        return f"<Node {self.name}>"


class Operation(msgspec.Struct, eq=False):
    """One entry of a resource's operation history (lrm_rsc_op), as it was read."""

    id: str
    key: str
    task: str
    interval_ms: int
    call_id: int
    rc: int
    status: int
    node: Node
    history_id: str  # id of the lrm_resource
    xml: etree._Element
    target_rc: int = -1
    expected_rc: int = -1
    exit_reason: str = ""
    last_change: int | None = None  # wall seconds; None when the entry has none
    failed: bool = False
    expired: bool = False


class Ticket(msgspec.Struct, eq=False, kw_only=True):
    id: str
    granted: bool = False
    standby: bool = False
    last_granted: int | None = None
    state: dict[str, str] = msgspec.field(default_factory=dict)


class BundleReplica(msgspec.Struct, eq=False, kw_only=True):
    """One replica of a bundle: the resources that Pacemaker implies for it."""

    offset: int
    ip: Resource | None = None
    container: Resource
    remote: Resource | None = None  # the connection to the guest node inside
    child: Resource | None = None  # the instance of what runs inside
    node: Node | None = None  # the guest node
    ip_address: str | None = None


class BundleInfo(msgspec.Struct, eq=False, kw_only=True):
    """The bundle element's own settings."""

    agent: str  # docker, podman
    image: str
    replicas_max: int = 1
    replicas_per_host: int = 1
    promoted_max: int = 0
    child: Resource | None = None  # the implied clone of the primitive inside
    replicas: list[BundleReplica] = msgspec.field(default_factory=list)
    settings: dict[str, str] = msgspec.field(default_factory=dict)
    control_port: str | None = None
    has_our_daemon: bool = False
    add_host: bool = True
    ports: list[dict[str, str]] = msgspec.field(default_factory=list)
    mounts: list[dict[str, str]] = msgspec.field(default_factory=list)


class CloneInfo(msgspec.Struct, eq=False, kw_only=True):
    """Settings and counters of a clone."""

    clone_max: int = 0
    clone_node_max: int = 1
    promoted_max: int = 0
    promoted_node_max: int = 0
    interleave: bool = False
    ordered: bool = False
    clone_min: int = 0
    anonymous_numbers_made: int = 0
    child_xml: etree._Element | None = None
    promoted_now: int = 0
    stop_notifier: Any = None
    start_notifier: Any = None
    demote_notifier: Any = None
    promote_notifier: Any = None
    added_promoted_constraints: bool = False
    added_promotion_scores: bool = False


class ConfiguredOperation(msgspec.Struct, eq=False):
    """An `<op>` of a resource, read once: the passes ask for it again and again."""

    xml: etree._Element
    name: str | None
    interval_ms: int
    enabled: bool
    role: Role  # UNKNOWN also for what is not a role


class Resource(msgspec.Struct, eq=False):
    """A resource of any variant. Instances of clones are resources of their own, children of the clone."""

    index: int
    kind: ResourceVariant
    id: str  # unique here: instances carry ":N"
    history_id: str  # as the status section and agents know it (anonymous instances have no number)
    xml: etree._Element  # template applied; attribute sets and operations as configured

    parent: Resource | None = None
    children: list[Resource] = msgspec.field(default_factory=list)
    agent_class: str = ""
    agent_provider: str | None = None
    agent_type: str = ""
    meta: dict[str, str] = msgspec.field(default_factory=dict)
    config_xml: etree._Element | None = None
    configured: list[ConfiguredOperation] = msgspec.field(default_factory=list)
    clone: CloneInfo | None = None
    bundle: BundleInfo | None = None
    number: int = -1  # instance number of a clone's child

    # options
    priority: int = 0
    stickiness: int = 0
    migration_threshold: int = INFINITY
    failure_timeout_ms: int = 0
    multiple_active: MultipleActive = MultipleActive.STOP_START
    requires: Requires = Requires.NOTHING
    target_role: Role = Role.UNKNOWN
    remote_reconnect_ms: int = 0

    # flags
    managed: bool = True
    blocked: bool = False
    removed: bool = False  # formerly "orphan": no longer configured
    maintenance: bool = False
    critical: bool = True
    unique: bool = False
    promotable: bool = False
    notify: bool = False
    migratable: bool = False
    failed: bool = False
    failure_ignored: bool = False
    stop_on_failure: bool = False  # "stop if fail": was stopped by on-fail=stop
    start_pending: bool = False
    is_fencing_device: bool = False
    is_unfencing_device: bool = False
    is_remote_connection: bool = False
    removed_filler: bool = False
    exclusive_discovery: bool = False
    stop_unexpected: bool = False
    use_container_ip: bool = False
    reload: bool = False

    # status
    role: Role = Role.STOPPED
    next_role: Role = Role.UNKNOWN
    next_role_reason: str | None = None
    running_on: list[Node] = msgspec.field(default_factory=list)
    known_on: dict[int, Node] = msgspec.field(default_factory=dict)
    is_looked_for: bool = False  # a probe of it is under way on a node that is online
    pending_task: str | None = None  # "Starting", "Promoting", ... for display
    pending_node: Node | None = None
    pending_action: str | None = None  # task name
    lock_node: Node | None = None
    lock_time: int = 0
    partial_source: Node | None = None  # live migration under way
    partial_target: Node | None = None
    dangling: list[Node] = msgspec.field(default_factory=list)  # migrated away or failed there: needs a stop
    container: Resource | None = None  # the resource that holds this one (guest's connection)
    fillers: list[Resource] = msgspec.field(default_factory=list)  # resources inside this one
    operations: list[Operation] = msgspec.field(default_factory=list)
    # last failure seen, for tools
    failures: list[Operation] = msgspec.field(default_factory=list)

    # configuration looked up per node
    utilization: dict[str, int] = msgspec.field(default_factory=dict)
    parameter_cache: dict[int, dict[str, str]] = msgspec.field(default_factory=dict)
    parameters_vary: bool = True

    # placement
    allowed: dict[int, int] = msgspec.field(default_factory=dict)  # node index -> score
    discovery: dict[int, Discovery] = msgspec.field(default_factory=dict)
    locations: list[Location] = msgspec.field(default_factory=list)
    this_with: list[Colocation] = msgspec.field(default_factory=list)
    with_this: list[Colocation] = msgspec.field(default_factory=list)
    tickets: list[TicketConstraint] = msgspec.field(default_factory=list)
    this_with_cache: list[Colocation] | None = None
    with_this_cache: list[Colocation] | None = None

    # decisions
    provisional: bool = True  # not yet assigned
    assigning: bool = False
    merging: bool = False
    assigned: Node | None = None
    assigned_score: int = 0
    sort_index: int = 0
    counts: dict[int, int] = msgspec.field(default_factory=dict)  # clone: instances per node while assigning
    actions: list[Action] = msgspec.field(default_factory=list)
    action_by_key: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    actions_by_task: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    reasons: list[Reason] = msgspec.field(default_factory=list)
    restarting: bool = False

    @property
    def top(self) -> Resource:
        """The outermost collective this belongs to, a bundle excluded (a bundle's child clone stands for itself)."""
        rsc = self
        while rsc.parent is not None and rsc.parent.kind is not ResourceVariant.BUNDLE:
            rsc = rsc.parent
        return rsc

    @property
    def top_with_bundle(self) -> Resource:
        rsc = self
        while rsc.parent is not None:
            rsc = rsc.parent
        return rsc

    @property
    def enclosing_clone(self) -> Resource | None:
        rsc = self.parent
        while rsc is not None:
            if rsc.kind is ResourceVariant.CLONE:
                return rsc
            rsc = rsc.parent
        return None

    @property
    def is_bundled(self) -> bool:
        return self.top_with_bundle.kind is ResourceVariant.BUNDLE and self.kind is not ResourceVariant.BUNDLE

    @property
    def agent(self) -> str:
        """class[:provider]:type as tools print it."""
        parts = (self.agent_class, self.agent_provider, self.agent_type)
        return ":".join(part for part in parts if part)

    def fail(self) -> None:
        """Mark it as failed, and to be stopped for that."""
        self.failed = self.stop_on_failure = True

    def leave_alone(self) -> None:
        """Block it: nothing is done with it."""
        self.managed, self.blocked = False, True

    def __repr__(self) -> str:
        return f"<Resource {self.id}>"


class Message(msgspec.Struct, kw_only=True):
    """Something a user should know about the input. `code` is stable. A text in place of a sentence comes from
    `model`."""

    level: str  # "error", "warning", "info"
    code: str
    said: Said
    place: str | None = None

    @property
    def text(self) -> str:
        """English."""
        return in_words(self.said)


class WorkingSet(msgspec.Struct, eq=False, kw_only=True):
    """Everything unpacked. `now` is wall seconds of the run."""

    now: int
    cib: etree._Element
    options: ClusterOptions = DEFAULTS
    options_set: dict[str, str] = msgspec.field(default_factory=dict)  # as written, only those the configuration sets
    nodes: list[Node] = msgspec.field(default_factory=list)
    ordered_nodes: list[Node] = msgspec.field(default_factory=list)  # by name, numbers in it as numbers
    node_by_name: ByNodeName[Node] = msgspec.field(default_factory=ByNodeName)
    node_by_id: dict[str, Node] = msgspec.field(default_factory=dict)
    resources: list[Resource] = msgspec.field(
        default_factory=list
    )  # top level, configured order, removed ones at the end
    resource_by_id: dict[str, Resource] = msgspec.field(default_factory=dict)  # every resource, by id
    all_resources: list[Resource] = msgspec.field(default_factory=list)
    tickets: dict[str, Ticket] = msgspec.field(default_factory=dict)
    templates: dict[str, list[str]] = msgspec.field(default_factory=dict)  # template id -> resource ids
    tags: dict[str, list[str]] = msgspec.field(default_factory=dict)
    failures: list[Operation] = msgspec.field(default_factory=list)
    messages: list[Message] = msgspec.field(default_factory=list)
    dc: Node | None = None

    # decoded options
    has_quorum: bool = False
    quorum_policy: QuorumPolicy = QuorumPolicy.STOP
    fencing_enabled: bool = True
    fencing_action: str = "reboot"
    fencing_timeout_ms: int = 60_000
    startup_fencing: bool = True
    concurrent_fencing: bool = True
    priority_fencing_delay_ms: int = 0
    have_fencing_device: bool = False
    enable_unfencing: bool = False
    have_remote_nodes: bool = False
    symmetric: bool = True
    maintenance_mode: bool = False
    stop_all: bool = False
    stop_removed_resources: bool = True
    cancel_removed_actions: bool = True
    start_failure_is_fatal: bool = True
    enable_startup_probes: bool = True
    remove_after_stop: bool = False
    shutdown_lock: bool = False
    shutdown_lock_ms: int = 0
    node_pending_timeout_ms: int = 0
    cluster_delay_ms: int = 60_000
    placement_strategy: str = "default"

    recheck_at: int | None = None
    resource_defaults: list[etree._Element] = msgspec.field(default_factory=list)
    op_defaults: list[etree._Element] = msgspec.field(default_factory=list)

    # constraints
    locations: list[Location] = msgspec.field(default_factory=list)
    colocations: list[Colocation] = msgspec.field(default_factory=list)
    orderings: list[Ordering] = msgspec.field(default_factory=list)

    # decisions
    actions: list[Action] = msgspec.field(default_factory=list)
    action_by_key: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    score_lines: list[str] | None = None  # filled when asked for
    ledger: Ledger | None = None  # filled when asked for
    rooms: list[Room] | None = None  # what utilization each takes and leaves, filled when asked for
    next_action_id: int = 1
    early_actions: list[tuple[str, Resource | None, Node, str]] = msgspec.field(
        default_factory=list
    )  # asked for by the status
    acting: bool = False  # unpacking is over: demands become actions at once
    deferred_checks: list[tuple[Resource, Node, Operation]] = msgspec.field(default_factory=list)
    fence_actions: dict[str, Action] = msgspec.field(default_factory=dict)
    extra: dict[str, Any] = msgspec.field(default_factory=dict)
    undefended: bool = False  # two nodes, no fencing, no arbiter: nothing exclusive is started (`defence`)
    refused: set[int] = msgspec.field(default_factory=set)  # indexes of resources that are not begun for that reason
    vain: tuple[tuple[str, str], ...] = ()  # (clone, node): where its instances would wait for ever (`futility`)
    holds: Mapping[tuple[str, str], Hold] = msgspec.field(default_factory=dict)  # by resource, and "start" or "promote"

    def recheck(self, at: int | None) -> None:
        """The outcome may change at wall second `at`; the earliest such moment is kept."""
        if at is not None and at > self.now and (self.recheck_at is None or at < self.recheck_at):
            self.recheck_at = at

    def ticket(self, identifier: str) -> Ticket:
        """The ticket, also one of which only a constraint tells."""
        found = self.tickets.get(identifier)
        if found is None:
            found = self.tickets[identifier] = Ticket(id=identifier)
        return found

    def warn(self, code: str, said: Said, place: str | None = None, level: str = "warning") -> None:
        self.messages.append(Message(level=level, code=code, said=said, place=place))


class Relation(msgspec.Struct, eq=False):
    """One end of an order: `action` is the other end's; `flags` may lose or change what was `asked`."""

    action: Action
    flags: int
    asked: int


class Action(msgspec.Struct, eq=False):
    id: int
    task: str
    key: str
    rsc: Resource | None
    node: Node | None
    flags: int = RUNNABLE
    settings: OperationSettings | None = None
    meta: dict[str, str] = msgspec.field(default_factory=dict)
    extra: dict[str, str] = msgspec.field(default_factory=dict)  # parameters of the cluster's own
    before: list[Relation] = msgspec.field(default_factory=list)
    after: list[Relation] = msgspec.field(default_factory=list)
    related: dict[int, tuple[Relation, ...]] = msgspec.field(
        default_factory=dict
    )  # id of what follows -> its `before` entries
    reason: Said | None = None
    cancel_task: str | None = None
    runnable_before: int = 0
    required_runnable_before: int = 0
    synapse_priority: int = 0
    load_node: Node | None = None  # the node whose room a gate stands for

    @property
    def optional(self) -> bool:
        return bool(self.flags & OPTIONAL)

    @property
    def runnable(self) -> bool:
        return bool(self.flags & RUNNABLE)

    @property
    def pseudo(self) -> bool:
        return bool(self.flags & PSEUDO)

    def require(self, reason: str | None = None) -> None:
        self.flags &= ~OPTIONAL
        if reason is not None and self.reason is None:
            self.reason = reason

    def block(self, reason: str | None = None) -> None:
        self.flags &= ~RUNNABLE
        if reason is not None and self.reason is None:
            self.reason = reason

    def __repr__(self) -> str:
        return f"<{self.key} on {self.node.name if self.node else '-'} {self.flags:x}>"


class Location(msgspec.Struct, eq=False, kw_only=True):
    id: str
    rsc: Resource
    role: Role = Role.UNKNOWN
    discovery: Discovery = Discovery.ALWAYS
    scores: dict[int, int] = msgspec.field(default_factory=dict)  # node index -> score


class Colocation(msgspec.Struct, eq=False):
    id: str
    dependent: Resource
    primary: Resource
    score: int
    dependent_role: Role = Role.UNKNOWN
    primary_role: Role = Role.UNKNOWN
    node_attribute: str = "#uname"
    influence: bool = True
    explicit: bool = True

    @property
    def mandatory(self) -> bool:
        return self.score >= INFINITY or self.score <= -INFINITY


class Ordering(msgspec.Struct, eq=False):
    """`first` before `then`: each side is an action, or a resource with an operation key."""

    first_rsc: Resource | None
    first_key: str | None
    first: Action | None
    then_rsc: Resource | None
    then_key: str | None
    then: Action | None
    flags: int
    constraint: str | None = None


class TicketConstraint(msgspec.Struct, eq=False):
    id: str
    ticket: Ticket
    rsc: Resource
    role: Role
    loss_policy: str


class Room(NamedTuple):
    """A line for who asks about utilization: the capacity of a node, or what a resource takes of it. `position` is the
    number of score lines before it."""

    position: int
    resource: str | None
    node: str
    comment: str  # of a capacity: Original, Remaining
    amounts: tuple[tuple[str, int], ...]

    @property
    def text(self) -> str:
        pairs = "".join(f" {name}={value}" for name, value in self.amounts)
        if self.resource is None:
            return f"{self.comment}: {self.node} capacity:{pairs}"
        return f"pcmk__assign_resource: {self.resource} utilization on {self.node}:{pairs}"
