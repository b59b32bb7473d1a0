# Derived from Pacemaker (pcmk_sched_remote.c, pcmk_sched_primitive.c): _build_agent_call, _describe_host, _describe_resource.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The parameters and meta attributes of actions. See "The graph" in docs/dev/scheduler/output.md."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache

from quorate.model.cib import bundles
from quorate.model.cib.digests import META_PREFIX
from quorate.model.cib.overlap import HARMLESS_META
from quorate.model.cib.start_requirements import RELAXED_REQUIREMENTS, START_REQUIRES_META
from quorate.model.cib.status_marks import SHUTDOWN_LOCK_META

from ..cluster import PRIMITIVE, Cluster, Resource
from ..cluster.digests import needs_container_host_address
from ..cluster.queries import current_node, operation_settings, parameters
from ..order.plan import Plan
from ..placement import Placement
from ..steps.connections import DOWNWARD_TASKS, container_of
from ..steps.definitions import container_host
from ..steps.terms import Step

_ACTIVATING_TASKS = ("start", "promote", "migrate_from")
_TASKS_WITH_HOST = ("start", "promote", "monitor", "demote", "stop")  # Their notifications name the host too.
# The meta attributes that an agent sees, by the name of the variable. Old agents read the `master` ones.
_OWN_VARIABLES = {name: name for name in ("remote-node", "kill-leftovers", bundles.NODE)}
_CLONE_VARIABLES = {name: name for name in ("clone-max", "clone-node-max", "globally-unique", "notify")}
_PROMOTABLE_VARIABLES = _CLONE_VARIABLES | {
    f"{role}-{limit}": f"promoted-{limit}" for limit in ("max", "node-max") for role in ("promoted", "master")
}


class AttributeWriter:
    """Builds the attributes of one plan's actions: the agent's parameters, and variables that describe the action.

    The variables come from the operation, the resource, the node and the step. A later one of these overrides an
    earlier one. Those that several actions share are built only once.
    """

    def __init__(self, cluster: Cluster, placement: Placement, plan: Plan) -> None:
        self._cluster, self._placement, self._marks = cluster, placement, plan.marks
        self._variable_name = cache(lambda name: META_PREFIX + name.replace("-", "_"))
        self._resource_parts = cache(lambda rsc: self._as_variables(_describe_resource(rsc)))
        self.node_parts = {
            node: self._as_variables({"on_node": node.name, "on_node_uuid": node.id}) for node in cluster.nodes
        }

    def attributes_of(self, step: Step) -> dict[str, str]:
        rsc, node = step.resource, step.node
        attributes: dict[str, str] = {}
        if rsc is not None:
            if rsc.kind is PRIMITIVE:
                attributes = self._build_agent_call(step, rsc)
            attributes |= self._resource_parts(rsc)
        if node is not None and (not step.is_pseudo or step.task == "stonith"):
            attributes |= self.node_parts[node]
            if rsc is not None and node.is_guest:
                attributes |= self._as_variables(self._describe_host(step, rsc, container_of(node)))
            elif rsc is not None and rsc.lock_node is node and step.task == "stop":
                attributes[META_PREFIX + SHUTDOWN_LOCK_META] = str(rsc.lock_time or self._cluster.now)
        if step.meta:
            attributes |= self._as_variables(step.meta)
        if step in self._marks:
            attributes |= self._as_variables(self._marks[step])
        return attributes

    def _build_agent_call(self, step: Step, rsc: Resource) -> dict[str, str]:
        """Return a primitive's parameters, the variables of its operation, and those that exempt it from fencing."""
        task = step.meta["operation"] if step.task == "cancel" else step.task
        operation = operation_settings(rsc, step.node, task, step.interval_ms)
        attributes = {**parameters(rsc, step.node), **operation.parameters, **self._as_variables(operation.meta)}
        if rsc.replica is not None and rsc.replica.child is rsc and rsc.replica.ip_address:
            attributes["pcmk_external_ip"] = rsc.replica.ip_address
        if needs_container_host_address(rsc) and (host := container_host(self._placement, rsc)) is not None:
            attributes["addr"] = host.name
        if step.task == "lrm_delete":  # Pacemaker's graph has this, although no agent is called.
            attributes[META_PREFIX + "on_fail"] = "ignore"
        if rsc.skips_fencing and not step.is_pseudo:
            attributes[META_PREFIX + HARMLESS_META] = "true"
        if step.task in _ACTIVATING_TASKS and (requirement := _relaxed_requirement(self._cluster, rsc)):
            attributes[META_PREFIX + START_REQUIRES_META] = requirement
        return attributes

    def _describe_host(self, step: Step, rsc: Resource, container: Resource | None) -> dict[str, str]:
        """Return where the guest node runs at the time of the step. Source: "Bundle Node Attributes" in the manual."""
        task = step.meta.get("notify_operation", step.task)
        if container is None or task not in _TASKS_WITH_HOST:
            return {}
        host = current_node(container) if task in DOWNWARD_TASKS else self._placement.node_of(container)
        if host is None:
            return {}
        target = rsc.meta.get("container-attribute-target")
        return {"physical-host": host.name} | ({} if target is None else {"container-attribute-target": target})

    def _as_variables(self, meta: Mapping[str, str]) -> dict[str, str]:
        return dict(zip(map(self._variable_name, meta), meta.values(), strict=True))


def _describe_resource(rsc: Resource) -> dict[str, str]:
    """Return the meta attributes that all actions of the resource have."""
    meta = _export(rsc, _OWN_VARIABLES)
    if (clone := rsc if rsc.clone is not None else rsc.enclosing_clone) is not None:
        meta |= _export(clone, _PROMOTABLE_VARIABLES if clone.promotable else _CLONE_VARIABLES)
    if rsc.instance_number >= 0:
        meta["clone"] = str(rsc.instance_number)
    if rsc.container is not None:
        meta["container"] = rsc.container.id
    return meta


def _export(rsc: Resource, variables: Mapping[str, str]) -> dict[str, str]:
    return {variable: rsc.meta[option] for variable, option in variables.items() if option in rsc.meta}


def _relaxed_requirement(cluster: Cluster, rsc: Resource) -> str | None:
    """Return what the resource requires, if that is less than fencing, and not just by default."""
    requirement = rsc.requires.name.lower()
    is_explicit = rsc.is_harmless or rsc.meta.get("requires", "").lower() == requirement
    is_relaxed = is_explicit and requirement in RELAXED_REQUIREMENTS and not rsc.is_requires_suspended
    return requirement if is_relaxed and cluster.policy.start_requires and not rsc.is_remote_connection else None
