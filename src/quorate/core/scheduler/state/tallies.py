# Derived from Pacemaker (unpack.c, utils.c): stand_in, lacks_status_entry, must_stop_on, role_limit, error_scope,
# follow_inventory, _WITHOUT_STOP, _WITH_OWN_STOP, _DUE_WHEN_INACTIVE.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Collects the findings about each node and primitive, and derives their state. `assembly` freezes that.

A field or property without a comment means what the field of the same name means in `Node` or `Resource`.

Source: docs/dev/scheduler/state.md, "Findings".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from quorate.model.cib.holdings import HOLDING_ATTRIBUTE, RETURN_AWAITED_ATTRIBUTE
from quorate.model.node_names import ByNodeName
from quorate.model.sentences import LocalizedText
from quorate.model.values import is_true, parse_integer

from ..cluster import (
    BUNDLE,
    CLONE,
    UNSUPPORTED_REASON,
    Entry,
    FailCount,
    Fault,
    NodeSettings,
    OnFail,
    ResourceSettings,
    Role,
)
from ..configuration.resources import Inventory, Slot
from ..configuration.ties import find_data_free_ids, find_quorum_bound_ids
from .entries import History, read_history
from .findings import FenceDemand, Hold, Link, Migration
from .membership import Membership, is_leaving

if TYPE_CHECKING:
    from lxml import etree

NO_LIMIT = (Role.UNKNOWN, None)
_WITHOUT_STOP = (OnFail.DEMOTE, OnFail.BLOCK)
_WITH_OWN_STOP = (OnFail.RESTART, OnFail.RESET_REMOTE)  # The stop is due even if the placement stays the same.
_DUE_WHEN_INACTIVE = (OnFail.RESTART_CONTAINER, OnFail.RESET_REMOTE)


class NodeTally(msgspec.Struct, eq=False):
    settings: NodeSettings  # Its attributes include the transient ones, once those are read.
    index: int
    name: str
    connection: ResourceTally | None = None
    marks: Mapping[str, str] = {}  # The XML attributes of its `node_state`.
    elements: dict[str, etree._Element] = {}  # Its `lrm_resource` elements by ID.
    histories: list[History] = []  # Those that have been parsed and judged.
    fail_counts: Mapping[str, FailCount] = {}  # By the name in the attribute.
    running: list[ResourceTally] = []
    first_copies: dict[Slot, Slot] = {}  # By `Slot.top`, the first primitive that was found active here.
    sound_copies: dict[ResourceTally, Role] = {}  # The copies that were found without an open failure.
    possibly_running_ids: list[str] = []
    turn: int = 0  # Its position in the order of reading, from 1. It is 0 if its histories do not count.
    is_distrusted: bool = False  # `startup-fencing` applies until its state is read.
    is_beyond_fencing: bool = (
        False  # It is a remote node that nothing can fence, in a cluster that relies on watchdogs.
    )
    is_guest_interrupted: bool = False
    is_disconnecting: bool = False  # Its connection is to stop, or has been removed.
    maintenance: bool = False
    discovery_enabled: bool = True
    membership: Membership | None = None  # Only a cluster node with a `node_state` has one.
    link: Link | None = None  # Only a remote or guest node has one.
    demands: tuple[FenceDemand, ...] = ()
    responses: frozenset[OnFail] = frozenset()  # Those that are due for its resources.

    def find_history(self, name: str) -> History | None:
        return read_history(self.elements[name], name) if name in self.elements else None

    @property
    def is_healthy(self) -> bool:
        return self.online and not self.unclean

    @property
    def container(self) -> ResourceTally | None:
        """The resource that hosts a guest node."""
        return None if self.connection is None else self.connection.container

    @property
    def providers(self) -> list[ResourceTally]:
        """The connection and any container of a remote or guest node."""
        return [part for part in (self.connection, self.container) if part]

    @property
    def stand_in(self) -> ResourceTally | None:
        """The resource whose recovery fences a guest node: its container, or the connection if only that is left."""
        connection = self.connection
        is_left = connection is not None and connection.slot.removed and "container" in connection.settings.meta
        return self.container or (connection if is_left else None)

    @property
    def online(self) -> bool:
        return self.link is Link.UP if self.membership is None else self.membership.online

    @property
    def pending(self) -> bool:
        return self.membership is not None and self.membership.pending

    @property
    def is_unread(self) -> bool:
        return self.membership is None and not self.turn

    @property
    def fence_reason(self) -> LocalizedText | None:
        return self.demands[0].reason if self.demands and self.stand_in is None else None

    @property
    def unclean(self) -> bool:
        return self.fence_reason is not None or (self.is_distrusted and self.is_unread)

    @property
    def lacks_status_entry(self) -> bool:
        if self.link is Link.UNSUPPORTED or (
            self.unclean and self.connection is not None and self.connection.is_recovering
        ):
            return False
        return self.is_unread or self.link is Link.BROKEN or any(demand.is_revocable for demand in self.demands)

    @property
    def remote_requires_reset(self) -> bool:
        if not self.settings.is_remote_or_guest or self.link is Link.UNSUPPORTED or self.stand_in is not self.container:
            return False
        return self.link is Link.BROKEN or any(demand.is_enforceable for demand in self.demands)

    @property
    def remote_was_fenced(self) -> bool:
        return self.settings.is_remote_or_guest and bool(parse_integer(self.marks.get("node_fenced", "")))

    @property
    def may_hold(self) -> bool:
        """Whether what is active on the node stays there while it is offline."""
        if self.settings.is_remote_or_guest:
            return self.is_beyond_fencing and not self.online
        return HOLDING_ATTRIBUTE in self.marks or RETURN_AWAITED_ATTRIBUTE in self.marks

    @property
    def is_holding(self) -> bool:
        return self.may_hold and (self.connection is None or bool(self.running))

    @property
    def shutdown(self) -> bool:
        return self.is_disconnecting or (not self.is_unread and is_leaving(self.settings.attributes))

    @property
    def standby_onfail(self) -> bool:
        return OnFail.STANDBY in self.responses

    @property
    def standby(self) -> bool:
        is_asked = not self.is_unread and is_true(self.settings.attributes.get("standby"))
        return is_asked or self.pending or self.standby_onfail


