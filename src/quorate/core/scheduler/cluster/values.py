# Derived from Pacemaker (nodes.h, nodes_internal.h, resources_internal.h, bundles_internal.h): Node, BundleReplica,
# Resource.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""The cluster as the CIB describes it: nodes, resources, and what their histories demand.

Nodes and resources compare by identity. A table of scores is keyed by `Node.index`.

Source: docs/dev/scheduler/state.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from quorate.model.cib.holdings import NEVER_STARTED_ATTRIBUTE
from quorate.model.cib.status_marks import NEVER_SEEN_SUSPENDED_ATTRIBUTE, RETRY_COUNT_ATTRIBUTE
from quorate.model.return_codes import OP_STATUS_PENDING
from quorate.model.sentences import LocalizedText
from quorate.model.values import parse_integer

from .reasons import Fault, Message
from .settings import ClusterSettings, NodeSettings, ResourceSettings
from .terms import BUNDLE, CLONE, Discovery, Role

if TYPE_CHECKING:
    from lxml import etree

LOCK_AGENT = "ocf:quorate:lock"
UNSUPPORTED_REASON = "services inside this bundle cannot run"
UNDOING_TASKS = {"start": ("stop", "migrate_to"), "promote": ("demote", "stop")}


class FailCount(NamedTuple):
    count: int  # type: ignore[assignment]
    last_failure: int  # Wall-clock seconds, or 0 if unknown.
    is_expired: bool = False


class Node(NodeSettings, frozen=True, eq=False, kw_only=True):
    """A cluster, remote or guest node."""

    is_remote: bool = False
    is_guest: bool = False  # A resource hosts it.
    is_bundle_node: bool = False  # It is a guest that runs only the bundled resource.
    remote_resource: Resource | None = None  # The connection to a remote or guest node.

    online: bool = False
    unclean: bool = False  # It must be fenced before anything that it may be running can move.
    fence_reason: LocalizedText | None = None
    is_fencing_delayed: bool = False  # It has vanished, so `priority-fencing-delay` applies.
    lacks_status_entry: bool = False  # Anything may be running there. A new connection to it makes a fencing needless.
    pending: bool = False  # It is joining the cluster. It counts as in standby too.
    is_holding: bool = False  # It has left with services running, is awaited, or is a remote node beyond reach.
    is_awaited: bool = False  # It is lost, but may be about to return. What it ran is blocked.
    is_guest_interrupted: bool = False  # It is offline only while its container is probed or migrated.
    is_followed_since_boot: bool = False  # The cluster's record of it has no gap.
    is_rejoining: bool = False  # It is pending, and what it runs is blocked until it has joined.
    shutdown: bool = False
    expected_up: bool = False
    standby: bool = False
    standby_onfail: bool = False  # The standby follows from `on-fail=standby`.
    is_drained_for_update: bool = False  # The standby follows from a rolling update.
    maintenance: bool = False
    discovery_enabled: bool = True
    remote_was_fenced: bool = False
    remote_requires_reset: bool = False  # The remote or guest node must be fenced or restarted.
    remote_maintenance: bool = False  # The maintenance state that the status section records for a remote node.
    feature_set: str | None = None
    health: int = 0  # The sum of the node's health scores.
    priority: int = 0  # The sum of the priorities of the resources running here.

    running_resources: Sequence[Resource] = ()  # The primitives that are active here.
    # By the ID of the `lrm_resource`, oldest entry first. On a healthy node, one that has only a probe with the result
    # "not running" may be left out, here and in `Resource.operations`.
    histories: Mapping[str, Sequence[Operation]] = {}
    possibly_running_ids: frozenset[str] = frozenset()  # The histories that were cleared, and await a probe.
    dismissed_ids: Sequence[str] = ()  # Those of them whose failed probe or stop an administrator has cleaned up.

    def __repr__(self) -> str:
        return f"<Node {self.name}>"


class Entry(msgspec.Struct, frozen=True, eq=False):
    """What an `lrm_rsc_op` element records."""

    id: str
    key: str  # The operation key, such as "web_start_0".
    task: str  # The name of the operation, such as "start".
    interval_ms: int
    call_id: int
    rc: int
    status: int
    target_rc: int  # The return code that the transition key asks for, or -1 without a key.
    last_change: int | None  # Wall-clock seconds.
    history_id: str  # The ID of the `lrm_resource`.
    xml: etree._Element

    @property
    def exit_reason(self) -> str:
        return self.xml.get("exit-reason", "")

    @property
    def is_probe(self) -> bool:
        return self.task == "monitor" and not self.interval_ms

    @property
    def is_pending(self) -> bool:
        return self.status == OP_STATUS_PENDING


class Operation(Entry, frozen=True, eq=False, kw_only=True):
    """An entry of a resource's history on a node."""

    node: Node
    failed: bool = False
    expired: bool = False


class Ticket(msgspec.Struct, frozen=True):
    id: str
    granted: bool = False
    standby: bool = False
    last_granted: int | None = None
    state: Mapping[str, str] = {}


