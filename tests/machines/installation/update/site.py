"""Three machines with the package of `make deb`, which serve `shop` at a floating address; and perhaps a remote node."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.machines.storage.machines import Trouble, say

from ..containers import NUMBERS, PACKAGES, Containers
from ..packages import built
from ..pair import ADDRESS, Pair, until
from .source import Source

MEMBERS = ("c1", "c2", "c3")
REMOTE = "client"
TOKEN_MS = 8000  # the machines share the processors with everything else on the host
_ONLY_OURS = f"""\
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*prox*
echo 'deb [trusted=yes] file:{PACKAGES}/source ./' >/etc/apt/sources.list
systemctl mask --quiet apt-daily.timer apt-daily-upgrade.timer
"""
_UNUSED = "ssh rpcbind nfs-server nbd-server multipathd targetclid rtslib-fb-targetctl iscsid open-iscsi lvm2-monitor nvmf-autoconnect"
_RESOURCES = f"""\
primitive power stonith:fence_laboratory params pcmk_host_list="{" ".join((*MEMBERS, REMOTE))}"
rsc_defaults resource-stickiness=100
op_defaults timeout=120s
primitive address ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=30s
primitive server systemd:shop op monitor interval=10s
group shop address server
"""


class Site:
    """Every method raises Trouble."""

    def __init__(self, name: str, folder: Path) -> None:
        """`folder`: for their disks."""
        self._folder = folder
        (folder / "packages").mkdir()
        self.source = Source(folder / "packages/source")
        self.machines = Containers(name, folder / "packages", folder)
        self.type = Pair(self.machines, say).type

    def start(self) -> None:
        self._install()
        self._boot(*MEMBERS)
        nodes = " ".join(f"--node {name}=10.77.0.{NUMBERS[name]}" for name in MEMBERS)
        self.type("c1", f"quorate init --cluster shop {nodes} && quorate keygen")
        self.type("c1", f"sed -i '/^token_m/d; 1i token_ms = {TOKEN_MS}' /etc/quorate/quorate.toml")
        files = self.type("c1", "tar -cz /etc/quorate 2>/dev/null | base64 -w0")
        self.on_all(
            lambda name: (
                f"echo {files} | base64 -d | tar -xz -C / && sed -i 's/^node = .*/node = \"{name}\"/' /etc/quorate/*.toml"
            )
        )
        self.on_all(lambda name: "systemctl enable --now quorate")
        until("all are online", self.is_whole)
        self.type("c1", f"crm -F configure load update - <<'E'\n{_RESOURCES}E")
        self.settle()
        say(f"the cluster serves shop on {self.owners()[0]}")

    def _install(self) -> None:
        """On one machine, whose disk is then copied."""
        if (package := built()) is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        shutil.copy(package, self._folder / "packages")
        self.source.publish()
        self._boot("c1")
        self.type(
            "c1",
            f"set -e\n{_ONLY_OURS}systemctl mask --quiet {_UNUSED}\ndpkg -i {PACKAGES}/{package.name} {PACKAGES}/source/*.deb",
        )
        self.type("c1", ": >/etc/machine-id.new; sync -f /etc")
        self.machines.order("off", "c1")
        upper = self._folder / "c1/upper"
        (upper / "etc/machine-id.new").replace(upper / "etc/machine-id")
        for name in (*MEMBERS[1:], REMOTE):
            (self._folder / name).mkdir()
            subprocess.run(["cp", "-a", upper, self._folder / name], check=True)
        say("quorate and shop are installed")

    def _boot(self, *names: str) -> None:
        self.machines.order("up", *names)
        for name in names:
            until(
                f"{name} has booted",
                lambda name=name: self.said(name, "systemctl is-system-running") in ("running", "degraded"),  # type: ignore[misc]
            )

    def add_remote(self) -> None:
        self._boot(REMOTE)
        self.type("c1", f"quorate remote-key {REMOTE} >remotekey")
        key = self.type("c1", "cat remotekey")
        self.type(REMOTE, f"umask 077; mkdir -p /etc/quorate; cat >/etc/quorate/remotekey <<'E'\n{key}E")
        self.type(REMOTE, "systemctl enable --now quorate-remote")
        self.type(
            "c1", f"crm configure primitive {REMOTE} ocf:pacemaker:remote params server=10.77.0.{NUMBERS[REMOTE]}"
        )
        until("the remote node is online", lambda: f"RemoteOnline: [ {REMOTE} ]" in self.said("c1", "crm_mon -1"))
        self.settle()

    def said(self, machine: str, command: str) -> str:
        """Whatever its exit code is."""
        return self.machines.ask(machine, command, seconds=600)[1].strip()

    def on_all(self, command: Callable[[str], str], names: Sequence[str] = MEMBERS) -> dict[str, str]:
        with ThreadPoolExecutor() as pool:
            return dict(zip(names, pool.map(lambda name: self.type(name, command(name)).strip(), names), strict=True))

    def versions(self, names: Sequence[str] = MEMBERS) -> dict[str, str]:
        """With what dpkg says of one that is not complete."""
        told = self.on_all(lambda name: "dpkg-query -W -f '${Version} ${db:Status-Abbrev}' shop", names)
        return {name: each.removesuffix(" ii") for name, each in told.items()}

    def boots(self) -> dict[str, str]:
        return self.on_all(lambda name: "cat /proc/sys/kernel/random/boot_id")

    def owners(self) -> list[str]:
        return [
            name for name in (*MEMBERS, REMOTE) if ADDRESS in self.said(name, f"ip -brief address show to {ADDRESS}")
        ]

    def last_words(self, machine: str) -> tuple[str, str]:
        """The DC, and the step of the update, as the log there has them. A command would take longer than some steps do."""
        lines = self.type(machine, "journalctl -b -o cat -u quorate | grep -E ' (dc|update-[a-z]+):'").splitlines()
        leaders = [
            name for line in lines if " dc:" in line for name in re.findall(r"\bc\d\b", line.partition(" dc:")[2])
        ]
        if not leaders:
            raise Trouble("there is no DC")
        return leaders[-1], next((line.rpartition("runs: ")[2] for line in reversed(lines) if " update-" in line), "")

    def is_whole(self) -> bool:
        return f"Online: [ {' '.join(MEMBERS)} ]" in self.said("c1", "crm_mon -1")

    def settle(self) -> None:
        until("all are online", self.is_whole)
        self.type("c1", "crm_resource --wait")
        if len(self.owners()) != 1:
            raise Trouble(f"the address is on {self.owners()}")

    def ended(self, asked: str) -> dict[str, Any]:
        """The run when it is over, held or stopped, as `quorate update status --json` has it."""
        found: dict[str, Any] = {}

        def has_ended() -> bool:
            """The machine may reboot meanwhile."""
            _, said = self.machines.ask(
                asked, "quorate update status --wait >/dev/null; quorate update status --json", seconds=3600
            )
            told = json.loads(said) if said.startswith("{") and said.rstrip().endswith("}") else None
            found.update(told["run"] or told["earlier"][-1] if told else {})
            return found.get("step") in ("done", "held", "stopped", "abandoned")

        until("the run ends", has_ended)
        return found

    def await_line(self, machine: str, text: str) -> None:
        """Until the log of quorate there has it, from now on."""
        self.type(
            machine, f"grep -q -m1 -E '{text}' <(journalctl -f -n0 -o cat -u quorate -u quorate-updater 2>/dev/null)"
        )
