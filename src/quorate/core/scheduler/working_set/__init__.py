"""The scheduler's data model: the CIB's configuration and status, unpacked into nodes, resources, tickets and failures.

`unpack` fills a `WorkingSet` from a CIB. The status display renders the working set at that point. The scheduler goes
further, and writes its decisions (assignments and actions) into the same objects. This module makes no decisions
itself.

Nodes are referred to by `Node.index`, their position in `WorkingSet.nodes`. Placement scores are a
`dict[node index, score]`. A node that is missing from such a table was never allowed, as happens in asymmetric
clusters.

A `LocalizedText` is a message for the user: either a message code with its fields, which is translated when it is
shown, or plain text. `msgspec.field(name=...)` gives a field's serialized name; the code uses only the attribute name.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from quorate.model.cib.overlap import OverlapDeclarations
from quorate.model.cib.resolved import DEFAULT_TIMEOUT_MS as DEFAULT_TIMEOUT_MS
from quorate.model.cib.resolved import ResolvedResource
from quorate.model.node_names import ByNodeName
from quorate.model.options import DEFAULT_CLUSTER_OPTIONS, ClusterOptions
from quorate.model.sentences import LocalizedText
from quorate.model.values import INFINITY
from quorate.model.words import in_words

from .reasons import Reason, ScoreLedger
from .terms import BUNDLE, CLONE, OPTIONAL, PSEUDO, RUNNABLE, HoldLevel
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

_REMOTE = NodeKind.REMOTE  # A constant is faster to read than a member of an enumeration.


class OperationSettings(msgspec.Struct, kw_only=True):
    """The effective settings of one operation of a resource."""

    # Goes into the graph as `CRM_meta_*`. Times are already in milliseconds.
    meta: dict[str, str] = msgspec.field(default_factory=dict)
    timeout_ms: int = DEFAULT_TIMEOUT_MS
    on_fail: OnFail = OnFail.RESTART
    has_explicit_on_fail: bool = msgspec.field(default=False, name="on_fail_set")
    role_after_failure: Role = Role.STARTED
    parameters: dict[str, str] = msgspec.field(name="extra", default_factory=dict)  # parameters for this operation only


class Node(msgspec.Struct, eq=False, kw_only=True):
    """A cluster, remote or guest node, with its state from the status section."""

    index: int
    id: str  # uuid in the CIB: <node id=...>
    name: str
    kind: NodeKind = NodeKind.CLUSTER
    configured: bool = True  # False if the node appears only in the status section.

    online: bool = False
    unclean: bool = False  # Must be fenced before any resource that it may be running can move.
    exclusive: bool = False  # A bundle node, which runs only the bundled resource.
    lacks_status_entry: bool = msgspec.field(default=True, name="unseen")
    pending: bool = False  # The node is joining the cluster.
    shutdown: bool = False  # The node has requested a shutdown.
    expected_up: bool = False  # The status section expects the node to be a member.
    standby: bool = False
    standby_onfail: bool = False  # The node is in standby because of `on-fail=standby`.
    is_drained_for_update: bool = msgspec.field(
        default=False, name="is_updated"
    )  # A rolling update has put the node in standby.
    maintenance: bool = False
    is_history_unpacked: bool = msgspec.field(default=False, name="unpacked")
    is_dc: bool = False
    discovery_enabled: bool = True  # resource-discovery-enabled attribute of remote nodes
    remote_was_fenced: bool = False
    remote_requires_reset: bool = False  # The remote or guest node must be fenced or restarted.
    # The maintenance state that the status section records for the remote node.
    remote_maintenance: bool = False
    shutdown_time: int = 0  # Wall-clock seconds.
    feature_set: str | None = None

    attributes: dict[str, str] = msgspec.field(default_factory=dict)
    utilization: dict[str, str] = msgspec.field(default_factory=dict)
    fence_reason: LocalizedText | None = None  # why it must be fenced
    remote_resource: Resource | None = None  # the connection, for remote and guest nodes
    running_resources: list[Resource] = msgspec.field(name="running", default_factory=list)  # primitives active here
    num_resources: int = 0  # The number of resources assigned here.
    assigned_resources: list[Resource] = msgspec.field(
        name="assigned", default_factory=list
    )  # The primitives assigned here.
    fail_counts: dict[str, int] = msgspec.field(default_factory=dict)  # attribute name -> raw value, for tools
    capacity: dict[str, int] = msgspec.field(default_factory=dict)  # utilization left during assignment
    priority: int = 0  # The sum of the priorities of the resources running here, for `priority-fencing-delay`.
    health: int = 0  # The sum of the node's health scores.
    base_score: int = 0  # The `score` attribute of the node's element.

    @property
    def is_remote_or_guest(self) -> bool:
        return self.kind is _REMOTE

    @property
    def is_guest(self) -> bool:
        """Whether the node is hosted by a cluster resource, that is, its connection resource has a container."""
        connection = self.remote_resource
        return connection is not None and connection.container is not None and self.kind is _REMOTE

    @property
    def is_remote(self) -> bool:
        return self.kind is _REMOTE and (self.remote_resource is None or self.remote_resource.container is None)

    @property
    def is_bundle_node(self) -> bool:
        return (
            self.is_guest
            and self.remote_resource is not None
            and (self.remote_resource.parent is not None and self.remote_resource.parent.kind is BUNDLE)
        )

    def __repr__(self) -> str:
        return f"<Node {self.name}>"


class Operation(msgspec.Struct, eq=False):
    """One entry of a resource's operation history (`lrm_rsc_op`)."""

    id: str
    key: str  # The operation key, such as "web_start_0".
    task: str  # The name of the operation, such as "start".
    interval_ms: int
    call_id: int
    rc: int
    status: int
    node: Node
    history_id: str  # id of the lrm_resource
    xml: etree._Element
    target_rc: int = -1  # The return code that the transition key asks for, or -1 without a key.
    expected_rc: int = -1  # Like `target_rc`, but inferred from the result if there is no key.
    exit_reason: str = ""
    last_change: int | None = None  # Wall-clock seconds, or None if the entry has no time.
    failed: bool = False
    expired: bool = False