class BundleReplica(msgspec.Struct, frozen=True, eq=False):
    """One replica of a bundle, with its implicit resources."""

    offset: int  # The replica's number in the bundle.
    container: Resource
    ip: Resource | None
    remote: Resource | None  # The connection to the guest node inside.
    child: Resource | None  # The instance of the bundled resource.
    node: Node | None  # The guest node.
    ip_address: str | None


class BundleInfo(msgspec.Struct, frozen=True, eq=False):
    """The settings of a `<bundle>` element, and its replicas."""

    agent: str  # "docker", "podman" or "rkt"
    image: str
    replicas_per_host: int
    promoted_max: int
    has_quorate_daemon: bool  # The containers run `quorate remote`.
    child: Resource | None = None  # The implicit clone of the primitive inside.
    replicas: Sequence[BundleReplica] = ()


class HalfMigration(msgspec.Struct, frozen=True):
    """`migrate_to` has succeeded, and `migrate_from` is still due."""

    source: Node
    target: Node


class Resource(ResourceSettings, frozen=True, eq=False, kw_only=True):
    """A resource of any variant. Each clone instance is a separate resource, and a child of the clone."""

    index: int  # The position in `Cluster.all_resources`.
    id: str  # Clone instances have the suffix ":N".
    history_id: str  # The ID in the status section, or else `id`.
    instance_number: int  # -1 outside a clone.
    removed: bool  # It is no longer configured, or is an instance beyond `clone-max`.
    parent: Resource | None
    base_scores: Mapping[int, int]  # The nodes that are allowed before any constraint or ban.
    discovery: Mapping[int, Discovery]  # Where a bundle restricts probes.

    # For a collective resource, these two cover all members.
    running_on: Sequence[Node]
    known_on: Mapping[int, Node]  # The nodes on which it needs no probe.

    operations: Sequence[Operation] = ()
    failures: Sequence[Operation] = ()

    role: Role = Role.STOPPED
    role_limit: Role = Role.UNKNOWN  # The next role, if `target-role` or a failure dictates it.
    role_limit_reason: str | None = None
    failed: bool = False
    needs_restart: bool = False  # It or what it contains has failed, and a demotion is not enough.
    failure_ignored: bool = False
    blocked: bool = False  # No action may be scheduled for it. It is unmanaged too.
    serves_while_blocked: bool = False  # It is healthy, and only waits for a node or a blocked dependent.
    start_pending: bool = False
    is_being_probed: bool = False  # A probe is in flight on an online node.
    pending_action: str | None = None  # The task in flight.
    pending_task: str | None = None  # The same for display, such as "Starting".
    pending_node: Node | None = None
    lock_node: Node | None = None  # The node to which a shutdown lock ties it.
    lock_time: int = 0
    fail_counts: Mapping[int, FailCount] = {}  # Its own, by node index. See `queries.fail_count`.

    must_stop_on: Sequence[Node] = ()  # A failure or a migration demands a stop there, wherever it is placed.
    must_demote_on: Sequence[Node] = ()
    half_migration: HalfMigration | None = None
    surplus_nodes: Sequence[Node] = ()  # A second copy there is only stopped. They are not in `running_on`.

    children: Sequence[Resource] = ()
    bundle: BundleInfo | None = None
    replica: BundleReplica | None = None  # Set for each part of a replica.
    container: Resource | None = None  # The resource that contains this one, as a VM contains its guest connection.
    contained_resources: Sequence[Resource] = ()

    @property
    def top(self) -> Resource:
        """The outermost ancestor below any bundle, or the resource itself."""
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
        while rsc is not None and rsc.kind is not CLONE:
            rsc = rsc.parent
        return rsc

    @property
    def is_bundled(self) -> bool:
        return self.parent is not None and self.top_with_bundle.kind is BUNDLE

    def is_arriving_on(self, node: Node | None) -> bool:
        return self.half_migration is not None and self.half_migration.target is node

    def __repr__(self) -> str:
        return f"<Resource {self.id}>"


class Ban(NamedTuple):
    """The history forbids a resource and all its descendants on a node, or with None on every node."""

    rsc: Resource
    node: Node | None
    reason: Fault


class Cleanup(NamedTuple):
    """A resource's fail count on a node is to be cleared."""

    rsc: Resource
    node: Node
    reason: str


class PendingOperation(msgspec.Struct, frozen=True, eq=False):
    """A one-time operation that quorate has requested, and that has not finished."""

    rsc: Resource
    node: Node
    op: Operation
    migration_target: Node | None  # Set for a `migrate_to`.


class BegunMigration(msgspec.Struct, frozen=True, eq=False):
    """A live migration that has begun, and can still finish."""

    rsc: Resource
    source: Node
    target: Node
    next_task: str  # The first step that has not finished. It may be in flight.

    @property
    def remaining_steps(self) -> list[tuple[str, Node]]:
        """The task and the node of each step that has not finished, in order."""
        nodes = {"migrate_to": self.source, "migrate_from": self.target, "stop": self.source}
        return list(nodes.items())[list(nodes).index(self.next_task) :]


