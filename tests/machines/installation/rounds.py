"""Disturb the machine that serves the virtual IP, and measure how long the client gets no reply."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from tests.machines.storage.machines import CONTROLLERS, Trouble

from . import remote
from .client import Client, Gap
from .packages import NEXT
from .pair import ADDRESS, Pair, until


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    name: str
    gap: Gap
    load: float  # the host's load average when the address was served again

    def __str__(self) -> str:
        both = f", {self.gap.doubled} answered by both machines" if self.gap.doubled else ""
        return f"{self.name}: {self.gap.seconds:.2f} s without an answer, {self.gap.unanswered} requests{both} (load {self.load:.0f})"


class Rounds:
    """The events and their measurement.

    Each measurement first waits until both machines are in the cluster. All methods raise `Trouble` on failure.
    """

    def __init__(self, pair: Pair) -> None:
        self._pair = pair

    def reboot(self, active: str) -> None:
        self._pair.machines.ask(active, "systemctl reboot")  # the machine may go down before the command returns
        self._wait_for_failover(active)

    def freeze(self, active: str) -> None:
        self._pair.machines.order("freeze", active)
        self._wait_for_failover(active)

    def cut_power(self, active: str) -> None:
        self._pair.machines.order("off", active)
        self._wait_for_failover(active)

    def reload(self, active: str) -> None:
        self._pair.type(active, "systemctl reload quorate")

    def upgrade(self, active: str) -> None:
        """Install the same code with a higher version number, first on the passive node."""
        for machine in sorted(CONTROLLERS, key=active.__eq__):
            self._pair.copy(machine, NEXT)
            self._pair.type(machine, "apt-get install ./quorate_*.deb")

    def _wait_for_failover(self, former: str) -> None:
        other = next(node for node in CONTROLLERS if node != former)
        until(f"{other} has the address", lambda: self._pair.has_address(other))

    def cut_connection_host_power(self, host: str) -> None:
        """Cut the power of the cluster node that holds the connection to the remote node."""
        self._pair.machines.order("off", host)
        other = next(node for node in CONTROLLERS if node != host)
        until(f"{other} has the connection", lambda: remote.host(self._pair) == other)

    def cut_remote_power(self, _: str) -> None:
        self._pair.machines.order("off", remote.REMOTE)
        until(
            "a cluster node serves the address",
            lambda: any(self._pair.has_address(node, remote.ADDRESS) for node in CONTROLLERS),
        )

    def all(self) -> Iterator[tuple[str, Callable[[str], None]]]:
        yield "`systemctl reload quorate` on the active node", self.reload
        yield "upgrade of the package on both nodes, one after the other", self.upgrade
        yield "`reboot` of the active node", self.reboot
        yield "power cut of the active node", self.cut_power
        yield "the active node freezes", self.freeze

    def all_remote(self) -> Iterator[tuple[str, Callable[[str], None]]]:
        """Yield the events that are measured at the remote node's virtual IP."""
        yield "power cut of the cluster node with the connection to the remote node", self.cut_connection_host_power
        yield "power cut of the remote node", self.cut_remote_power

    def measured(self, name: str, event: Callable[[str], None]) -> Round:
        """Run `event` on the active node, and return the outage of the cluster's virtual IP."""
        until("both machines are in the cluster, and the address is served", self._pair.is_whole)
        return self._measure(name, ADDRESS, event, self._pair.active())

    def measured_remote(self, name: str, event: Callable[[str], None]) -> Round:
        """Run `event` on the node that holds the remote connection, and return the outage of the remote node's
        address.
        """
        until("all machines are in the cluster", lambda: self._pair.is_whole() and remote.is_online(self._pair))
        return self._measure(name, remote.ADDRESS, event, remote.host(self._pair))

    def _measure(self, name: str, address: str, event: Callable[[str], None], target: str) -> Round:
        client = Client(self._pair.machines.name, address)
        try:
            until("the address answers", lambda: client.answers() > 1)
            event(target)
            load, before = os.getloadavg()[0], client.answers()
            until("the address answers again", lambda: client.answers() > before)
        finally:
            gap = client.end()
        return Round(name=name, gap=gap, load=load)


def format_table(rounds: list[Round]) -> str:
    """Format the rounds as a Markdown table for docs/reference/figures.md."""
    rows = [f"| {round_.name} | {_format_gap(round_.gap)} | {round_.load:.0f} |" for round_ in rounds]
    return "\n".join(["| What happened | Time without an answer | Load of the host |", "|---|---:|---:|", *rows])


def _format_gap(gap: Gap) -> str:
    return f"{gap.seconds:.2f} s" if gap.unanswered else "none: every request was answered"


def require_one_owner(rounds: list[Round]) -> None:
    """Raise `Trouble` if both machines answered the same request in any round."""
    if doubled := [round_.name for round_ in rounds if round_.gap.doubled]:
        raise Trouble(f"both machines had the address: {', '.join(doubled)}")
