"""Turns the tallies into the frozen `Cluster`.

Nodes and resources refer to each other, so the references that close a cycle are set after the construction.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import chain

from msgspec.structs import astuple, force_setattr, replace

from quorate.model.cib.document import attributes_of
from quorate.model.cib.holdings import RETURN_AWAITED_ATTRIBUTE
from quorate.model.cib.status_marks import DISMISSED, LOGGED_SINCE_BOOT_ATTRIBUTE, POSSIBLY_RUNNING_ATTRIBUTE
from quorate.model.cib.update_marks import drained_node
from quorate.model.node_names import ByNodeName
from quorate.model.values import is_true, parse_digits, parse_integer

from ..cluster import (
    CLONE,
    Assumptions,
    Ban,
    BegunMigration,
    BundleReplica,
    Cleanup,
    Cluster,
    Entry,
    Node,
    Operation,
    PendingOperation,
    Resource,
    Ticket,
    UnseenResource,
)
from ..cluster.values import HalfMigration
from ..configuration.allowed import AllowedNodes
from ..configuration.options import sum_health
from ..configuration.resources import ReplicaSlots, Slot
from .conclusions import sum_priorities
from .entries import History
from .fail_counts import count_failures, count_name
from .findings import Hold
from .membership import LOST_REASON
from .tallies import NodeTally, ResourceTally, Tallies

_PENDING_TEXTS = {
    "start": "Starting",
    "stop": "Stopping",
    "promote": "Promoting",
    "demote": "Demoting",
    "migrate_to": "Migrating",
    "migrate_from": "Migrating",
    "monitor": "Monitoring",
}


class Assembly:
    def __init__(self, tallies: Tallies, assumptions: Assumptions) -> None:
        self._tallies, self._assumptions = tallies, assumptions
        self._pending_texts = {} if assumptions.hides_pending_tasks else _PENDING_TEXTS
        self._allowed = AllowedNodes(tallies.inventory)
        self._drained_name = drained_node(tallies.cluster.cib)
        self._failed_entries = {record.entry for record in tallies.failures}
        self._operations: dict[History, list[Operation]] = {}
        self._priorities = sum_priorities(tallies)
        self._nodes = [self._build_node(node) for node in tallies.nodes]
        self._nodes_by_count_name: defaultdict[str, list[NodeTally]] = defaultdict(list)
        for node in tallies.nodes:
            for name in node.fail_counts:
                self._nodes_by_count_name[name].append(node)
        self._failures: list[Operation] = []
        self._failures_by_resource: defaultdict[ResourceTally, list[Operation]] = defaultdict(list)
        for rsc, node, entry in tallies.failures:
            self._failures.append(self._operation(node, entry))
            self._failures_by_resource[rsc].append(self._failures[-1])
        self._resources: list[Resource] = []
        for rsc in tallies.resources:
            self._resources.append(self._build_resource(rsc))
        self._close_cycles()

    def build(self) -> Cluster:
        tallies, inventory, nodes, resources = self._tallies, self._tallies.inventory, self._nodes, self._resources
        node_by_name = ByNodeName((node.name, node) for node in nodes)
        tops = [rsc for rsc in resources if rsc.parent is None]
        return Cluster(
            *astuple(tallies.cluster),
            assumptions=self._assumptions,
            nodes=nodes,
            ordered_nodes=sorted(nodes, key=_natural_key),
            node_by_name=node_by_name,
            node_by_id={node.id: node for node in reversed(nodes)},
            dc=next((node for node in nodes if node.is_dc), None),
            have_remote_nodes=any(node.remote_resource for node in nodes),
            resources=sorted(tops, key=lambda rsc: (rsc.removed, -rsc.priority)),
            all_resources=resources,
            resource_by_id={name: resources[slot.index] for name, slot in inventory.by_id.items()},
            tickets={ticket.id: ticket for ticket in self._read_tickets()},
            templates=inventory.templates,
            tags=inventory.tags,
            failures=self._failures,
            bans=[
                Ban(resources[slot.index], nodes[node.index] if node else None, why)
                for slot, node, why in dict.fromkeys(tallies.bans)
            ],
            cleanups=[Cleanup(*self._pair(*key), why) for key, why in tallies.cleanups.items()],
            expired_locks=[self._pair(*key) for key in tallies.expired_locks],
            pending_operations=[
                PendingOperation(
                    *self._pair(rsc, node),
                    self._operation(node, entry),
                    node_by_name.get(entry.xml.get("migrate_target", "")) if entry.task == "migrate_to" else None,
                )
                for rsc, node, entry in tallies.in_flight
            ],
            begun_migrations={
                rsc.slot.id: BegunMigration(*self._pair(rsc, source), nodes[target.index], task)
                for rsc, (source, target, task) in tallies.begun_migrations.items()
            },
            unseen=[
                UnseenResource(*self._pair(rsc, node), self._operations[history], is_served, was_managed)
                for rsc, node, history, is_served, was_managed in tallies.unseen
            ],
            data_free_ids=tallies.data_free_ids,
            quorum_bound_ids=tallies.quorum_bound_ids,
            messages=tuple(tallies.reader.messages),
            recheck_at=tallies.reader.recheck_at,
        )

    def _pair(self, rsc: ResourceTally, node: NodeTally) -> tuple[Resource, Node]:
        return self._resources[rsc.slot.index], self._nodes[node.index]

    def _operation(self, node: NodeTally, entry: Entry) -> Operation:
        named = self._nodes[node.index].histories[entry.history_id]
        others = (op for history in node.histories for op in self._operations[history])  # A name may occur twice.
        return next(op for op in chain(named, others) if op.xml is entry.xml)

    def _list_nodes(self, nodes: Iterable[NodeTally]) -> list[Node]:
        return [self._nodes[node.index] for node in dict.fromkeys(nodes)] if nodes else []

    def _build_node(self, tally: NodeTally) -> Node:
        cluster, settings, marks, container = self._tallies.cluster, tally.settings, tally.marks, tally.container
        histories: dict[str, list[Operation]] = {}
        node = Node(
            *astuple(settings),
            is_remote=settings.is_remote_or_guest and container is None,
            is_guest=container is not None,
            is_bundle_node=container is not None and container.slot.parent in self._tallies.inventory.bundles,
            online=tally.online,
            unclean=tally.unclean,
            fence_reason=tally.fence_reason,
            is_fencing_delayed=tally.fence_reason is LOST_REASON,
            lacks_status_entry=tally.lacks_status_entry,
            pending=tally.pending,
            is_holding=tally.is_holding,
            is_awaited=RETURN_AWAITED_ATTRIBUTE in marks,
            is_rejoining=tally.pending and cluster.policy.joining_node,
            is_guest_interrupted=tally.is_guest_interrupted,
            is_followed_since_boot=LOGGED_SINCE_BOOT_ATTRIBUTE in marks,
            shutdown=tally.shutdown,
            expected_up=marks.get("expected") == "member" and not tally.shutdown and not settings.is_remote_or_guest,
            standby=tally.standby or tally.name == self._drained_name,
            standby_onfail=tally.standby_onfail,
            is_drained_for_update=tally.name == self._drained_name,
            maintenance=tally.maintenance,
            discovery_enabled=tally.discovery_enabled,
            remote_was_fenced=tally.remote_was_fenced,
            remote_requires_reset=tally.remote_requires_reset,
            remote_maintenance=is_true(marks.get("node_in_maintenance")),
            feature_set=settings.attributes.get("#feature-set"),
            health=sum_health(cluster.options, settings.attributes),
            priority=self._priorities[tally],
            histories=histories,
            possibly_running_ids=frozenset(tally.possibly_running_ids),
            dismissed_ids=[
                name
                for name in tally.possibly_running_ids
                if tally.elements[name].get(POSSIBLY_RUNNING_ATTRIBUTE) == DISMISSED
            ],
        )
        failed, expired = self._failed_entries, self._tallies.expired_entries
        judged = {history.name for history in tally.histories}
        skipped = () if tally.is_healthy and tally.turn else (name for name in tally.elements if name not in judged)
        for history in (*tally.histories, *filter(None, map(tally.find_history, skipped))):
            histories[history.name] = self._operations[history] = [
                Operation(*astuple(entry), node=node, failed=entry in failed, expired=entry in expired)
                for entry in history.entries
            ]
        return node

    def _build_resource(self, tally: ResourceTally) -> Resource:
        slot, nodes, list_nodes = tally.slot, self._nodes, self._list_nodes
        running_on, known_on = tally.running_on, tally.known_on
        if slot.children:
            parts = self._tallies.below(slot)
            running_on = sorted((node for part in parts for node in part.running_on), key=lambda node: node.turn)
            # Each instance of a unique clone, and each member of a plain group, needs a probe of its own.
            known_on = [] if slot.settings.unique else [node for part in parts for node in part.known_on]
        (role_limit, role_limit_reason), pending, migration = tally.role_limit, tally.pending, tally.half_migration
        failing_nodes = self._nodes_by_count_name.get(count_name(tally), ())
        return Resource(
            *astuple(tally.settings),
            index=slot.index,
            id=slot.id,
            history_id=tally.history_id,
            instance_number=slot.number,
            removed=slot.removed,
            parent=self._resource(slot.parent),
            base_scores=self._allowed.scores(slot),
            discovery=self._allowed.discovery.get(slot, {}),
            running_on=list_nodes(running_on),
            known_on={node.index: nodes[node.index] for node in known_on},
            operations=[op for _, history in tally.histories for op in self._operations[history]],
            failures=self._failures_by_resource.get(tally, ()),
            role=tally.role,
            role_limit=role_limit,
            role_limit_reason=role_limit_reason,
            failed=tally.failed,
            needs_restart=tally.needs_restart,
            failure_ignored=tally.failure_ignored,
            blocked=tally.blocked,
            serves_while_blocked=tally.hold is Hold.SERVING,
            start_pending=tally.start_pending,
            is_being_probed=tally.is_being_probed,
            pending_action=pending.entry.task if pending else None,
            pending_task=self._pending_texts.get(pending.entry.task) if pending else None,
            pending_node=nodes[pending.node.index] if pending else None,
            lock_node=nodes[tally.lock[0].index] if tally.lock else None,
            lock_time=tally.lock[1] if tally.lock else 0,
            fail_counts={node.index: count_failures(self._tallies, tally, node) for node in failing_nodes},
            must_stop_on=list_nodes((*tally.sources_to_stop, *tally.must_stop_on)),
            must_demote_on=list_nodes(tally.must_demote_on),
            half_migration=HalfMigration(*(nodes[end.index] for end in migration)) if migration else None,
            surplus_nodes=list_nodes(tally.surplus_nodes),
        )

    def _resource(self, slot: Slot | None) -> Resource | None:
        return None if slot is None else self._resources[slot.index]

    def _close_cycles(self) -> None:
        tallies, resources = self._tallies, self._resources
        for node, node_tally in zip(self._nodes, tallies.nodes, strict=True):
            force_setattr(node, "running_resources", [resources[rsc.slot.index] for rsc in node_tally.running])
            if node_tally.connection is not None:
                force_setattr(node, "remote_resource", self._resource(node_tally.connection.slot))
        for rsc, tally in zip(resources, tallies.resources, strict=True):
            if tally.slot.children:
                force_setattr(rsc, "children", [resources[child.index] for child in tally.slot.children])
            if tally.container is not None:
                container = resources[tally.container.slot.index]
                force_setattr(rsc, "container", container)
                force_setattr(container, "contained_resources", [*container.contained_resources, rsc])
        for slot, (info, replicas) in tallies.inventory.bundles.items():
            bundle = resources[slot.index]
            clone = next((child for child in bundle.children if child.kind is CLONE), None)
            force_setattr(
                bundle, "bundle", replace(info, child=clone, replicas=list(map(self._build_replica, replicas)))
            )

    def _build_replica(self, slots: ReplicaSlots) -> BundleReplica:
        container, node = self._resources[slots.container.index], self._nodes[slots.node.index] if slots.node else None
        ip, remote, child = map(self._resource, (slots.ip, slots.remote, slots.child))
        replica = BundleReplica(slots.offset, container, ip, remote, child, node, slots.ip_address)
        for part in filter(None, (container, ip, remote, child)):
            force_setattr(part, "replica", replica)
        return replica

    def _read_tickets(self) -> Iterator[Ticket]:
        for element in self._tallies.cluster.cib.iterfind("status/tickets/ticket_state"):
            state = dict(attributes_of(element))
            if name := state.pop("id", None):
                last_granted = parse_integer(state.get("last-granted", ""))
                yield Ticket(name, is_true(state.get("granted")), is_true(state.get("standby")), last_granted, state)


def _natural_key(node: Node) -> list[tuple[int, int, str]]:
    """Return a key in which the digits in a node's name compare as numbers."""
    parts = re.findall(r"\d+|\D+", node.name.lower())
    return [(0, parse_digits(part), "") if part.isdecimal() else (1, 0, part) for part in parts]
