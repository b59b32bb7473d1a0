"""A client that writes as an agent does (docs/decisions/0966-one-disk-stores-an-agents-attribute.md)."""

from __future__ import annotations

from quorate.model.messages import protocol
from quorate.simulation.world import Violation
from tests.campaigns.crossed.cluster import CrossedCluster

from .client import ANSWER_NS_MAX, WritingClient, has_change


class AgentClient(WritingClient):
    """Writes attributes in a pair. One disk is enough for them, but no service may start without them."""

    answer_ns_max = 2 * ANSWER_NS_MAX  # The second disk may stall just when the first is given up.

    def __init__(self, cluster: CrossedCluster, *, is_quiet: bool, must_succeed: bool) -> None:
        super().__init__(cluster, is_quiet=is_quiet, must_succeed=must_succeed)
        self._sole_writes: list[str] = []

    def _build_change(self, serial: int, name: str) -> protocol.CibChange:
        pair = f'<nvpair id="{name}" name="{name}" value="1"/>'
        xml = f'<crm_config><cluster_property_set id="agent">{pair}</cluster_property_set></crm_config>'.encode()
        return protocol.CibChange(
            serial=serial, request=name, client="agent", kind="modify", section="crm_config", xml=xml, allow_create=True
        )

    def _check_stored(self, node: str, name: str) -> None:
        nodes, manager = self._cluster.nodes, self._cluster.nodes[node].manager
        assert manager is not None and manager.replication is not None
        holders = {peer for peer in nodes if has_change(nodes[peer].machine.disk, name)}
        if len(holders) == 1 and nodes.keys() - holders == manager.replication.degraded_members.keys():
            self._must_exist[name] = True
            self._sole_writes.append(name)
        else:
            super()._check_stored(node, name)

    def check_start(self, node: str) -> None:
        """Check that a node which starts a service knows the attributes that only one disk had."""
        manager = self._cluster.nodes[node].manager
        for name in self._sole_writes:
            if manager is not None and manager.situation.rights.quorate and manager.state.cib.find_id(name) is None:
                raise Violation("outdated-start", f"{node} starts a service without the acknowledged {name}")
