"""What happens to the machine that serves the address, and how long its client goes without an answer."""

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
    load: float  # of the host, when the address was served again

    def __str__(self) -> str:
        both = f", {self.gap.doubled} answered by both machines" if self.gap.doubled else ""
        return f"{self.name}: {self.gap.seconds:.2f} s without an answer, {self.gap.unanswered} requests{both} (load {self.load:.0f})"


class Rounds:
    """Each begins and ends with both machines in the cluster. All raise Trouble."""

    def __init__(self, pair: Pair) -> None:
        self._pair = pair

    def reboot(self, active: str) -> None:
        self._pair.machines.ask(active, "systemctl reboot")  # the connection may end first
        self._taken_over(active)

    def freeze(self, active: str) -> None:
        self._pair.machines.order("freeze", active)
        self._taken_over(active)

    def power(self, active: str) -> None:
        self._pair.machines.order("off", active)
        self._taken_over(active)

    def reload(self, active: str) -> None:
        self._pair.type(active, "systemctl reload quorate")

    def upgrade(self, active: str) -> None:
        """The same code with a higher version, first on the other machine."""
        for machine in sorted(CONTROLLERS, key=active.__eq__):
            self._pair.copy(machine, NEXT)
            self._pair.type(machine, "apt-get install ./quorate_*.deb")

    def _taken_over(self, former: str) -> None:
        other = next(each for each in CONTROLLERS if each != former)
        until(f"{other} has the address", lambda: self._pair.has_address(other))

    def connection(self, host: str) -> None:
        """The cluster node that has the connection to the remote node loses its power."""
        self._pair.machines.order("off", host)
        other = next(each for each in CONTROLLERS if each != host)
        until(f"{other} has the connection", lambda: remote.host(self._pair) == other)

    def remote_power(self, _: str) -> None:
        self._pair.machines.order("off", remote.REMOTE)
        until(
            "a cluster node serves the address",
            lambda: any(self._pair.has_address(each, remote.ADDRESS) for each in CONTROLLERS),
        )

    def all(self) -> Iterator[tuple[str, Callable[[str], None]]]:
        yield "`systemctl reload quorate` on the active node", self.reload
        yield "upgrade of the package on both nodes, one after the other", self.upgrade
        yield "`reboot` of the active node", self.reboot
        yield "power cut of the active node", self.power
        yield "the active node freezes", self.freeze

    def all_remote(self) -> Iterator[tuple[str, Callable[[str], None]]]:
        """With the address that the remote node serves."""
        yield "power cut of the cluster node with the connection to the remote node", self.connection
        yield "power cut of the remote node", self.remote_power

    def measured(self, name: str, event: Callable[[str], None]) -> Round:
        until("both machines are in the cluster, and the address is served", self._pair.is_whole)
        return self._measured(name, ADDRESS, event, self._pair.active())

    def measured_remote(self, name: str, event: Callable[[str], None]) -> Round:
        until("all machines are in the cluster", lambda: self._pair.is_whole() and remote.is_online(self._pair))
        return self._measured(name, remote.ADDRESS, event, remote.host(self._pair))

    def _measured(self, name: str, address: str, event: Callable[[str], None], target: str) -> Round:
        client = Client(self._pair.machines.name, address)
        try:
            until("the address answers", lambda: client.answers() > 1)
            event(target)
            load, before = os.getloadavg()[0], client.answers()
            until("the address answers again", lambda: client.answers() > before)
        finally:
            gap = client.end()
        return Round(name=name, gap=gap, load=load)


def table(rounds: list[Round]) -> str:
    """For docs/benchmarks.md."""
    rows = [f"| {each.name} | {_words(each.gap)} | {each.load:.0f} |" for each in rounds]
    return "\n".join(["| What happened | Time without an answer | Load of the host |", "|---|---:|---:|", *rows])


def _words(gap: Gap) -> str:
    return f"{gap.seconds:.2f} s" if gap.unanswered else "none: every request was answered"


def require_one_owner(rounds: list[Round]) -> None:
    """Raises Trouble when a request was answered by both machines."""
    if doubled := [each.name for each in rounds if each.gap.doubled]:
        raise Trouble(f"both machines had the address: {', '.join(doubled)}")
