"""The lab of one cell, with what a cell can do to it and expect of it.

The peer gets no `load-threshold`, because the load that it sees is that of all labs together.
"""

from __future__ import annotations

import contextlib
import dataclasses
import secrets
import shlex
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

from quorate.lab import LaboratoryError, LabPlan
from quorate.lab.kernel import boottime_ns
from tests.cluster import lock_cluster
from tests.cluster.remote_cluster import KEY
from tests.machines import PHYSICAL_MACHINES, ROOT, guest_clock
from tests.machines.grids import now_s
from tests.machines.grids.lab_site import LabSite
from tests.machines.grids.stacks import find_programs, plan_pair
from tests.machines.nemesis.judge import SECOND, Write, parse_writes
from tests.machines.nemesis.machines import SETTINGS, share_file
from tests.machines.parity.stacks import STATUS, Pacemaker, Quorate, run_script

from . import places
from .cell import FAR, NODES, Cell

BOOT_S = 10  # A fenced machine stays off for this long.
PATIENCE_S = 75  # What has not happened after this time does not happen without a person.
_SERVED_NS = SECOND  # The service writes five times in this period.
_NETWORKS = ("net0", "net1")


class Site(LabSite):
    """One cell's machines, under quorate from `checkout`, or under Pacemaker without one. `cleanup` removes them."""

    log_patterns = (*LabSite.log_patterns, "lib/grid/*.log")

    def __init__(self, cell: Cell, checkout: Path | None, cleanup: contextlib.ExitStack) -> None:
        super().__init__(cleanup)
        self.cell, self.checkout = cell, checkout
        self.home, self.spare = NODES
        self.failed_steps: list[str] = []
        self.untruths: list[str] = []
        self.open_lab(self._plan())
        self._writes_file, self._monitors_file = (
            share_file(self.lab, self.lab.plan.nodes, f"{places.SHARED}/{name}", 0) for name in ("writes", "monitors")
        )

    def start(self) -> None:
        """Boot everything, and wait until the service runs in its place."""
        cell, lab = self.cell, self.lab
        if cell.has_own_clocks:
            guest_clock.install(lab)
        for machine, seconds in cell.ahead_s.items():
            self.set_clock(machine, seconds)
        for machine, zone in cell.zones.items():
            link = Path(lab.directory, machine, "etc/localtime")
            link.unlink(missing_ok=True)
            link.symlink_to(f"/usr/share/zoneinfo/{zone}")
        lab.power_on()
        if self.checkout and cell.place in ("remote", "guest"):
            key = run_script(lab, "n1", f"quorate remote-key {FAR}")
            for machine in (FAR,) if cell.place == "remote" else NODES:
                run_script(lab, machine, f"umask 077; cat >{KEY}", key)
        for node in NODES if cell.place in places.CONTAINERS else ():
            run_script(lab, node, places.IMPORT_IMAGE)
        dc = STATUS.wait_until("the nodes are online", self._find_dc, interval_s=3)
        home = {"dc": dc, "not-dc": NODES[NODES.index(dc) - 1]}.get(cell.home, cell.home)
        self.home, self.spare = home, NODES[NODES.index(home) - 1]
        if cell.part == "arbiter":
            self._add_arbiter()
        text = places.format_resources(cell).format(home=self.home, spare=self.spare)
        if not self.checkout:
            run_script(lab, "n1", "crm_attribute --name load-threshold --update 0%")
        self.configure("n1", text)
        if cell.place == "bundle":
            run_script(lab, "n1", "cibadmin --modify --allow-create --xml-pipe", places.BUNDLE.format(home=home))
        STATUS.wait_until("the service writes", lambda: self.owner == (FAR if cell.place == "remote" else home))
        STATUS.wait_until("the status shows it", lambda: self.find_reported_owner() == self.owner, interval_s=2)
        self.note(f"the cluster is ready: {home} is the home, and {dc} is the DC")

    # What is seen from outside.

    @property
    def writes(self) -> list[Write]:
        return parse_writes(self._writes_file.read_text().rpartition("\n")[0])

    @property
    def latest_write(self) -> Write | None:
        """The latest write, if the service is running."""
        lines = self._writes_file.read_text().rsplit("\n", 2)
        writes = parse_writes(lines[-2]) if len(lines) > 1 else []
        return next((write for write in writes if write.at > boottime_ns() - _SERVED_NS), None)

    @property
    def owner(self) -> str | None:
        """The machine on which the service is running."""
        write = self.latest_write
        return write.node if write else None

    def count_monitors(self) -> int:
        return self._monitors_file.read_text().count("\n")

    def list_shots(self) -> list[tuple[int, str]]:
        """Return when which machine was fenced, or reset itself."""
        events = self.lab.events()
        orders = [
            event for event in events if event["event"] == "switch-order" and event["action"] in ("off", "reboot")
        ]
        resets = [event for event in events if event["event"] == "ended"]
        return sorted((event["t"], event.get("plug") or event["node"]) for event in (*orders, *resets))

    # What the cluster says.

    def read_status(self) -> ElementTree.Element:
        """Return the XML of `crm_mon` from the first node that knows a DC, or an empty element."""
        for node in (self.spare, self.home):
            with contextlib.suppress(LaboratoryError, ElementTree.ParseError):  # The node is off, or is starting.
                status = STATUS.status(self.lab, node)
                if status.find("summary/current_dc[@present='true']") is not None:
                    return status
        return ElementTree.Element("none")

    def is_complete(self) -> bool:
        """Return whether all nodes are online, with the remote or guest node."""
        nodes = self.read_status().findall("nodes/node[@online='true'][@pending='false'][@unclean='false']")
        return len(nodes) == len(NODES) + (self.cell.place not in ("node", "container"))

    def find_reported_owner(self) -> str | None:
        """Return the machine on which the status shows a healthy service."""
        status = self.read_status()

        def locate(resource: str) -> str | None:
            node = status.find(f"resources//resource[@id='{resource}'][@active='true'][@failed='false']/node")
            return None if node is None else node.get("name")

        return locate("db") and locate(places.CONTAINERS.get(self.cell.place, "db"))

    # What a cell does.

    def type(self, node: str, script: str) -> str:
        """Run a script as the administrator, and return its output. It is a failed step if it fails or hangs."""
        self.note(f"{node}# {script}")
        try:
            return run_script(self.lab, node, script)
        except (LaboratoryError, subprocess.TimeoutExpired) as error:
            self._fail(script.replace(self.home, "HOME").replace(self.spare, "SPARE"), str(error))
            return ""

    def type_inside(self, script: str) -> None:
        """Run a script on the machine or in the container in which the service began."""
        if container := places.CONTAINERS.get(self.cell.place):
            self.type(self.home, f"podman exec {container} sh -ec {shlex.quote(script)}")
        else:
            self.type(FAR if self.cell.place == "remote" else self.home, script)

    def stop_stack(self, node: str) -> None:
        self.type(node, f"set +e; {(Quorate if self.checkout else Pacemaker).stop_script}")

    def start_stack(self, node: str) -> None:
        self.note(f"the stack starts on {node}")
        command = shlex.join(self.lab.plan.boot[0])
        run_script(self.lab, node, f"setsid --fork {command} </dev/null >>/var/log/boot-0.log 2>&1")

    def cut_power(self, machine: str) -> None:
        self.note(f"{machine} loses its power")
        self.lab.power_off(machine)

    def cut(self, machine: str, *others: str) -> None:
        """Drop the frames between this machine and the others. Without others, end the cut."""
        self.note(f"{machine} is cut off from {' and '.join(others) or 'nobody'}")
        pairs = [pair for other in others for pair in ((machine, other), (other, machine))]
        self.lab.drop_frames((*pair, network) for pair in pairs for network in _NETWORKS)

    def set_clock(self, machine: str, ahead_s: float) -> None:
        self.note(f"the clock of {machine} is {ahead_s:+.0f} s ahead")
        guest_clock.set_wall_clock(self.lab, machine, int(ahead_s * SECOND))

    # What a cell expects. The texts name no node, because the stacks may have chosen different DCs.

    def wait(self, condition: Callable[[], object], seconds: float, interval_s: float = 0.2) -> bool:
        """Return whether the condition has become true in this time."""
        deadline = now_s() + seconds
        while not (result := condition()) and now_s() < deadline:
            time.sleep(interval_s)
        return bool(result)

    def expect(
        self, text: str, condition: Callable[[], object], seconds: float = PATIENCE_S, interval_s: float = 0.2
    ) -> None:
        if self.wait(condition, seconds, interval_s):
            self.note(text)
        else:
            self._fail(text, f"not within {seconds} s")

    def expect_owner(self, machine: str, text: str, seconds: float = PATIENCE_S) -> None:
        self.expect(text, lambda: self.owner == machine, seconds)

    def expect_complete(self) -> None:
        self.expect("all nodes are online", self.is_complete, interval_s=3)

    def expect_recovery(self) -> None:
        """Kill the service, and expect it to run again."""
        crashed_at = boottime_ns()
        self.type_inside("kill -KILL $(cat /run/db.pid)")
        self.expect("a crash is repaired", lambda: (write := self.latest_write) and write.started > crashed_at, 30)

    def _fail(self, text: str, detail: str) -> None:
        self.note(f"FAILED: {text}: {detail}")
        self.failed_steps.append(text)

    def _find_dc(self) -> str:
        status = STATUS.status(self.lab, "n1")
        dc = status.find("summary/current_dc[@present='true']")
        members = status.findall("nodes/node[@online='true'][@pending='false']")
        return dc.attrib["name"] if dc is not None and len(members) == len(NODES) else ""

    def _add_arbiter(self) -> None:
        options = f"url=https://{self.lab.plan.address(FAR)}:{lock_cluster.PORT} server_ca={lock_cluster.CERTIFICATE}"
        command = f"quorate arbiter add --yes office lock {options} token_file=/etc/quorate/arbiter.token"
        STATUS.wait_until("the arbiter is added", lambda: run_script(self.lab, "n1", command) or True, interval_s=3)

    def _plan(self) -> LabPlan:
        cell, checkout = self.cell, self.checkout
        plan = plan_pair(NODES, checkout, cell.engine, _NETWORKS, _NETWORKS)
        files = {**plan.files, **places.list_files(not checkout, sorted({ROOT, str(checkout or ROOT)}))}
        node_files = {}
        far_boot = ("quorate-arbiter", "run") if cell.part == "arbiter" else (places.KEEP_DAEMON,)
        if checkout:
            daemon = {"quorate": f"{find_programs(checkout)}/quorate"}
            node_files[FAR] = dict.fromkeys((SETTINGS, "/etc/quorate/authkey"), ("", 0o600))
        else:
            daemon = {"pacemaker-remoted": places.REMOTED}
            files[places.PEER_KEY] = (secrets.token_hex(128), 0o644)
        has_far = cell.place == "remote" or cell.part == "arbiter"
        plan = dataclasses.replace(plan, nodes=(*NODES, FAR) if has_far else NODES)
        if cell.part == "arbiter":
            shared_files, node_files = lock_cluster.service_files(plan.address(FAR), "sqlite", 10_000)
            files |= shared_files
        elif cell.part == "store":
            files[SETTINGS] = (f'{files[SETTINGS][0]}[store]\nnodes = ["n1", "n2"]\n', files[SETTINGS][1])
        return dataclasses.replace(
            plan,
            node_boot={FAR: (far_boot,)},
            files=files,
            node_files=node_files,
            environment={**plan.environment, **PHYSICAL_MACHINES},
            sbin={**plan.sbin, **daemon},
            reboots=True,
            boot_s=BOOT_S,
        )
