"""Compares the definition of a resource with the digests in its history."""

from __future__ import annotations

from quorate.model.cib.digests import operation_digest, restart_digest

from .cluster import Cluster
from .state import Instance


def has_changed_definition(cluster: Cluster, instance: Instance) -> bool:
    """Return whether the agent, or a parameter that cannot be reloaded, differs from what the instance was started with."""
    resource, history = cluster.resources[instance.resource], cluster.histories[instance]
    definition = resource.definition
    if resource.is_implicit or (history.role is None and history.pending is None):
        return False
    agent = {"class": definition.agent_class, "provider": definition.provider, "type": definition.agent_type}
    if any(value is not None and history.xml.get(name, value) != value for name, value in agent.items()):
        return True
    parameters = definition.parameters_for(cluster.nodes[instance.node].attributes)
    for record in reversed(history.records):
        if record.interval_ms:
            continue
        op = definition.find_operation(record.operation)
        values = parameters if op is None else parameters | definition.operation_parameters(op, record.operation)
        if record.xml.get("op-digest") not in (None, operation_digest(values)):
            names = record.xml.get("op-force-restart", "").split()
            if values != parameters or record.xml.get("op-restart-digest") != restart_digest(values, names):
                return True
        if record.operation in ("start", "migrate_from"):
            break
    return False


def has_outdated_failure(cluster: Cluster, instance: Instance) -> bool:
    """Return whether an operation failed with other parameters than today's, which earns it another attempt."""
    history = cluster.histories.get(instance)
    if history is None or not history.failures:
        return False
    definition = cluster.resources[instance.resource].definition
    parameters = definition.parameters_for(cluster.nodes[instance.node].attributes)
    for record in (failure.record for failure in history.failures):
        timeout = {"CRM_meta_timeout": str(definition.timeout_ms(record.operation, record.interval_ms))}
        op = definition.find_operation(record.operation, record.interval_ms)
        values = parameters if op is None else parameters | definition.operation_parameters(op, record.operation)
        digest = operation_digest(values | timeout, interval_ms=record.interval_ms)
        if record.xml.get("op-digest", digest) != digest:
            return True
    return False