class Ticket(msgspec.Struct, eq=False, kw_only=True):
    id: str
    granted: bool = False
    standby: bool = False
    last_granted: int | None = None
    state: dict[str, str] = msgspec.field(default_factory=dict)


class BundleReplica(msgspec.Struct, eq=False, kw_only=True):
    """One replica of a bundle, with the implicit resources that Pacemaker creates for it."""

    offset: int  # The replica's number in the bundle.
    ip: Resource | None = None
    container: Resource
    remote: Resource | None = None  # the connection to the guest node inside
    child: Resource | None = None  # The instance of the bundled resource.
    node: Node | None = None  # the guest node
    ip_address: str | None = None


class BundleInfo(msgspec.Struct, eq=False, kw_only=True):
    """The settings of a `<bundle>` element, and its replicas."""

    agent: str  # docker, podman
    image: str
    replicas_max: int = 1
    replicas_per_host: int = 1
    promoted_max: int = 0
    child: Resource | None = None  # the implied clone of the primitive inside
    replicas: list[BundleReplica] = msgspec.field(default_factory=list)
    # The attributes of the container element, and those of `<network>` with the prefix "network:".
    settings: dict[str, str] = msgspec.field(default_factory=dict)
    control_port: str | None = None
    has_quorate_daemon: bool = msgspec.field(
        # True if the containers run `quorate remote`, quorate's remote-node daemon.
        default=False,
        name="has_our_daemon",
    )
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
    # The number of instances created so far, which is also the next instance number.
    created_instance_count: int = msgspec.field(default=0, name="anonymous_numbers_made")
    # The element of the cloned resource, from which each instance is unpacked.
    child_xml: etree._Element | None = None
    # The number of instances that this run has chosen for promotion.
    promoted_count: int = msgspec.field(default=0, name="promoted_now")
    stop_notifier: Any = None
    start_notifier: Any = None
    demote_notifier: Any = None
    promote_notifier: Any = None
    # Constraints on the promoted role have been applied to the instances' ranks.
    added_promoted_constraints: bool = False
    added_promotion_scores: bool = False  # Promotion scores have been added to the instances' node scores.


class ConfiguredOperation(msgspec.Struct, eq=False):
    """An `<op>` element of a resource. It is parsed once, because the scheduler's passes look it up repeatedly."""

    xml: etree._Element
    name: str | None
    interval_ms: int
    enabled: bool
    role: Role  # UNKNOWN if the role is missing or invalid.


