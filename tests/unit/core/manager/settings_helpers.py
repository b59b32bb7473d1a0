"""A simulated cluster for settings changes, shared by test_settings.py and other test files."""

from __future__ import annotations

from collections.abc import Callable

from quorate.campaigns.daily.checkers import ExclusiveResourceChecker, FencingChecker
from quorate.campaigns.life.cluster import AdministeredCluster
from quorate.model.arbiters import Arbiter
from quorate.model.ids import SECOND
from quorate.model.messages.settings import SettingsReply
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation import idle
from quorate.simulation.world import World


class Life(AdministeredCluster):
    """A simulated cluster that starts healthy, with the safety checkers attached and a timeout on every wait."""

    def __init__(self, *names: str, arbiters: tuple[Arbiter, ...] = ()) -> None:
        super().__init__(World(1), names, arbiters)
        self.observers += [ExclusiveResourceChecker(self), FencingChecker(self)]
        self.until(
            lambda: self.epoch("n1") == 1 and not idle.busy_reason(self) and not idle.describe_wrong_service(self)
        )

    def until(self, is_so: Callable[[], bool]) -> None:
        assert self.wait(is_so, 90 * SECOND), "\n".join([*list(self.world.trace)[-60:], idle.busy_reason(self)])

    def epoch(self, name: str) -> int:
        agreed = self.agreed_settings(name)
        return agreed.epoch if agreed is not None else 0

    def tell(self, name: str, following: AgreedSettings | None = None, *, force: bool = False) -> SettingsReply:
        reply = self.request_settings(name, following, force=force)
        assert reply is not None
        return reply

    def holds(self) -> AgreedSettings:
        agreed = self.tell("n1").agreed
        assert agreed is not None
        return agreed

    def restart(self, name: str) -> None:
        self.nodes[name].ask_to_stop()
        self.until(lambda: self.nodes[name].has_departed)
        self.nodes[name].start_software()
