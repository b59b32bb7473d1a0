"""Times the failover delays that postponing arbiters impose, and alerts the operators to them."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from quorate.core import effects as fx
from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import MILLISECOND, SECOND

from . import waits
from .node import LostNode
from .outlook import NEVER, Hold, HoldReason


class FailoverDelays:
    """Remembers when each node was lost, and derives how long its failover is delayed."""

    def __init__(self, arbiters: tuple[Arbiter, ...], wall_clock: Callable[[], int], outputs: fx.Effects) -> None:
        # (node, boot id) -> when its loss was agreed, in BOOTTIME ns.
        self.lost_at: dict[tuple[str, str], int] = {}
        self._postponing = tuple(a for a in arbiters if a.nature is Nature.POSTPONE)
        # The (node, boot id) of the delayed failovers to which operators have been alerted.
        self._alerted_boots: set[tuple[str, str]] = set()
        self._wall_clock = wall_clock
        self._outputs = outputs

    def reconfigure(self, arbiters: tuple[Arbiter, ...]) -> None:
        self._postponing = tuple(arbiter for arbiter in arbiters if arbiter.nature is Nature.POSTPONE)

    def record_losses(self, lost_nodes: Sequence[LostNode], now: int, *, synced: bool) -> None:
        """Record the time of each new loss, and forget the losses that are over."""
        if synced:
            lost_boots = {lost_node.node_and_boot_id for lost_node in lost_nodes}
            self.lost_at = {boot: at for boot, at in self.lost_at.items() if boot in lost_boots}
        for lost_node in lost_nodes:
            self.lost_at.setdefault(lost_node.node_and_boot_id, now)

    def ends_at(self, lost_node: LostNode) -> int:
        """Return when the failover delay for a lost node ends, in BOOTTIME ns. `waits` defines its length."""
        return waits.failover_delay_until(
            self.lost_at.get(lost_node.node_and_boot_id, 0), lost_node.decision, self._postponing
        )

    def holds(self, lost_nodes: Sequence[LostNode], now: int) -> list[Hold]:
        return [
            Hold(node=lost_node.name, reason=HoldReason.FAILOVER_DELAY, ends_at=ends_at)
            for lost_node in lost_nodes
            if now < (ends_at := self.ends_at(lost_node))
        ]

    def upcoming_alarms(self, lost_nodes: Sequence[LostNode], now: int) -> list[int]:
        """Return the future times at which `alert_operators` may have something to report."""
        alarm_times = []
        for lost_node in lost_nodes:
            for arbiter in self._postponing:
                alarm_at = self.lost_at[lost_node.node_and_boot_id] + arbiter.int_option("alarm_ms") * MILLISECOND
                alarm_times += [alarm_at] if alarm_at > now else []
        return alarm_times

    def alert_operators(self, lost_nodes: Sequence[LostNode], now: int, *, synced: bool, is_dc: bool) -> None:
        """On the DC, alert operators once when a delayed failover reaches its alarm time, and again when it is decided."""
        if synced and not is_dc:
            # Another DC alerts now. If this node becomes DC again, its old alerts no longer apply.
            self._alerted_boots.clear()
            return
        is_delayed_by_boot = {lost_node.node_and_boot_id: self.ends_at(lost_node) > now for lost_node in lost_nodes}
        for lost_node in lost_nodes:
            if lost_node.node_and_boot_id in self._alerted_boots and not is_delayed_by_boot[lost_node.node_and_boot_id]:
                decided_by = "a person's word" if lost_node.decision else "time"
                self._outputs.report(
                    "warning", "takeover-decided", target=lost_node.name, boot_id=lost_node.boot_id, by=decided_by
                )
        self._alerted_boots = {boot for boot in sorted(self._alerted_boots) if is_delayed_by_boot.get(boot, not synced)}
        for lost_node in lost_nodes:
            for arbiter in self._postponing:
                alarm_at = self.lost_at[lost_node.node_and_boot_id] + arbiter.int_option("alarm_ms") * MILLISECOND
                if (
                    lost_node.node_and_boot_id in self._alerted_boots
                    or lost_node.decision
                    or now < alarm_at
                    or self.ends_at(lost_node) <= now
                ):
                    continue
                self._alerted_boots.add(lost_node.node_and_boot_id)
                until = self.ends_at(lost_node)
                self._outputs.report(
                    "critical",
                    "takeover-postponed",
                    target=lost_node.name,
                    boot_id=lost_node.boot_id,
                    loss=str(lost_node.loss_number),
                    arbiter=arbiter.name,
                    until="" if until >= NEVER else str(self._wall_clock() + (until - now) // SECOND),
                )