class Failure(NamedTuple):
    """A failure whose response is still due."""

    node: NodeTally
    response: OnFail
    is_active: bool


class Unfinished(NamedTuple):
    """An operation without a result."""

    node: NodeTally
    entry: Entry
    begins_run: bool  # The dependents wait for it as for a start.


class ResourceTally(msgspec.Struct, eq=False):
    slot: Slot
    settings: ResourceSettings  # The state may override `managed`, `maintenance` and `migratable`.
    history_id: str
    running_on: list[NodeTally] = []
    known_on: list[NodeTally] = []
    histories: list[tuple[NodeTally, History]] = []
    container: ResourceTally | None = None
    contained: tuple[ResourceTally, ...] = ()
    remote: NodeTally | None = None  # The node to which it connects.
    role: Role = Role.STOPPED
    limit: tuple[Role, str | None] = NO_LIMIT  # The next role that the status dictates, and why.
    failure_ignored: bool = False
    failures: tuple[Failure, ...] = ()
    lost_on: tuple[NodeTally, ...] = ()  # It is out of order there, although no operation of its own has failed.
    hold: Hold | None = None
    unfinished: tuple[Unfinished, ...] = ()
    migrations: tuple[tuple[NodeTally, NodeTally | None, Migration], ...] = ()  # With the source and the target.
    possible_arrivals: tuple[NodeTally, ...] = ()  # The targets of migrations whose outcome nobody will report.
    lock: tuple[NodeTally, int] | None = None
    surplus_nodes: tuple[NodeTally, ...] = ()

    @property
    def _responses(self) -> Sequence[OnFail]:
        """The responses that concern the resource itself. A loss, or the fencing of its guest node, is a restart."""
        if not (self.failures or self.lost_on or self.contained or self.remote):
            return ()
        own = [response for _, response, is_active in self.failures if is_active or response in _DUE_WHEN_INACTIVE]
        guests = (part.remote for part in (self, *self.contained) if part.remote and part.remote.stand_in is self)
        is_fenced = any(demand.is_enforceable or self.remote for guest in guests for demand in guest.demands)
        return [*own, OnFail.RESTART] if self.lost_on or is_fenced else own

    @property
    def _is_unsupported(self) -> bool:
        return self.remote is not None and self.remote.link is Link.UNSUPPORTED

    @property
    def failed(self) -> bool:
        return bool(self._responses) and not self._is_unsupported

    @property
    def needs_restart(self) -> bool:
        if self.contained and self.must_stop_on:
            return True
        return bool(responses := self._responses) and any(response not in _WITHOUT_STOP for response in responses)

    @property
    def is_recovering(self) -> bool:
        return self.failed and (self.settings.managed or bool(self.must_stop_on))

    @property
    def must_stop_on(self) -> Sequence[NodeTally]:
        """The nodes on which a failure or a possible arrival demands a stop."""
        if not (self.failures or self.contained):
            return self.possible_arrivals
        own = [failure.node for failure in self._due(*_WITH_OWN_STOP) if failure.is_active]
        inner = [
            node
            for part in self.contained
            for node, response, _ in part.failures
            if response is OnFail.RESTART_CONTAINER
        ]
        if inner and self.slot.parent and self.slot.parent.settings.kind is BUNDLE:
            inner = self.running_on[:1]  # A bundle's connection may run on another node than its container.
        return [*own, *inner, *self.possible_arrivals]

    @property
    def must_demote_on(self) -> Sequence[NodeTally]:
        return [failure.node for failure in self._due(OnFail.DEMOTE)] if self.failures else ()

    def _due(self, *responses: OnFail) -> list[Failure]:
        failures = () if self._is_unsupported else self.failures
        return [
            failure
            for failure in failures
            if failure.response in responses and failure.node.link is not Link.UNSUPPORTED
        ]

    @property
    def blocked(self) -> bool:
        return self.hold is not None and not self._is_unsupported

    @property
    def start_pending(self) -> bool:
        is_only_possible = len(self.running_on) == 1 and self.role is Role.STOPPED  # A migration has broken off.
        return is_only_possible or (bool(self.unfinished) and any(op.begins_run for op in self.unfinished))

    @property
    def is_being_probed(self) -> bool:
        return bool(self.unfinished) and any(entry.is_probe and node.online for node, entry, _ in self.unfinished)

    @property
    def pending(self) -> Unfinished | None:
        """The last unfinished operation on the first node that has any, apart from probes."""
        changes = self.unfinished and [op for op in self.unfinished if not op.entry.is_probe]
        return [op for op in changes if op.node is changes[0].node][-1] if changes else None

    @property
    def half_migration(self) -> tuple[NodeTally, NodeTally] | None:
        """The source and the target."""
        for source, target, migration in self.migrations[::-1]:
            if migration.can_go_on and target is not None:
                return source, target
        return None

    @property
    def sources_to_stop(self) -> Sequence[NodeTally]:
        return [source for source, _, migration in self.migrations if migration.owes_stop] if self.migrations else ()

    @property
    def role_limit(self) -> tuple[Role, str | None]:
        """The strictest of `limit`, `target-role`, and what the state of its remote node demands."""
        wanted, limit = self.settings.target_role, self.limit
        if self.remote is not None and (self._is_unsupported or self.remote.shutdown):
            limit = Role.STOPPED, UNSUPPORTED_REASON if self._is_unsupported else "its node is leaving"
        if wanted and (wanted is Role.STOPPED or (wanted is Role.UNPROMOTED and self.slot.top.settings.promotable)):
            return limit if limit[0] and limit[0] < wanted else (wanted, "target-role")
        return limit

    @property
    def lowest_role(self) -> Role:
        """The lowest role in which it is active."""
        return Role.UNPROMOTED if self.slot.top.settings.promotable else Role.STARTED

    @property
    def is_bundled(self) -> bool:
        """Whether it runs inside a bundle's container."""
        return self.slot.number >= 0 and self.slot.top.parent is not None

    @property
    def error_scope(self) -> Slot:
        """What an error of the agent bans: an anonymous clone as a whole, and otherwise the primitive."""
        top = self.slot.top
        return top if top.settings.kind is CLONE and not top.settings.unique else self.slot

    def override(self, **settings: object) -> None:
        self.settings = msgspec.structs.replace(self.settings, **settings)

    def block(self, *, is_serving: bool = False) -> None:
        self.hold = Hold.SERVING if is_serving else Hold.BLOCKED
        self.override(managed=False)