class Resource(msgspec.Struct, eq=False):
    """A resource of any variant. Each clone instance is a separate resource and a child of the clone."""

    index: int
    kind: ResourceVariant
    id: str  # Unique in the working set: clone instances have the suffix ":N".
    history_id: str  # The ID in the status section and for agents. Anonymous instances have no suffix.
    xml: etree._Element  # The configured element, with its template applied.
    definition: ResolvedResource

    parent: Resource | None = None
    children: list[Resource] = msgspec.field(default_factory=list)
    agent_class: str = ""
    agent_provider: str | None = None
    agent_type: str = ""
    meta: dict[str, str] = msgspec.field(default_factory=dict)
    config_xml: etree._Element | None = None
    # The resource's `<op>` elements.
    configured_operations: list[ConfiguredOperation] = msgspec.field(name="configured", default_factory=list)
    clone: CloneInfo | None = None
    bundle: BundleInfo | None = None
    instance_number: int = msgspec.field(default=-1, name="number")  # Set for a clone's child.

    # options
    priority: int = 0
    stickiness: int = 0
    migration_threshold: int = INFINITY
    failure_timeout_ms: int = 0
    multiple_active: MultipleActive = MultipleActive.STOP_START
    requires: Requires = Requires.NOTHING
    is_requires_suspended: bool = False  # Its relaxed `requires` has no effect, because other nodes may lack it.
    target_role: Role = Role.UNKNOWN
    remote_reconnect_ms: int = 0

    # flags
    managed: bool = True
    blocked: bool = False  # No action may be scheduled for it, as after a failed stop.
    serves_while_blocked: bool = False  # It is healthy, and only waits for a node or a blocked dependent.
    removed: bool = False  # formerly "orphan": no longer configured
    maintenance: bool = False
    critical: bool = True
    unique: bool = False  # False for an anonymous clone and its instances.
    promotable: bool = False
    notify: bool = False
    migratable: bool = False
    failed: bool = False
    failure_ignored: bool = False
    # The resource must be stopped because it has failed (Pacemaker's "stop if failed" flag).
    stop_on_failure: bool = False
    start_pending: bool = False
    is_fencing_device: bool = False
    is_unfencing_device: bool = False
    is_remote_connection: bool = False
    # It is no longer configured, and was a filler: it ran inside a container resource.
    removed_filler: bool = False
    exclusive_discovery: bool = False
    # With `multiple-active=stop_unexpected`, only the instances on other nodes than the assigned one are stopped.
    stop_unexpected: bool = False
    is_harmless: bool = False  # It is a primitive to which `overlap=harmless` applies.
    use_container_ip: bool = False  # Set for the container resource of a bundle's replica.
    is_reload_scheduled: bool = msgspec.field(default=False, name="reload")

    # status
    role: Role = Role.STOPPED
    next_role: Role = Role.UNKNOWN
    next_role_reason: str | None = None
    running_on: list[Node] = msgspec.field(default_factory=list)
    # The nodes on which its state is known, by node index.
    known_on: dict[int, Node] = msgspec.field(default_factory=dict)
    is_being_probed: bool = msgspec.field(
        default=False, name="is_looked_for"
    )  # A probe is in flight on an online node.
    pending_task: str | None = None  # "Starting", "Promoting", ... for display
    pending_node: Node | None = None
    pending_action: str | None = None  # task name
    lock_node: Node | None = None  # The node to which a shutdown lock ties it.
    lock_time: int = 0
    partial_migration_source: Node | None = msgspec.field(
        default=None, name="partial_source"
    )  # Set while a live migration is in progress.
    partial_migration_target: Node | None = msgspec.field(default=None, name="partial_target")
    # Nodes that still need a stop, because the resource migrated away or failed there.
    dangling_migration_nodes: list[Node] = msgspec.field(name="dangling", default_factory=list)
    # Nodes with a second copy of a harmless primitive, which is only stopped. They are not in `running_on`.
    surplus_nodes: list[Node] = msgspec.field(default_factory=list)
    # The resource that contains this one, as a VM contains its guest connection.
    container: Resource | None = None
    # The resources whose `container` is this one.
    contained_resources: list[Resource] = msgspec.field(name="fillers", default_factory=list)
    operations: list[Operation] = msgspec.field(default_factory=list)
    # The failed history entries, for tools.
    failures: list[Operation] = msgspec.field(default_factory=list)

    # configuration looked up per node
    utilization: dict[str, int] = msgspec.field(default_factory=dict)
    parameter_cache: dict[int, dict[str, str]] = msgspec.field(default_factory=dict)
    parameters_vary: bool = True  # Rules may make the parameters depend on the node.

    # placement
    allowed_node_scores: dict[int, int] = msgspec.field(name="allowed", default_factory=dict)  # node index -> score
    discovery: dict[int, Discovery] = msgspec.field(default_factory=dict)
    locations: list[Location] = msgspec.field(default_factory=list)
    # Colocations in which this resource is the dependent.
    this_with: list[Colocation] = msgspec.field(default_factory=list)
    # Colocations in which this resource is the primary.
    with_this: list[Colocation] = msgspec.field(default_factory=list)
    tickets: list[TicketConstraint] = msgspec.field(default_factory=list)
    this_with_cache: list[Colocation] | None = None
    with_this_cache: list[Colocation] | None = None

    # decisions
    provisional: bool = True  # not yet assigned
    is_being_assigned: bool = msgspec.field(
        default=False, name="assigning"
    )  # Guards against recursion during assignment.
    is_merging_scores: bool = msgspec.field(
        default=False, name="merging"
    )  # Guards against recursion while colocated scores are merged.
    assigned_node: Node | None = msgspec.field(default=None, name="assigned")
    assigned_score: int = 0
    promotion_rank: int = msgspec.field(default=0, name="sort_index")  # Set for an instance of a promotable clone.
    # Kept for a clone while its instances are assigned.
    instance_count_by_node: dict[int, int] = msgspec.field(name="counts", default_factory=dict)
    actions: list[Action] = msgspec.field(default_factory=list)
    action_by_key: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    actions_by_task: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    reasons: list[Reason] = msgspec.field(default_factory=list)
    is_scheduling_restart: bool = msgspec.field(
        default=False, name="restarting"
    )  # Set while the actions of its restart are being created.

    @property
    def top(self) -> Resource:
        """The outermost ancestor below any bundle, or the resource itself. For a bundled resource this is the bundle's
        implicit clone.
        """
        rsc = self
        while rsc.parent is not None and rsc.parent.kind is not BUNDLE:
            rsc = rsc.parent
        return rsc

    @property
    def top_with_bundle(self) -> Resource:
        """The outermost ancestor, which may be a bundle, or the resource itself."""
        rsc = self
        while rsc.parent is not None:
            rsc = rsc.parent
        return rsc

    @property
    def enclosing_clone(self) -> Resource | None:
        rsc = self.parent
        while rsc is not None:
            if rsc.kind is CLONE:
                return rsc
            rsc = rsc.parent
        return None

    @property
    def is_bundled(self) -> bool:
        return self.top_with_bundle.kind is BUNDLE and self.kind is not BUNDLE

    @property
    def agent(self) -> str:
        """The agent as `class[:provider]:type`."""
        parts = (self.agent_class, self.agent_provider, self.agent_type)
        return ":".join(part for part in parts if part)

    @property
    def skips_fencing(self) -> bool:
        """Whether the resource is harmless, and no `requires` makes it wait for fencing nevertheless."""
        return self.is_harmless and self.requires < Requires.FENCING

    def mark_failed(self) -> None:
        """Mark the resource as failed, so that it is stopped."""
        self.failed = self.stop_on_failure = True

    def mark_blocked(self) -> None:
        """Mark the resource as blocked and unmanaged, so that no action is scheduled for it."""
        self.managed, self.blocked = False, True

    def __repr__(self) -> str:
        return f"<Resource {self.id}>"


