"""The running totals of this stage for each node and primitive. `assembly` turns them into frozen values.

A field without a comment means what the field of the same name means in `Node` or `Resource`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from quorate.model.node_names import ByNodeName
from quorate.model.sentences import LocalizedText

from ..cluster import CLONE, Entry, FailCount, Fault, NodeSettings, ResourceSettings, Role
from ..configuration.resources import Inventory, Slot
from ..configuration.ties import find_data_free_ids
from .entries import History, read_history

if TYPE_CHECKING:
    from lxml import etree

NO_LIMIT = (Role.UNKNOWN, None)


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
    sought_ids: list[str] = []
    turn: int = 0  # Its position in the order of reading, from 1. It is 0 if its histories do not count.
    online: bool = False
    unclean: bool = False
    fence_reason: LocalizedText | None = None
    lacks_status_entry: bool = True
    pending: bool = False
    is_holding: bool = False
    is_guest_interrupted: bool = False
    shutdown: bool = False
    standby: bool = False
    standby_onfail: bool = False
    maintenance: bool = False
    discovery_enabled: bool = True
    remote_was_fenced: bool = False
    remote_requires_reset: bool = False
    priority: int = 0

    def find_history(self, name: str) -> History | None:
        return read_history(self.elements[name], name) if name in self.elements else None

    @property
    def is_healthy(self) -> bool:
        return self.online and not self.unclean

    @property
    def container(self) -> ResourceTally | None:
        """The resource that hosts a guest node."""
        return None if self.connection is None else self.connection.container


class ResourceTally(msgspec.Struct, eq=False):
    slot: Slot
    settings: ResourceSettings  # The state may override `managed`, `maintenance`, `migratable` and the failure timeout.
    history_id: str
    running_on: list[NodeTally] = []
    known_on: list[NodeTally] = []
    histories: list[tuple[NodeTally, History]] = []
    container: ResourceTally | None = None
    role: Role = Role.STOPPED
    limit: tuple[Role, str | None] = NO_LIMIT  # The next role that the status dictates, and why.
    failed: bool = False
    stop_on_failure: bool = False
    failure_ignored: bool = False
    blocked: bool = False
    serves_while_blocked: bool = False
    start_pending: bool = False
    is_being_probed: bool = False
    pending: tuple[NodeTally, Entry] | None = None
    lock: tuple[NodeTally, int] | None = None
    half_migration: tuple[NodeTally, NodeTally] | None = None  # The source and the target.
    must_stop_on: tuple[NodeTally, ...] = ()
    must_demote_on: tuple[NodeTally, ...] = ()
    dangling_migration_nodes: tuple[NodeTally, ...] = ()
    surplus_nodes: tuple[NodeTally, ...] = ()

    @property
    def role_limit(self) -> tuple[Role, str | None]:
        """The stricter of `limit` and `target-role`."""
        wanted, limit = self.settings.target_role, self.limit[0]
        if wanted and (wanted is Role.STOPPED or (wanted is Role.UNPROMOTED and self.slot.top.settings.promotable)):
            return self.limit if limit and limit < wanted else (wanted, "target-role")
        return self.limit

    @property
    def error_scope(self) -> Slot:
        """What an error of the agent bans: an anonymous clone as a whole, and otherwise the primitive."""
        top = self.slot.top
        return top if top.settings.kind is CLONE and not top.settings.unique else self.slot

    def override(self, **settings: object) -> None:
        self.settings = msgspec.structs.replace(self.settings, **settings)

    def fail(self) -> None:
        self.failed = self.stop_on_failure = True

    def block(self, *, is_serving: bool = False) -> None:
        self.serves_while_blocked = is_serving
        self.blocked = True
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
        self.old_entries: set[Entry] = set()  # They are past the failure timeout, even if they still count.
        self.bans: list[tuple[Slot, NodeTally | None, Fault]] = []
        self.cleanups: dict[tuple[ResourceTally, NodeTally], str] = {}
        self.expired_locks: list[tuple[ResourceTally, NodeTally]] = []
        self.unseen: list[tuple[ResourceTally, NodeTally, History, bool, bool]] = []
        self.begun_migrations: dict[ResourceTally, tuple[NodeTally, NodeTally, str]] = {}
        self.departures: list[tuple[Record, NodeTally]] = []  # Each unconfirmed `migrate_to`, with its target.
        self.failed_containers: list[tuple[ResourceTally, NodeTally]] = []  # Each with the node of the failure in it.
        self.sound_copies: dict[tuple[ResourceTally, NodeTally], Role] = {}  # They give their nodes priority.
        self.busy_instances: set[Slot] = set()  # The anonymous instances that are active.
        self.instance_on: dict[tuple[Slot, NodeTally], Slot] = {}  # The same, by clone and node.
        self.data_free_ids = find_data_free_ids(inventory)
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
            if container := inventory.container_of(slot):
                self.resources[slot.index].container = self.resources[container.index]
        for settings in inventory.nodes.nodes[len(self.nodes) :]:
            node = self.node_by_name[settings.name] = NodeTally(settings, settings.index, settings.name)
            self.nodes.append(node)
            self.node_by_id.setdefault(settings.id, node)
            node.connection = self.find(node.name) if settings.is_remote_or_guest else None
            if node.container is not None and node.index < inventory.configured_node_count:
                node.settings = msgspec.structs.replace(
                    settings, attributes={**settings.attributes, "#kind": "container"}
                )
            elif node.connection is not None or not settings.is_remote_or_guest:
                node.unclean = cluster.fencing_enabled and cluster.options.startup_fencing

    def find(self, resource_id: str) -> ResourceTally | None:
        slot = self.inventory.by_id.get(resource_id)
        return None if slot is None else self.resources[slot.index]

    def below(self, slot: Slot) -> list[ResourceTally]:
        """Return the tallies of the slot and its descendants."""
        return [self.resources[part.index] for part in slot.walk()]
