"""Finds the live migrations that have begun and can still finish, and counts their guests as arrived.

A migration lasts from the request of `migrate_to` until the stop on the source has finished, and cannot be turned
around. `actions/begun_migrations` schedules its remaining steps. Pacemaker restarts the guest if a new plan prefers
another node (decision 0952).
"""

from __future__ import annotations

from ..working_set import BegunMigration, Node, QuorumPolicy, Resource, WorkingSet
from .activity import record_running_on, remove_from_node
from .in_flight import pending_operations
from .nodes import is_quorate_cib


def find_begun_migrations(ws: WorkingSet) -> dict[str, BegunMigration]:
    """Return the migrations of healthy guests between healthy nodes, by resource ID.

    The connection to a remote node is no guest: it moves at once, and the node's actions are routed by its state.
    """
    if not _may_finish_migrations(ws):
        return {}
    migrations = {rsc.id: migration for rsc in ws.all_resources if (migration := _read_departed(rsc))}
    for pending in pending_operations(ws):
        target = pending.migration_target(ws)
        if target is not None and pending.rsc.running_on == [pending.node]:
            migrations[pending.rsc.id] = BegunMigration(pending.rsc, pending.node, target, "migrate_to")
    for pending in pending_operations(ws):
        migration = migrations.get(pending.rsc.id)
        if migration is not None and pending.op.task != "monitor":
            if (pending.op.task, pending.node) != migration.remaining_steps[0]:
                del migrations[pending.rsc.id]  # An earlier plan has given the migration up.
    return {name: migration for name, migration in migrations.items() if _can_finish(migration)}


def hold_guests_of_joining_targets(ws: WorkingSet) -> None:
    """Leave a guest alone while the target of its migration rejoins, because nothing can be asked or done there."""
    joining_names = {node.name for node in ws.nodes if node.pending and node.online and not node.unclean}
    for rsc in ws.all_resources if joining_names and _may_finish_migrations(ws) else ():
        for source, target_name in _list_departures(rsc):
            if target_name in joining_names and _is_healthy(source) and _is_healthy_guest(rsc):
                rsc.mark_blocked()
                rsc.serves_while_blocked = True
                rsc.partial_migration_source = rsc.partial_migration_target = None


def list_held_arrivals(ws: WorkingSet) -> list[tuple[Resource, str]]:
    """Return the guests that migrate away from a joining node, each with the name of its target."""
    sources = [ws.nodes[index] for index in sorted(ws.stage_cache.get("joining", ()))]
    return [
        (rsc, target_name)
        for node in sources
        for rsc in node.running_resources
        for source, target_name in _list_departures(rsc)
        if source is node
    ]


def _list_departures(rsc: Resource) -> list[tuple[Node, str]]:
    """Return the nodes whose last operation sends the resource away, each with the name of the target."""
    # The operations of each node are sorted by time.
    last_operations = {op.node: op for op in rsc.operations if op.task != "monitor" and not op.interval_ms}
    return [
        (source, op.xml.get("migrate_target", ""))
        for source, op in last_operations.items()
        if op.task == "migrate_to" and source in rsc.running_on
    ]


def count_as_arrived(ws: WorkingSet) -> None:
    """Let the guests of `ws.begun_migrations` run on their targets only, so that they hold what they need there."""
    for migration in ws.begun_migrations.values():
        rsc = migration.rsc
        rsc.partial_migration_source = rsc.partial_migration_target = None
        if migration.source in rsc.dangling_migration_nodes:
            rsc.dangling_migration_nodes.remove(migration.source)
        if migration.source in rsc.running_on:
            remove_from_node(rsc, migration.source)
        record_running_on(ws, rsc, migration.target)


def _read_departed(rsc: Resource) -> BegunMigration | None:
    """Return the resource's migration if `migrate_to` has succeeded, and a later step is still due."""
    source, target = rsc.partial_migration_source, rsc.partial_migration_target
    if source is not None and target is not None and set(rsc.running_on) == {source, target}:
        return BegunMigration(rsc, source, target, "migrate_from")
    sources = rsc.dangling_migration_nodes
    if len(sources) == len(rsc.running_on) == 1 and sources != rsc.running_on:
        return BegunMigration(rsc, sources[0], rsc.running_on[0], "stop")
    return None


def _may_finish_migrations(ws: WorkingSet) -> bool:
    return is_quorate_cib(ws) and (ws.has_quorum or ws.quorum_policy is QuorumPolicy.IGNORE)


def _can_finish(migration: BegunMigration) -> bool:
    return _is_healthy_guest(migration.rsc) and _is_healthy(migration.source) and _is_healthy(migration.target)


def _is_healthy_guest(rsc: Resource) -> bool:
    return rsc.managed and not (rsc.failed or rsc.removed or rsc.is_remote_connection)


def _is_healthy(node: Node) -> bool:
    if not node.online or node.unclean or node.pending or node.maintenance:
        return False
    connection = node.remote_resource
    if connection is None:
        return True
    hosts = connection.running_on
    return not connection.failed and len(hosts) == 1 and hosts[0].online and not hosts[0].unclean
