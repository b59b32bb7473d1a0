"""Simulates the two nodes' cluster managers, as far as the replicated key-value store needs them.

When a node is lost, the survivor's manager has it fenced, and reports that to the store in a `ManagerReport`.

After a cable cut, both nodes may request fencing, and the first one wins. With `waits_for_all`, a node that has booted
does nothing until it has seen its peer.
"""

from __future__ import annotations

import functools
import random

from quorate.model.fencing import outcomes
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import World
from quorate.store.core.events import ManagerReport

from .interfaces import Node, StorePair

POWER_AGENT = "fence_ipmilan"
DETECTION_MARGIN_NS = 500 * MILLISECOND  # A manager reacts at least this long after the token timeout.


class Managers:
    """The managers of both nodes, as far as the store needs them."""

    def __init__(
        self, pair: StorePair, world: World, rng: random.Random, token_ns: int, *, waits_for_all: bool
    ) -> None:
        self._pair, self._world, self._rng = pair, world, rng
        self._detection_ns = token_ns + DETECTION_MARGIN_NS
        self._waits_for_all = waits_for_all
        self.is_fence_device_working = True  # False while the fence device is broken
        self.fence_agents: tuple[str, ...] = (POWER_AGENT,)  # the agents of the only fencing level
        # boot ID of a node -> the newest boot ID of its peer that it has seen
        self._seen_peer_boots: dict[str, str] = {}
        self.reboot_delay_range_ns = (4 * SECOND, 20 * SECOND)
        self.reboots_after_fencing = True

    def on_connectivity_change(self) -> None:
        """React when a node was powered on or off, or the cable was cut or restored."""
        for node in self._pair.nodes:
            node.call_later(
                self._detection_ns + self._rng.randint(0, 500) * MILLISECOND, functools.partial(self._check_peer, node)
            )

    def on_node_left(self, node: Node) -> None:
        """Record that a node has stopped its services and left cleanly. It is not fenced."""
        peer = node.peer
        if peer.is_on and self._pair.group.is_linked:
            self._update_report(peer, ManagerReport(boot=node.boot_id, has_left=True, may_fail_over=True))

    def confirm_peer_off(self, node: Node) -> None:
        """Confirm on this node, as an operator, that its peer is off."""
        if not self._is_barred(node):
            self._update_report(node, ManagerReport(boot=node.manager_report.boot, is_off=True, may_fail_over=True))

    def _is_barred(self, node: Node) -> bool:
        """Return whether an operator has declared this node's disk lost. The node may then not serve alone."""
        return node.store is not None and node.store.disk in self._pair.checker.barred_disks

    def _reaches_peer(self, node: Node) -> bool:
        return self._pair.group.is_linked and node.is_on and node.peer.is_on

    def _check_peer(self, node: Node) -> None:
        peer = node.peer
        if self._reaches_peer(node):
            self._seen_peer_boots[node.boot_id] = peer.boot_id
            self._update_report(node, ManagerReport(boot=peer.boot_id, has_left=peer.has_left, may_fail_over=True))
            return
        report = node.manager_report
        if report.is_off and (not peer.is_on or report.boot != peer.boot_id):
            return  # the peer has already been fenced
        seen_boot = self._seen_peer_boots.get(node.boot_id, "")
        if self._waits_for_all and not seen_boot:
            return
        if report.has_left:
            return
        self._update_report(node, ManagerReport(boot=seen_boot or report.boot))
        if self.is_fence_device_working:
            node.call_later(self._rng.randint(300, 4000) * MILLISECOND, lambda: self._fence(node))
        else:
            node.call_later(SECOND, lambda: self._check_peer(node))

    def _fence(self, fencing_node: Node) -> None:
        target = fencing_node.peer
        if self._reaches_peer(fencing_node) or fencing_node.manager_report.is_off:
            return
        if not self.is_fence_device_working or self._is_barred(fencing_node):
            fencing_node.call_later(SECOND, lambda: self._check_peer(fencing_node))
            return
        cuts_power = POWER_AGENT in self.fence_agents
        self._world.note(
            "device", f"cuts the {'power' if cuts_power else 'storage'} of {target.name} for {fencing_node.name}"
        )
        if cuts_power:
            target.power_off()
        boot = self._seen_peer_boots.get(fencing_node.boot_id, "")
        is_off = outcomes.combine_outcomes(map(outcomes.agent_outcome, self.fence_agents)) is outcomes.FenceOutcome.OFF
        self._update_report(fencing_node, ManagerReport(boot=boot, is_off=is_off, may_fail_over=True))
        if cuts_power and self.reboots_after_fencing:
            self._world.after(self._rng.randint(*self.reboot_delay_range_ns), target.switch_on)

    def _update_report(self, node: Node, report: ManagerReport) -> None:
        if report != node.manager_report:
            node.manager_report = report
            node.send_manager_report()
