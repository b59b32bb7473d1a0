"""The unit grid's pair with Debian's own servers, and one cell on it."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from tests import waiting
from tests.machines.grids.systemd_site import PATIENCE_SECONDS, Site
from tests.machines.installation.client import Client
from tests.machines.installation.containers import PACKAGES, Containers
from tests.machines.installation.pair import ADDRESS
from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.unit_grid.events import find_faults
from tests.machines.unit_grid.services import SERVICES, Service

from .cells import Cell
from .clients import PortWatcher, has_two_owners, longest_outage
from .verdict import Outcome

IMAGE_PACKAGES = (
    *("pacemaker", "pacemaker-cli-utils", "corosync", "crmsh"),
    *("postgresql", "nginx", "haproxy", "fence-agents", "needrestart"),
)
_PORTS = {"nginx": 80, "haproxy": 8080, "postgresql": 5432}
_CANARY = SERVICES["simple-alone"]  # No package touches it. It is killed after each cell.
_SERVICES = (
    Service(name="nginx", agent="systemd:nginx", runs="has_process '^nginx: '", ready="curl -sf http://127.0.0.1/"),
    Service(
        name="haproxy",
        agent="systemd:haproxy",
        runs="has_process '^/usr/sbin/haproxy '",
        ready="curl -sf http://127.0.0.1:8080/",
        install="printf 'frontend web\\n bind :8080\\n http-request return status 200\\n' >>/etc/haproxy/haproxy.cfg",
    ),
    replace(
        SERVICES["postgresql"],
        agent="systemd:postgresql@15-main",
        help_pacemaker="",
        install=f"{SERVICES['postgresql'].install}; pg_conftool set listen_addresses '*'",
    ),
    Service(
        name="address",
        agent="ocf:heartbeat:IPaddr2",
        parameters={"ip": ADDRESS, "cidr_netmask": "24"},
        runs=f"ip address show to {ADDRESS} | grep -q .",
        ready="runs",
    ),
    SERVICES["daemon"],
    _CANARY,
)
# Short intervals let monitors meet a half-replaced agent or an absent systemd. With the usual 30 s for the servers,
# Pacemaker seldom sees what their packages do.
_INTERVALS = {**dict.fromkeys(_PORTS, "30s"), "address": "1s", _CANARY.name: "1s"}
# It is only monitored: it can fence neither node.
_MONITORED_DEVICE = (
    '<primitive id="dummy-power" class="stonith" type="fence_dummy"><instance_attributes id="dummy-parameters">'
    '<nvpair id="dummy-hosts" name="pcmk_host_list" value="nobody"/></instance_attributes>'
    '<operations><op id="dummy-monitor" name="monitor" interval="2s" timeout="30s"/></operations></primitive>'
)
_IS_WHOLE = '[ $(crm_mon --output-as=xml | grep -c \'<node .* online="true".* pending="false"\') = 2 ]'
_RETURN_SECONDS = 60  # A node or a service that is not back after this time stays away.
_AFTERMATH_SECONDS = 3


class PackageSite(Site):
    """Every method raises `Trouble` if the site cannot be set up. What goes wrong in a cell is part of its outcome."""

    machines: Containers
    enabled_servers = "nginx haproxy"

    def __init__(self, machines: Containers) -> None:
        super().__init__(machines, _SERVICES)

    def start(self, engine: str) -> None:
        """Start the services under Pacemaker, and migrate to this engine of quorate unless it is empty."""
        self.boot()
        if engine:
            self.install_package(f"{PACKAGES}/quorate_*.deb")
        else:
            self.run_on_both(f"mkdir -p /usr/lib/quorate/share; cp -a {PACKAGES}/agents /usr/lib/quorate/share/quorate")
        self.start_pacemaker()
        for name, interval in _INTERVALS.items():
            self.run(self.active, f"""cibadmin --modify --xml-text '<op id="{name}-monitor" interval="{interval}"/>'""")
        self.set_standby(self.passive, True)
        self.run(self.active, f"cibadmin --create --scope resources --xml-text '{_MONITORED_DEVICE}'")
        self.settle(self.active)
        self.set_standby(self.passive, False)
        if engine:
            self.migrate(engine)

    def play(self, cell: Cell, log: Path) -> Outcome:
        """Play a cell, write the output of its scripts to `log`, and make the site whole again."""
        node = self._prepare(cell)
        ports, pings = PortWatcher(self.machines.name, _PORTS), Client(self.machines.name, ADDRESS)
        try:
            time.sleep(1)
            node_faults = self._change_packages(cell, node, log)
            node_faults += self._await_return(cell, node)
        finally:
            samples, gap = ports.end(), pings.end()
        faults = find_faults(self, self.services, ())
        owners = {name: owner for owner in (self.passive, self.active) for name in self.survey(owner)}
        for name, owner in owners.items():
            is_doubled = has_two_owners(samples.get(name, ())) or (name == "address" and gap.doubled)
            faults[name] += ["moved"] * (owner != self.active) + ["two-owners"] * bool(is_doubled)
        failed_actions = [failure.get("op_key", "") for failure in self.read_status(self.active).iter("failure")]
        node_faults += ["device-failed"] * any("power" in action for action in failed_actions)
        if _CANARY.name in owners and not self._recovers_from_crash(owners[_CANARY.name]):
            node_faults.append("unmonitored")
        if cell.change.undo and cell.state == "standby":
            self.run(node, cell.change.undo)
        self.run(node, "crm_resource --cleanup")
        outages_s = {name: longest_outage(samples[name]) for name in _PORTS} | {"address": gap.seconds}
        faults["node"] = node_faults
        return Outcome(faults={name: words for name, words in faults.items() if words}, outages_s=outages_s)

    def _prepare(self, cell: Cell) -> str:
        """Return the node that has the cell's role, after bringing it into the cell's state."""
        dc = self.read_status(self.active).find("summary/current_dc")
        if dc is None or dc.get("name") not in CONTROLLERS:
            raise Trouble("the cluster has no DC")
        node = dc.attrib["name"] if cell.role == "dc" else other_than(dc.attrib["name"])
        self.active = other_than(node) if cell.state == "standby" else node
        if self.survey(self.passive) or cell.state == "standby":
            self.set_standby(self.passive, True)
            self.settle(self.active)
            self.set_standby(self.passive, cell.state == "standby")
        self.settle(self.active)
        if not self._are_all_served():
            raise Trouble(f"the services are not ready before {cell.name}: {self.survey(self.active)}")
        if cell.state == "maintenance":
            self._set_maintenance(node, True)
        self.take_notes()
        return node

    def _change_packages(self, cell: Cell, node: str, log: Path) -> list[str]:
        def run_script(script: str) -> int:
            code, output = self.machines.ask(node, f"set -ex; STACK={self.unit}\n{script}", seconds=PATIENCE_SECONDS)
            with log.open("a") as stream:
                stream.write(f"{time.strftime('%T')} {node} has exited with {code}:\n{output}")
            return code

        codes = [run_script(cell.change.script)]
        if cell.change.reboots:
            self.reboot(node)
            codes.append(run_script(cell.change.second_script))
        return ["package-failed"] * any(codes)

    def _await_return(self, cell: Cell, node: str) -> list[str]:
        """Wait for the node, end its standby or maintenance, and wait for the services."""
        time.sleep(_AFTERMATH_SECONDS)
        is_back = _becomes_true(lambda: not any(self.machines.ask(each, _IS_WHOLE)[0] for each in CONTROLLERS))
        if not is_back:
            self.run_on_both(f"systemctl start {self.unit}")
            self.wait_until_online()
        if cell.state == "maintenance":
            self._set_maintenance(node, False)
        elif cell.state == "standby":
            self.set_standby(node, False)
        self.settle(self.active)
        if _becomes_true(self._are_all_served):
            self.settle(self.active)
        return [] if is_back else ["stays-out"]

    def _are_all_served(self) -> bool:
        ready = {name for node in CONTROLLERS for name, state in self.survey(node).items() if state == "ready"}
        return len(ready) == len(self.services)

    def _recovers_from_crash(self, node: str) -> bool:
        """Return whether the cluster still notices the crash of a unit on this node."""
        self.run(node, f"{_CANARY.crash}; : >/run/grid/{_CANARY.name}.ready")
        return _becomes_true(lambda: not self.machines.ask(node, f"[ -s /run/grid/{_CANARY.name}.ready ]")[0])

    def _set_maintenance(self, node: str, is_on: bool) -> None:
        self.run(node, f"crm_attribute -N {node} -n maintenance -l forever -v {'on' if is_on else 'off'}")
        self.settle(node)


def _becomes_true(condition: Callable[[], bool]) -> bool:
    try:
        waiting.until(condition, "the cell's end", pause=0.5, seconds=_RETURN_SECONDS)
    except waiting.WaitTimeout:
        return False
    return True