class BegunMigration(msgspec.Struct, frozen=True, eq=False):
    """A live migration that has begun and not finished."""

    rsc: Resource
    source: Node
    target: Node
    next_task: str  # The first step that has not finished. It may be in flight.

    @property
    def remaining_steps(self) -> list[tuple[str, Node]]:
        """The task and the node of each step that has not finished, in order."""
        nodes = {"migrate_to": self.source, "migrate_from": self.target, "stop": self.source}
        return list(nodes.items())[list(nodes).index(self.next_task) :]


class Message(msgspec.Struct, kw_only=True):
    """A diagnostic for the user about the scheduler's input."""

    level: str  # "error", "warning", "info"
    code: str  # A stable identifier.
    localized_message: LocalizedText = msgspec.field(
        name="said"
    )  # The message itself: translatable, or plain text if it comes from the `model` package.
    object_id: str | None = msgspec.field(default=None, name="place")  # The ID of the object that the message is about.

    @property
    def text(self) -> str:
        """The message in English."""
        return in_words(self.localized_message)


class WorkingSet(msgspec.Struct, eq=False, kw_only=True):
    """The unpacked CIB, and all decisions of one scheduler run."""

    now: int  # The time of the run, in wall-clock seconds.
    cib: etree._Element
    options: ClusterOptions = DEFAULT_CLUSTER_OPTIONS
    # The raw values of the options that the configuration sets.
    configured_options: dict[str, str] = msgspec.field(name="options_set", default_factory=dict)
    nodes: list[Node] = msgspec.field(default_factory=list)
    # Sorted by name, with embedded numbers compared numerically.
    ordered_nodes: list[Node] = msgspec.field(default_factory=list)
    node_by_name: ByNodeName[Node] = msgspec.field(default_factory=ByNodeName)
    node_by_id: dict[str, Node] = msgspec.field(default_factory=dict)
    resources: list[Resource] = msgspec.field(
        default_factory=list
    )  # The top-level resources in configuration order, followed by the removed ones.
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
    overlaps: OverlapDeclarations = OverlapDeclarations()
    suspended_ids: frozenset[str] = frozenset()  # See `model/cib/uncommitted_overlaps`.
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

    recheck_at: int | None = None  # The wall-clock second at which the scheduler must run again.
    has_op_defaults: bool = False

    # constraints
    locations: list[Location] = msgspec.field(default_factory=list)
    colocations: list[Colocation] = msgspec.field(default_factory=list)
    orderings: list[Ordering] = msgspec.field(default_factory=list)

    # decisions
    actions: list[Action] = msgspec.field(default_factory=list)
    action_by_key: dict[str, list[Action]] = msgspec.field(default_factory=dict)
    score_lines: list[str] | None = None  # None unless scores were requested.
    # Records the cause of each score change. None unless explanations were requested.
    score_ledger: ScoreLedger | None = msgspec.field(default=None, name="ledger")
    utilization_records: list[UtilizationRecord] | None = msgspec.field(
        default=None, name="rooms"
    )  # None unless utilization output was requested.
    next_action_id: int = 1
    early_actions: list[tuple[str, Resource | None, Node, str]] = msgspec.field(
        default_factory=list
    )  # Actions requested while the status was unpacked, as (task, resource, node, detail).
    can_create_actions: bool = msgspec.field(
        default=False, name="acting"
    )  # Unpacking has finished, so requested actions are created immediately.
    # Checks for changed resource parameters that must wait until the containers are assigned to nodes.
    deferred_checks: list[tuple[Resource, Node, Operation]] = msgspec.field(default_factory=list)
    fence_actions: dict[str, Action] = msgspec.field(default_factory=dict)
    # Caches and intermediate results of individual stages, by name.
    stage_cache: dict[str, Any] = msgspec.field(name="extra", default_factory=dict)
    # The cluster has two nodes and neither fencing nor an arbiter (an external tie-breaker). Resources that must run on
    # only one node are therefore not started. See `constraints/defence`.
    lacks_split_brain_protection: bool = msgspec.field(default=False, name="undefended")
    # Indexes of the resources that are not started for that reason.
    refused_resource_indexes: set[int] = msgspec.field(name="refused", default_factory=set)
    # (clone, node) pairs. The clone is banned from the node, because an instance there would wait forever for its
    # start. See `graph/futility`.
    futile_bans: tuple[tuple[str, str], ...] = ()
    # The instances that have lost their node after placement, because an interleaved clone has no instance there.
    # Each entry has the instance's clone, that other clone, and the node.
    unsupported_instances: list[tuple[Resource, Resource, Node]] = msgspec.field(default_factory=list)
    # The stops beneath a blocked resource, each with that resource. See `actions/providers`.
    withheld_stops: dict[Action, Resource] = msgspec.field(default_factory=dict)
    # The starts and promotions that are withheld because the resource's state on another node is in doubt. The key is
    # (resource ID, "start" or "promote"). With "stop", it names a resource to block. See `placement/doubts`.
    holds: Mapping[tuple[str, str], HoldLevel] = msgspec.field(default_factory=dict)
    # The migrations that must finish first, by resource ID. See `facts/begun_migrations`.
    begun_migrations: dict[str, BegunMigration] = msgspec.field(default_factory=dict)
    counts_guests_as_arrived: bool = False  # This pass plans as if those migrations had finished.

    def assumed_arrival(self, rsc: Resource) -> BegunMigration | None:
        """Return the resource's migration if the resource counts as running on a target that has yet to receive it."""
        migration = self.begun_migrations.get(rsc.id) if self.counts_guests_as_arrived else None
        return migration if migration is not None and migration.next_task != "stop" else None

    def present_nodes(self, rsc: Resource) -> list[Node]:
        """Return where the resource really runs. A guest that counts as arrived may not have left yet."""
        migration = self.assumed_arrival(rsc)
        return [migration.source] if migration is not None and migration.next_task == "migrate_to" else rsc.running_on

    def request_recheck(self, recheck_time: int | None) -> None:
        """Request another scheduler run at the given wall-clock second, when the result may change. The earliest future
        time wins.
        """
        if (
            recheck_time is not None
            and recheck_time > self.now
            and (self.recheck_at is None or recheck_time < self.recheck_at)
        ):
            self.recheck_at = recheck_time

    def ticket(self, identifier: str) -> Ticket:
        """Return the ticket with this ID. Create it if it is new, as when only a constraint mentions it."""
        ticket = self.tickets.get(identifier)
        if ticket is None:
            ticket = self.tickets[identifier] = Ticket(id=identifier)
        return ticket

    def warn(self, code: str, message: LocalizedText, object_id: str | None = None, level: str = "warning") -> None:
        self.messages.append(Message(level=level, code=code, localized_message=message, object_id=object_id))


