"""Two machines with the services of one table under one stack, and their clients."""

from __future__ import annotations

import os
import shlex
import socket
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than, shell_wait
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now, run_directory
from tests.machines.vms.site import FENCE_DEVICES, HEARTBEAT_CABLES, Site, address_of
from tests.machines.vms.writer import Write, Writer, open_ledger

from .cells import MONITOR_SECONDS, Cell, Service, Table
from .owners import OBSERVER_PORT, OwnerWatch

PATIENCE_SECONDS = 150  # A service that is not where it should be after this time has a fault.
_GUEST = Path(__file__).with_name("guest")
_FUNCTIONS = "/usr/local/lib/grid/functions"
_GUEST_FILES = {
    "functions": _FUNCTIONS,
    "observer.py": "/usr/local/lib/grid/observer.py",
    "ledger": "/usr/lib/ocf/resource.d/grid/ledger",
}
_BOOT_DROP_IN = f'[Service]\nExecStartPost=/bin/bash -ec ". {_FUNCTIONS}; boot {OBSERVER_PORT}"\n'
_FIRST_PORT = 7001
_SECTORS_PER_MIB = 2048
_WRITE_PAUSE_SECONDS = 0.3  # Faster clients would take the CPU from the agents.
_SERVING_SECONDS = 4  # A node serves if it has acknowledged a write in this time.
_UNFENCE_SECONDS = 20
# A fenced node stays off until the repair. The limits keep a busy machine from holding actions back.
_OPTIONS = """property stonith-action=off node-action-limit=4 load-threshold=10000%
rsc_defaults resource-stickiness=100
op_defaults timeout=120s"""
_MOVES, _BANS = ("//rsc_location[starts-with(@id,'cli-')]", "//rsc_location[starts-with(@id,'drbd-fence-')]")


def _open_slowly(connection: socket.socket, address: str, port: int) -> Write:
    write = open_ledger(connection, address, port)

    def write_slowly(number: int) -> None:
        time.sleep(_WRITE_PAUSE_SECONDS)
        write(number)

    return write_slowly


def _format_file(path: str, text: str, mode: int = 644) -> str:
    return f"printf %s {shlex.quote(text)} | install -D -m {mode} /dev/stdin {path}\n"


def _format_deletion(xpath: str) -> str:
    return f'cibadmin --delete-all --force --xpath "{xpath}"'