class Record(NamedTuple):
    """An entry, with the resource and the node that it belongs to."""

    rsc: ResourceTally
    node: NodeTally
    entry: Entry


class Tallies:
    """The tallies of all nodes and resources, and the lists of the same names in `Cluster`."""

    def __init__(self, inventory: Inventory) -> None:
        self.inventory, self.cluster, self.reader = inventory, inventory.cluster, inventory.reader
        self.nodes: list[NodeTally] = []
        self.node_by_name: ByNodeName[NodeTally] = ByNodeName()
        self.node_by_id: dict[str, NodeTally] = {}
        self.resources: list[ResourceTally] = []  # By `Slot.index`.
        self.failures: list[Record] = []
        self.in_flight: list[Record] = []
        self.expired_entries: set[Entry] = set()
        self.bans: list[tuple[Slot, NodeTally | None, Fault]] = []
        self.cleanups: dict[tuple[ResourceTally, NodeTally], str] = {}
        self.expired_locks: list[tuple[ResourceTally, NodeTally]] = []
        self.unseen: list[tuple[ResourceTally, NodeTally, History, bool, bool]] = []
        self.begun_migrations: dict[ResourceTally, tuple[NodeTally, NodeTally, str]] = {}
        self.departures: list[tuple[Record, NodeTally]] = []  # Each unconfirmed `migrate_to`, with its target.
        self.data_free_ids = find_data_free_ids(inventory)
        self.quorum_bound_ids = find_quorum_bound_ids(inventory)
        self.follow_inventory()
        for replica in (replica for _, replicas in inventory.bundles.values() for replica in replicas):
            if replica.child is not None:  # What runs in a container uses the capacity of the container's node.
                inner = replica.child.settings
                address = {"external-ip": replica.ip_address} if replica.ip_address else {}
                self.resources[replica.container.index].override(utilization=inner.utilization)
                self.resources[replica.child.index].override(utilization={}, meta={**inner.meta, **address})

    def follow_inventory(self) -> None:
        """Add tallies for what is new in the inventory, and link guests to their containers."""
        inventory, cluster = self.inventory, self.cluster
        self.resources += [
            ResourceTally(slot, slot.settings, slot.id) for slot in inventory.slots[len(self.resources) :]
        ]
        for slot in inventory.container_ids:
            if (inner := self.resources[slot.index]).container is None and (container := inventory.container_of(slot)):
                inner.container = self.resources[container.index]
                inner.container.contained += (inner,)
        for settings in inventory.nodes.nodes[len(self.nodes) :]:
            node = self.node_by_name[settings.name] = NodeTally(settings, settings.index, settings.name)
            self.nodes.append(node)
            self.node_by_id.setdefault(settings.id, node)
            node.connection = self.find(node.name) if settings.is_remote_or_guest else None
            if node.connection is not None:
                node.connection.remote = node
            if node.container is not None and node.index < inventory.configured_node_count:
                node.settings = msgspec.structs.replace(
                    settings, attributes={**settings.attributes, "#kind": "container"}
                )
            elif node.connection is not None or not settings.is_remote_or_guest:
                is_configured = node.index < inventory.configured_node_count
                node.is_distrusted = is_configured and cluster.fencing_enabled and cluster.options.startup_fencing

    def find(self, resource_id: str) -> ResourceTally | None:
        slot = self.inventory.by_id.get(resource_id)
        return None if slot is None else self.resources[slot.index]

    def below(self, slot: Slot) -> list[ResourceTally]:
        """Return the tallies of the slot and its descendants."""
        return [self.resources[part.index] for part in slot.walk()]
