"""The distribution's Corosync 3 and Pacemaker as a lab stack, for comparison with quorate."""

from __future__ import annotations

import re
import secrets
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from quorate.lab import Laboratory, LabPlan, SerialCable
from quorate.lab.lab import PATH
from quorate.lab.stacks.stack import FENCE_AGENT, ClusterStack
from quorate.model.settings.corosync import format_timeout_lines

from . import ROOT
from .corosync_conf import TO_FILE, format_corosync_conf

# The commands that the benchmarks time or depend on. quorate has commands of the same names.
COMMANDS = ("cibadmin", "crm_mon", "crm_resource", "crm_simulate")


def find_pacemaker_command(name: str, path: str = PATH) -> str | None:
    """Return the file that a peer's node runs for this command, or None if there is none or it is not Pacemaker's."""
    file = shutil.which(name, path=path)
    if file is None:
        return None
    content = Path(file).read_bytes()
    return file if content.startswith(b"\x7fELF") and b"libcrmcommon.so" in content else None


class PeerStack(ClusterStack):
    name = "corosync+pacemaker"
    manager_patterns = ("pacemaker-controld",)
    engine_patterns = ("corosync", "-f")

    def missing_prerequisite(self) -> str | None:
        absent = [name for name in ("corosync", "pacemakerd", "cibadmin") if shutil.which(name, path=PATH) is None]
        if absent:
            return "The peers are not installed: as root, apt-get install --no-install-recommends corosync pacemaker pacemaker-cli-utils."
        if foreign := [name for name in COMMANDS if find_pacemaker_command(name) is None]:
            return f"Pacemaker's {', '.join(foreign)} must come first in {PATH}: install pacemaker-cli-utils, and remove others."
        return None

    def format_versions(self) -> str:
        versions = []
        for name, argv in (("Corosync", ["corosync", "-v"]), ("Pacemaker", ["pacemakerd", "--version"])):
            output = subprocess.run(argv, env={"PATH": PATH}, capture_output=True, text=True, check=True).stdout
            number = re.search(r"\d[\d.]*", output)
            versions.append(f"{name} {number[0] if number else 'of an unknown version'}")
        return " with ".join(versions)

    def timer_lines(self, token_ms: int) -> list[str]:
        """Return the timers for corosync.conf.

        With a token of 1 s and Corosync's defaults, three nodes declare a loss after 3.6 s.
        """
        return [f"token: {token_ms}"]

    def plan(
        self,
        nodes: Sequence[str],
        *,
        token_ms: int = 1000,
        heartbeat_networks: Sequence[str] = ("net0", "net1"),
        networks: Sequence[str] = ("net0", "net1"),
        cables: Sequence[SerialCable] = (),
        two_node: bool = False,
        observe: Sequence[str] = (),
        files: dict[str, tuple[str, int]] | None = None,
        qdevice_host: str = "",
    ) -> LabPlan:
        empty = LabPlan(nodes=tuple(nodes), networks=tuple(networks))
        conf = format_corosync_conf(
            "bench",
            {node: [empty.address(node, network) for network in heartbeat_networks] for node in nodes},
            timers=[line.strip() for line in self.timer_lines(token_ms)],
            two_node=two_node,
            qdevice_host=qdevice_host,
            logging=TO_FILE,
        )
        boot = "corosync -f & until corosync-cfgtool -s >/dev/null 2>&1; do sleep 0.05; done; exec pacemakerd -f"
        return LabPlan(
            nodes=tuple(nodes),
            networks=tuple(networks),
            cables=tuple(cables),
            observe=tuple(observe),
            boot=(("sh", "-c", boot),),
            files={
                "/etc/corosync/corosync.conf": (conf, 0o644),
                "/etc/corosync/authkey": (secrets.token_hex(128), 0o400),
                **(files or {}),
            },
            keep_paths=(ROOT,),
            environment={"PATH": PATH, "HOME": "/root", "LC_ALL": "C.UTF-8"},
            sbin={"fence_laboratory": FENCE_AGENT},
        )

    def logs(self, lab: Laboratory, node: str) -> str:
        return lab.read(node, "/var/log/pacemaker/pacemaker.log") + lab.read(node, "/var/log/corosync/corosync.log")


class EqualTimersPeerStack(PeerStack):
    """The peer with the timers that quorate writes for Corosync, so that both stacks declare a loss after
    `token_ms`.
    """

    def timer_lines(self, token_ms: int) -> list[str]:
        return format_timeout_lines(token_ms)


class DefaultPeerStack(PeerStack):
    """The peer with the timers that Corosync ships."""

    def timer_lines(self, token_ms: int) -> list[str]:
        return []