class DiskSite(Site):
    """Between two rounds, all services run on the node `here`. `stack` is also the name of the cluster's unit."""

    def __init__(self, table: Table, stack: str, image: Path, cpu_offset: int) -> None:
        super().__init__(f"disks-{os.getpid()}", image, CONTROLLERS, cpu_offset)
        self.table, self.stack, self.here = table, stack, CONTROLLERS[0]
        self.cables = (*HEARTBEAT_CABLES, *(service.cable for service in table.services if service.cable))
        self.writers: dict[str, Writer] = {}
        self.owners: OwnerWatch | None = None
        self._fence_log = run_directory(self.name) / "switch.log"

    @property
    def there(self) -> str:
        return other_than(self.here)

    def say(self, text: str) -> None:
        super().say(f"{self.stack} {self.table.name}: {text}")

    def set_up(self) -> None:
        self._boot_both()
        self.say("booted")
        self.run_on_all(f"set -e\n{self._format_installation()}")
        self.run_scripts(self.here, {service.name: service.create for service in self.table.services})
        self.say("the disks are ready")
        if self.stack == "quorate":
            self.start_quorate()
        else:
            self.start_pacemaker()
        self.say("the cluster runs")
        self.configure(self._format_configuration())
        self.owners = OwnerWatch(self.name)
        for port, service in enumerate(self.table.services, _FIRST_PORT):
            addresses = [address_of(node) for node in CONTROLLERS]
            self.writers[service.name] = Writer(self.name, addresses, partial(_open_slowly, port=port))
        self.say("configured")
        if stragglers := self.wait_for_nodes({service.name: [self.here] for service in self.table.services}):
            raise Trouble(f"{', '.join(stragglers)} did not start")
        self.run(self.here, _format_deletion(_MOVES))
        self.settle()

    def close(self) -> None:
        for writer in self.writers.values():
            writer.close()
        if self.owners is not None:
            self.owners.close()
        super().close()

    def _boot_both(self) -> None:
        """Boot the machines side by side. Each needs a command of its own, which pins it to its CPU."""
        with ThreadPoolExecutor() as pool:
            first_boot = pool.submit(self.boot, [self.here])
            until("the lab has its networks", (run_directory(self.name) / f"{self.here}.console").exists, pause=0.2)
            self.boot([self.there])
            first_boot.result()

    def _format_installation(self) -> str:
        script = "".join(_format_file(path, (_GUEST / name).read_text(), 755) for name, path in _GUEST_FILES.items())
        script += _format_file("/etc/systemd/system/laboratory.service.d/grid.conf", _BOOT_DROP_IN)
        start = 0
        for service in self.table.services:
            sectors = service.disk_mib * _SECTORS_PER_MIB
            script += _format_file(f"/etc/grid/disks/{service.name}", f"0 {sectors} linear {self.table.disk} {start}")
            script += f"mkdir {service.directory}\n"
            start += sectors
        script += f". {_FUNCTIONS}; boot {OBSERVER_PORT}\n{self.table.install}\n"
        return script + "\n".join(service.install for service in self.table.services)

    def _format_configuration(self) -> str:
        # Pacemaker needs a delay so that the nodes do not fence each other.
        lines = [FENCE_DEVICES.format(delay="" if self.stack == "quorate" else " pcmk_delay_base=5s"), _OPTIONS]
        for port, service in enumerate(self.table.services, _FIRST_PORT):
            name = service.name
            ledger = f"ocf:grid:ledger params directory={service.directory} port={port}"
            members = {**service.members, "ledger": f"{ledger} op monitor interval={MONITOR_SECONDS}s"}
            lines += [f"primitive {name}-{suffix} {definition}" for suffix, definition in members.items()]
            lines.append(f"group {name} {' '.join(f'{name}-{suffix}' for suffix in members)}")
            lines += [service.statements, f"location cli-prefer-{name} {name} inf: {self.here}"]
        return "\n".join(lines)

    def run_scripts(self, node: str, scripts: Mapping[str, str]) -> None:
        """Run a script for each of these services, one after the other."""
        parts = [
            f"(SERVICE={service.name} DIRECTORY={service.directory} MINOR={minor}\n{script}\n)"
            for minor, service in enumerate(self.table.services)
            if (script := scripts.get(service.name))
        ]
        if parts:
            self.run(node, "\n".join([f"set -e; . {_FUNCTIONS}", *parts]))

    def wait_for_conditions(self, node: str, conditions: Mapping[str, str]) -> None:
        # Without `||`, the loop's first pause would end a script that has `set -e`.
        waits = {name: f"{shell_wait(test, PATIENCE_SECONDS)} || exit" for name, test in conditions.items() if test}
        self.run_scripts(node, waits)

    def prepare(self, cells: Sequence[Cell]) -> None:
        """Bring the services into their conditions."""
        self._fence_log.write_text("")
        self.set_cables(
            self.here, [cell.service.cable for cell in cells if cell.condition.cuts_cable], are_joined=False
        )
        self.run_scripts(self.there, {cell.service.name: cell.condition.there for cell in cells})
        self.run_scripts(self.here, {cell.service.name: cell.condition.here for cell in cells})
        self.wait_for_conditions(self.here, {cell.service.name: cell.condition.is_reached for cell in cells})
        for cell in cells:  # The other node must lack acknowledged writes, or a wrong promotion would go unnoticed.
            if cell.condition.prevents_failover:
                self.wait_for_writes(self.writers[cell.service.name])

    def has_fenced(self) -> bool:
        """Return whether the fence device has switched a machine off in this round."""
        return " off c" in self._fence_log.read_text()

    def move(self, names: Iterable[str], node: str) -> None:
        commands = "".join(f"resource move {name} {node}\n" for name in names)
        print(self.run(self.here, f"crm <<END\n{commands}END"), end="", flush=True)

    def find_member(self) -> str:
        """Return a node on which the cluster runs."""
        for node in (self.there, self.here):
            if self.is_on(node) and self.succeeds(node, f"systemctl -q is-active {self.stack}"):
                return node
        raise Trouble("the cluster runs on no node")

    def settle(self) -> bool:
        """Wait until the cluster has nothing left to do, and return whether that has happened."""
        return self.succeeds(self.find_member(), f"crm_resource --wait --timeout={PATIENCE_SECONDS}s")

    def find_server(self, name: str, since: float = 0) -> str | None:
        """Return the node that has just acknowledged a write of this service, after the time `since`."""
        acknowledgements = self.writers[name].acknowledgements
        if not acknowledgements or (latest := acknowledgements[-1]).at < max(since, now() - _SERVING_SECONDS):
            return None
        return next(node for node in CONTROLLERS if address_of(node) == latest.address)

    def wait_for_nodes(self, nodes: Mapping[str, Sequence[str | None]], seconds: float = PATIENCE_SECONDS) -> list[str]:
        """Wait until each service answers on one of its nodes, where None is no answer. Return those that do not."""
        began = now()
        while True:
            time.sleep(1)
            stragglers = [name for name in nodes if self.find_server(name, began) not in nodes[name]]
            if not stragglers or now() > began + seconds:
                return stragglers

    def read_processes(self, node: str) -> dict[str, str]:
        """Return the PID of each service on a node."""
        lines = (
            self.run(node, "cd /run/grid; grep -s '' *-ledger.pid /dev/null; true").split() if self.is_on(node) else ()
        )
        return {name: pid for name, _, pid in (line.partition("-ledger.pid:") for line in lines)}

    def read_status(self) -> dict[str, tuple[str, ...]]:
        """Return the nodes on which the status shows each service as started."""
        status = ElementTree.fromstring(self.run(self.find_member(), "crm_mon --output-as=xml 2>/dev/null"))
        return {
            service.name: tuple(
                node.get("name", "")
                for node in status.findall(f"resources//resource[@id='{service.name}-ledger'][@failed='false']/node")
            )
            for service in self.table.services
        }

    def repair(self, cells: Sequence[Cell]) -> list[str]:
        """Undo the event and the conditions, and return the services that do not answer again."""
        self.run(self.find_member(), f"{_format_deletion(_MOVES)} && crm_attribute -N {self.here} -n standby -v off")
        for node in CONTROLLERS:
            self.set_cables(node, self.cables, are_joined=True)
            if not self.is_on(node):
                self.machines.order("on", node)
                self.wait_for_boot(node)
        self.run_scripts(self.here, {cell.service.name: cell.condition.repair_here for cell in cells})
        self.run_scripts(self.there, {cell.service.name: cell.condition.repair_there for cell in cells})
        self.run(self.here, f"systemctl start {self.stack}")
        is_online = "[[ $(crm_mon -1) = *'Online: [ c1 c2 ]'* ]] || ! sleep 3"
        self.wait(self.there, "both nodes are online", is_online)  # A failure may keep the cluster from settling yet.
        self.run(self.there, "crm_resource --cleanup")
        self.settle()
        return self.wait_for_nodes({service.name: CONTROLLERS for service in self.table.services})

    def wait_until_ready(self) -> list[str]:
        """Wait until the services could fail over again. Delete the bans that DRBD has left, and return their services."""
        self.wait_for_conditions(self.there, {service.name: service.is_ready for service in self.table.services})
        no_ban = "[[ $(cibadmin -Q -o constraints) != *drbd-fence-* ]] || ! sleep 2"
        if self.succeeds(self.there, shell_wait(no_ban, _UNFENCE_SECONDS)):
            return []
        constraints = self.run(self.there, f"cibadmin -Q -o constraints && {_format_deletion(_BANS)}")
        return [service.name for service in self.table.services if f"-by-handler-{service.name}-" in constraints]

    def count_lost_writes(self, service: Service) -> int:
        """Return how many acknowledged writes the service lacks since it was created. It must be running."""
        node = next(node for node in CONTROLLERS if service.name in self.read_processes(node))
        return len(self.writers[service.name].lost_numbers(lambda: self.ledger_numbers(node, service.directory)))

    def gather_services(self) -> None:
        """Bring all services to the node that has most of them, and make that node `here`."""
        names = [service.name for service in self.table.services]
        self.wait_for_nodes(dict.fromkeys(names, CONTROLLERS))
        servers = {name: self.find_server(name) for name in names}
        self.here = max(CONTROLLERS, key=list(servers.values()).count)
        if strays := [name for name in names if servers[name] != self.here]:
            self.move(strays, self.here)
            if stragglers := self.wait_for_nodes({name: [self.here] for name in names}):
                raise Trouble(f"{', '.join(stragglers)} did not move to {self.here}")
            self.run(self.here, _format_deletion(_MOVES))
            self.settle()

    def save_journals(self, directory: Path) -> None:
        def save(node: str) -> None:
            journal = self.machines.ask(node, "journalctl --merge -o short-precise", seconds=30)[1]
            (directory / f"{self.name}.{node}.journal").write_text(journal)

        with ThreadPoolExecutor() as pool:
            list(pool.map(save, filter(self.is_on, CONTROLLERS)))
