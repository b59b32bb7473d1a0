"""Describes the simulated machines in the terms of the plan checker."""

from __future__ import annotations

from copy import deepcopy
from functools import cached_property

from quorate.model.cib.document import Element
from quorate.model.graph import Graph
from quorate.simulation.cluster import SimulatedCluster
from tests.campaigns.plan_checker import Cluster, Instance, Phase, State
from tests.campaigns.plan_checker.plan import Plan

Phases = dict[Instance, Phase]  # The resources have the IDs that their agents get.
_PHASE_DURING = {
    "start": Phase.STARTING,
    "migrate_from": Phase.STARTING,
    "promote": Phase.PROMOTING,
    "demote": Phase.DEMOTING,
    "stop": Phase.STOPPING,
}


def read_phases(cluster: SimulatedCluster) -> Phases:
    """Return what really runs. A migrating guest is also on its target, unless that has lost power since."""
    phases, nodes = {}, cluster.all_nodes
    for name, node in nodes.items():
        for resource, service in node.machine.services.items():
            phases[Instance(resource, name)] = Phase.PROMOTED if service.is_promoted else Phase.STARTED
        for action in node.machine.running_actions.values():
            if action.resource not in node.machine.services:
                continue
            if action.operation in _PHASE_DURING:
                phases[Instance(action.resource, name)] = _PHASE_DURING[action.operation]
            elif (target := nodes.get(action.target)) is not None:
                if target.machine.is_on and target.machine.boot_count == action.target_boot:
                    phases[Instance(action.resource, action.target)] = Phase.STARTING
    return phases


class Decision:
    """A plan of a DC, with its input and with what really ran at that moment."""

    def __init__(self, cluster: SimulatedCluster, dc: str, cib: Element, graph: Graph) -> None:
        self.dc, self.cib, self.graph = dc, deepcopy(cib), graph
        self.made_at, self.wall_time = cluster.world.now, cluster.nodes[dc].wall_time
        self.phases = read_phases(cluster)

    @cached_property
    def plan(self) -> Plan:
        return Plan(Cluster(self.cib, self.wall_time), self.graph)

    def resolve(self, instance: Instance) -> Instance:
        """Return the instance under the ID that it has in this plan's configuration."""
        return Instance(self.plan.cluster.configuration.resource_id(instance.resource), instance.node)

    def build_state(self, phases: Phases) -> State:
        """Return the state of the nodes that this plan knows.

        Fence devices and remote connections are no services on a machine, so they are taken from the plan.
        """
        cluster = self.plan.cluster
        internal_phases = {
            instance: phase
            for instance, phase in self.plan.final_state.phases.items()
            if (resource := cluster.resources.get(instance.resource)) is not None
            if resource.is_fence_device or resource.is_connection
        }
        return State(
            internal_phases
            | {self.resolve(instance): phase for instance, phase in phases.items() if instance.node in cluster.nodes}
        )
