"""A simulated cluster for settings changes, shared by test_settings.py and other test files."""

from __future__ import annotations

from quorate.model.arbiters import Arbiter
from quorate.model.messages.settings import SettingsReply
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation import idle
from quorate.simulation.world import World
from tests.campaigns.daily.checkers import ExclusiveResourceChecker, FencingChecker
from tests.campaigns.life.cluster import AdministeredCluster
from tests.simulation.virtual_time import advance_until


class Life(AdministeredCluster):
    """A simulated cluster that starts healthy, with the safety checkers attached and a timeout on every wait."""

    def __init__(self, *names: str, arbiters: tuple[Arbiter, ...] = ()) -> None:
        super().__init__(World(1), names, arbiters)
        self.observers += [ExclusiveResourceChecker(self), FencingChecker(self)]
        advance_until(
            self, lambda: self.epoch("n1") == 1 and not idle.busy_reason(self) and not idle.describe_wrong_service(self)
        )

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
        advance_until(self, lambda: self.nodes[name].has_departed)
        self.nodes[name].start_software()
