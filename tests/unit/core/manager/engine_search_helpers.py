"""A simulated cluster that changes its engine, shared by test_engine_search.py and other test files."""

from __future__ import annotations

import msgspec

from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation import idle
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster
from tests.simulation.virtual_time import advance_until


class Life(AdministeredCluster):
    def __init__(self, *names: str) -> None:
        super().__init__(World(1), names)
        advance_until(self, self.is_calm)

    def is_calm(self) -> bool:
        all_settings = [self.agreed_settings(name) for name in self.nodes]
        is_agreed = all(
            each is not None and each.previous_settings is None and each == all_settings[0] for each in all_settings
        )
        return is_agreed and not idle.busy_reason(self) and not idle.describe_wrong_service(self)

    @property
    def engines(self) -> dict[str, str]:
        return {name: node.engine_name for name, node in self.nodes.items()}

    def present_of(self, name: str) -> AgreedSettings:
        agreed = self.agreed_settings(name)
        assert agreed is not None
        return agreed

    def change_engine(self, engine: str = "corosync") -> tuple[str, str]:
        """Start an engine change, and power off a node that has not adopted it as soon as another one has.

        Return (the node that was powered off, a node that adopted the change).
        """
        first = next(iter(self.nodes))
        self.send_settings_request(first, msgspec.structs.replace(self.present_of(first), engine=engine))
        while not (adopters := [name for name in self.nodes if self.present_of(name).engine == engine]):
            self.world.step()
        lost = max(set(self.nodes) - set(adopters))
        self.nodes[lost].power_off()
        return lost, adopters[0]
