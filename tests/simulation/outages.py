"""A simulated cluster for tests in which nodes stay away, and an administrator acts on those that remain."""

from __future__ import annotations

import io
from collections.abc import Callable
from pathlib import Path

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.settings import SettingsChange, SettingsQuery, SettingsReply
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.faults.surroundings import Partition
from quorate.simulation.observers import Observer
from quorate.simulation.world import World
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import Invocation
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.shell import SimulatedConnection, run_crm
from tests.unit.tools.served_cluster import format_settings

UNFENCED = "configure property stonith-enabled=false"
LOCK = (
    '[[arbiters]]\nname = "office"\nkind = "lock"\noptions = { url = "https://lock.example.net", token_file = "/t" }\n'
)
CONFIRMED = "n2 counts as off now: what it ran may start on the other nodes\n"
WATCHDOG = '[watchdog]\ndevice = "/dev/watchdog"\n'


class Outage(Observer):
    """A cluster with a fence device and the service `web`. `tables` is appended to its quorate.toml."""

    def __init__(self, size: int, *commands: str, tables: str = "", keeps_record: bool = False) -> None:
        names = tuple(f"n{number + 1}" for number in range(size))
        text = format_settings(Path("/unused"), names)
        if "[[arbiters]]" in tables:
            text = text.replace("two_node = true", "")
        web = ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))
        self.settings = Settings.parse(text + tables, "quorate.toml")
        self.cluster = SimulatedCluster.from_settings(World(1), self.settings, format_cib(names, [web], {}, 100))
        self.nodes = self.cluster.nodes
        self.fenced: list[str] = []
        self.has_run_twice = False
        self.cluster.observers.append(self)
        for node in self.nodes.values():
            if keeps_record:
                node.machine.disk.incidents = b""
            node.boot()
        self.wait(10)
        for command in commands:
            code, output = self.crm(command)
            assert code == 0, output
            self.wait(5)
        assert len(self.owners) == 1

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self.fenced.append(target)

    def on_service_started(self, node: str, resource: str) -> None:
        self.has_run_twice |= len(self.owners) > 1

    @property
    def owners(self) -> list[str]:
        return self.cluster.owners("web")

    def wait(self, seconds: float) -> None:
        self.cluster.world.run_until(self.cluster.world.now + int(seconds * SECOND))

    def crm(self, line: str) -> tuple[int, str]:
        return run_crm(self.cluster, "n1", line)

    def status(self, node: str = "n1") -> protocol.StatusReply:
        return SimulatedConnection(self.cluster, node).ask(protocol.StatusQuery(serial=1), protocol.StatusReply)

    def cut(self, *names: str) -> None:
        Partition.isolating(self.cluster, names).inject(self.cluster)

    def heal(self) -> None:
        Partition.isolating_all(self.cluster).repair(self.cluster)

    def power_off(self, *names: str) -> None:
        for name in names:
            self.nodes[name].power_off()
        self.wait(5)

    def reboot(self, name: str) -> None:
        self.nodes[name].power_off()
        self.nodes[name].boot()
        self.wait(80)

    def confirm(self, *names: str, through: str = "n1") -> None:
        for name in names:
            serial, key = self.cluster.new_request("confirm")
            request = protocol.ConfirmFencingRequest(serial=serial, request=key, target=name)
            assert SimulatedConnection(self.cluster, through).ask(request, protocol.Reply).rc == 0

    def change(self, edit: Callable[[AgreedSettings, str], AgreedSettings], name: str, *, force: bool = True) -> str:
        """Request a change of the settings on n1. Return the code of the refusal, or "" on success."""
        connection = SimulatedConnection(self.cluster, "n1")
        agreed = connection.ask(SettingsQuery(serial=1), SettingsReply).agreed
        assert agreed is not None
        serial, key = self.cluster.new_request("settings")
        request = SettingsChange(serial=serial, request=key, new_settings=edit(agreed, name), force=force)
        reply = connection.ask(request, SettingsReply, timeout=60)
        return reply.localized_message.code if reply.localized_message else reply.message


def confirm(outage: Outage, *options: str) -> tuple[int, str, str]:
    out, err, transport = io.StringIO(), io.StringIO(), SimulatedConnection(outage.cluster, "n1")
    args = ["--confirm", "n2", *options]
    call = Invocation(name="stonith_admin", args=args, out=out, err=err, user="root", manager_transport=transport)
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()