class UnseenResource(msgspec.Struct, frozen=True, eq=False):
    """A resource that was never seen running on a node, because its agent has only failed there since the boot."""

    rsc: Resource
    node: Node
    operations: Sequence[Operation]  # The failed operations on the node, oldest first, and any that are in flight.
    is_active_elsewhere: bool
    was_managed: bool  # Whether it was managed before these failures counted.

    @property
    def has_failed_stop(self) -> bool:
        return any(op.xml.get(NEVER_STARTED_ATTRIBUTE) == "true" for op in self.operations)

    @property
    def cannot_stop(self) -> bool:
        """Whether the stop has failed, or is suspended."""
        is_stopping = any(op.task == "stop" and op.is_pending for op in self.operations)
        return not is_stopping and (self.has_failed_stop or self.is_suspended)

    @property
    def reprobe_count(self) -> int:
        """The number of times that the resource was probed again since its stop failed."""
        return max((parse_integer(op.xml.get(RETRY_COUNT_ATTRIBUTE, "0")) or 0 for op in self.operations), default=0)

    @property
    def is_suspended(self) -> bool:
        """Whether stops and probes wait, because the CIB still has the mark that the next view renames (`resume_marks`)."""
        return any(NEVER_SEEN_SUSPENDED_ATTRIBUTE in op.xml.attrib for op in self.operations)

    @property
    def has_failed_reprobe(self) -> bool:
        """Whether the agent failed again when it was probed after the failed stop."""
        return self.has_failed_stop and self.operations[-1].is_probe

    @property
    def has_pending_operation(self) -> bool:
        return any(op.is_pending for op in self.operations)


class Assumptions(msgspec.Struct, frozen=True):
    """Decisions of later stages that change how the status is read. Resources are given by ID, and nodes by name."""

    fenced: Mapping[str, LocalizedText] = {}  # Further nodes to fence, each with the reason.
    blocked: frozenset[str] = frozenset()  # Further primitives to block.
    survivors: Mapping[str, str] = {}  # The node on which a harmless primitive keeps its copy.
    withheld_retries: frozenset[str] = frozenset()  # The failed starts of these primitives are not tried again.
    counts_guests_as_arrived: bool = False  # The guests of begun migrations run on their targets only.
    hides_pending_tasks: bool = False  # No resource has a `pending_task`, as after a simulated transition.


class Cluster(ClusterSettings, frozen=True, eq=False, kw_only=True):
    """The configuration and the state of a cluster at one time."""

    assumptions: Assumptions
    nodes: Sequence[Node]
    ordered_nodes: Sequence[Node]  # Sorted by name, with embedded numbers compared numerically.
    node_by_name: Mapping[str, Node]  # It ignores case.
    node_by_id: Mapping[str, Node]
    dc: Node | None
    have_remote_nodes: bool
    resources: Sequence[Resource]  # The top-level resources by priority and position, and then the removed ones.
    all_resources: Sequence[Resource]  # A parent comes before its children.
    resource_by_id: Mapping[str, Resource]
    tickets: Mapping[str, Ticket]  # Those in the status section.
    templates: Mapping[str, Sequence[str]]  # The IDs of the resources that use each template.
    tags: Mapping[str, Sequence[str]]

    failures: Sequence[Operation]
    bans: Sequence[Ban]
    cleanups: Sequence[Cleanup]
    expired_locks: Sequence[tuple[Resource, Node]]  # The history that holds such a shutdown lock is to be deleted.
    pending_operations: Sequence[PendingOperation]
    begun_migrations: Mapping[str, BegunMigration]  # By resource ID.
    unseen: Sequence[UnseenResource]
    data_free_ids: frozenset[str]  # The harmless primitives that nothing ties to a resource that is not harmless.
    quorum_bound_ids: frozenset[str]  # See `configuration/ties.find_quorum_bound_ids`.

    messages: Sequence[Message]
    recheck_at: int | None  # The wall-clock second at which the same CIB may mean something else.

    def ticket(self, identifier: str) -> Ticket:
        """Return the ticket with this ID. One that the status section lacks is not granted."""
        return self.tickets.get(identifier) or Ticket(identifier)

    def assumed_arrival(self, rsc: Resource) -> BegunMigration | None:
        """Return the resource's migration if the resource counts as running on a target that has yet to receive it."""
        migration = self.begun_migrations.get(rsc.id) if self.assumptions.counts_guests_as_arrived else None
        return migration if migration is not None and migration.next_task != "stop" else None

    def present_nodes(self, rsc: Resource) -> Sequence[Node]:
        """Return where the resource really runs. A guest that counts as arrived may not have left yet."""
        migration = self.assumed_arrival(rsc)
        return [migration.source] if migration is not None and migration.next_task == "migrate_to" else rsc.running_on