class Relation(msgspec.Struct, eq=False):
    """One end of an ordering between two actions."""

    action: Action  # The action at the other end.
    flags: int  # The current flags, which later stages may change or clear.
    original_flags: int = msgspec.field(name="asked")  # The flags with which the ordering was created.


class Action(msgspec.Struct, eq=False):
    """An action that the scheduler has created. It goes into the transition graph if it is required and runnable."""

    id: int
    task: str  # The name of the operation, such as "start".
    key: str
    rsc: Resource | None
    node: Node | None
    flags: int = RUNNABLE
    settings: OperationSettings | None = None
    meta: dict[str, str] = msgspec.field(default_factory=dict)
    extra_parameters: dict[str, str] = msgspec.field(
        name="extra", default_factory=dict
    )  # Parameters that the cluster adds itself.
    # The relations to the actions that come before this one.
    before: list[Relation] = msgspec.field(default_factory=list)
    # The relations to the actions that come after this one.
    after: list[Relation] = msgspec.field(default_factory=list)
    relations_by_successor_id: dict[int, tuple[Relation, ...]] = msgspec.field(
        name="related", default_factory=dict
    )  # By the ID of a later action: the relations that order it after this one.
    reason: LocalizedText | None = None
    # For a cancellation, the task of the recurring operation that it cancels.
    cancel_task: str | None = None
    # The number of runnable predecessors, which must reach `required_runnable_before`.
    runnable_before: int = 0
    required_runnable_before: int = 0
    synapse_priority: int = 0
    load_node: Node | None = None  # The node of a `load_stopped` pseudo-action.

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
        """Make the action mandatory."""
        self.flags &= ~OPTIONAL
        if reason is not None and self.reason is None:
            self.reason = reason

    def block(self, reason: str | None = None) -> None:
        """Make the action unrunnable."""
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
    explicit: bool = True  # False for a colocation that a group, container or bundle implies.

    @property
    def mandatory(self) -> bool:
        return self.score >= INFINITY or self.score <= -INFINITY


class Ordering(msgspec.Struct, eq=False):
    """An ordering of `first` before `then`. Each end is either an action, or a resource with an operation key."""

    first_rsc: Resource | None
    first_key: str | None
    first: Action | None
    then_rsc: Resource | None
    then_key: str | None
    then: Action | None
    flags: int
    constraint: str | None = None  # The ID of the configured constraint, if there is one.


class TicketConstraint(msgspec.Struct, eq=False):
    id: str
    ticket: Ticket
    rsc: Resource
    role: Role
    loss_policy: str


class UtilizationRecord(NamedTuple):
    """One line of utilization output: a node's capacity, or the amount that a resource uses on the node."""

    position: int  # The number of score lines that precede this line.
    resource: str | None
    node: str
    comment: str  # "Original" or "Remaining" for a capacity line.
    amounts: tuple[tuple[str, int], ...]

    @property
    def text(self) -> str:
        pairs = "".join(f" {name}={value}" for name, value in self.amounts)
        if self.resource is None:
            return f"{self.comment}: {self.node} capacity:{pairs}"
        return f"pcmk__assign_resource: {self.resource} utilization on {self.node}:{pairs}"
