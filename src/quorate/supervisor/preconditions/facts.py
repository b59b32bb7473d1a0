"""What a precondition of an upgrade examines, and what it reports."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.diagnosis.doctor import DoctorFacts, split_brain_protection
from quorate.model.cib import Cib, options_at
from quorate.model.cib.remotes import remote_nodes
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import AgentCapabilities, FenceDevice
from quorate.model.messages.protocol import StatusReply
from quorate.model.options import ClusterOptions
from quorate.model.settings import Settings


class Violation(msgspec.Struct, frozen=True):
    """One place at which a precondition does not hold. No text has the value of a parameter, which may be a secret."""

    location: str
    problem: str
    remedy: str
    is_harmful: bool = False  # The reload itself would risk two owners or an outage, so it is refused.


class UpgradeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The running cluster and this machine, before a reload."""

    settings: Settings
    status: StatusReply
    cib: Cib
    now: int  # wall-clock seconds
    custom_fence_agents: Mapping[str, AgentCapabilities] = {}  # the metadata of agents that are not known by name
    foreign_agents: Mapping[str, str] = {}  # for each agent that others than root can change, the reason
    is_watchdog_alarm_only: bool = False

    @property
    def options(self) -> ClusterOptions:
        return options_at(self.cib, self.now)

    @property
    def members(self) -> list[str]:
        return [node.name for node in self.settings.nodes]

    @property
    def fence_targets(self) -> list[str]:
        return [*self.members, *remote_nodes(self.cib)] if self.options.stonith_enabled else []

    @property
    def devices(self) -> tuple[FenceDevice, ...]:
        """The fence devices that the installed version would use."""
        return read_devices(self.cib, now=self.now) if self.options.stonith_enabled else ()

    @property
    def doctor_facts(self) -> DoctorFacts:
        return DoctorFacts(settings=self.settings, cib=self.cib, now=self.now)

    def self_fences(self, node: str) -> bool:
        """Return whether the node's services fail over even if no device can fence it."""
        return node in self.members and split_brain_protection(self.doctor_facts).has_promises
