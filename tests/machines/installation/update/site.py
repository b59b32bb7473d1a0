"""Three machines with the package of `make deb` that serve `shop` at a virtual IP, and an optional remote node."""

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
TOKEN_MS = 8000  # the machines share the CPUs with everything else on the host
_USE_LOCAL_REPOSITORY = f"""\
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
    """The cluster under test. Its methods raise `Trouble` on failure."""

    def __init__(self, name: str, directory: Path) -> None:
        """The machines' disks and the package repository are kept in `directory`."""
        self._directory = directory
        (directory / "packages").mkdir()
        self.source = Source(directory / "packages/source")
        self.machines = Containers(name, directory / "packages", directory)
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
        until("all are online", self.are_all_online)
        self.type("c1", f"crm -F configure load update - <<'E'\n{_RESOURCES}E")
        self.settle()
        say(f"the cluster serves shop on {self.owners()[0]}")

    def _install(self) -> None:
        """Install quorate and shop on one machine, and copy its disk to the others."""
        if (package := built()) is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        shutil.copy(package, self._directory / "packages")
        self.source.publish()
        self._boot("c1")
        self.type(
            "c1",
            f"set -e\n{_USE_LOCAL_REPOSITORY}systemctl mask --quiet {_UNUSED}\ndpkg -i {PACKAGES}/{package.name} {PACKAGES}/source/*.deb",
        )
        self.type("c1", ": >/etc/machine-id.new; sync -f /etc")
        self.machines.order("off", "c1")
        upper = self._directory / "c1/upper"
        (upper / "etc/machine-id.new").replace(upper / "etc/machine-id")
        for name in (*MEMBERS[1:], REMOTE):
            (self._directory / name).mkdir()
            subprocess.run(["cp", "-a", upper, self._directory / name], check=True)
        say("quorate and shop are installed")

    def _boot(self, *names: str) -> None:
        self.machines.order("up", *names)
        for name in names:
            until(
                f"{name} has booted",
                lambda name=name: self.output_of(name, "systemctl is-system-running") in ("running", "degraded"),  # type: ignore[misc]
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
        until("the remote node is online", lambda: f"RemoteOnline: [ {REMOTE} ]" in self.output_of("c1", "crm_mon -1"))
        self.settle()

    def output_of(self, machine: str, command: str) -> str:
        """Run a command and return its output, whatever its exit code."""
        return self.machines.ask(machine, command, seconds=600)[1].strip()

    def on_all(self, command: Callable[[str], str], names: Sequence[str] = MEMBERS) -> dict[str, str]:
        """Run `command(name)` on these machines in parallel, and return the output of each."""
        with ThreadPoolExecutor() as pool:
            return dict(zip(names, pool.map(lambda name: self.type(name, command(name)).strip(), names), strict=True))

    def versions(self, names: Sequence[str] = MEMBERS) -> dict[str, str]:
        """Return each node's version of shop, followed by dpkg's status if it is not fully installed."""
        outputs = self.on_all(lambda name: "dpkg-query -W -f '${Version} ${db:Status-Abbrev}' shop", names)
        return {name: output.removesuffix(" ii") for name, output in outputs.items()}

    def boot_ids(self) -> dict[str, str]:
        return self.on_all(lambda name: "cat /proc/sys/kernel/random/boot_id")

    def owners(self) -> list[str]:
        """Return the machines that have the virtual IP."""
        return [
            name
            for name in (*MEMBERS, REMOTE)
            if ADDRESS in self.output_of(name, f"ip -brief address show to {ADDRESS}")
        ]

    def read_dc_and_step(self, machine: str) -> tuple[str, str]:
        """Return the DC and the update's step from the machine's log. A status command would take longer than some
        steps.
        """
        lines = self.type(machine, "journalctl -b -o cat -u quorate | grep -E ' (dc|update-[a-z]+):'").splitlines()
        leaders = [
            name for line in lines if " dc:" in line for name in re.findall(r"\bc\d\b", line.partition(" dc:")[2])
        ]
        if not leaders:
            raise Trouble("there is no DC")
        return leaders[-1], next((line.rpartition("runs: ")[2] for line in reversed(lines) if " update-" in line), "")

    def are_all_online(self) -> bool:
        return f"Online: [ {' '.join(MEMBERS)} ]" in self.output_of("c1", "crm_mon -1")

    def settle(self) -> None:
        until("all are online", self.are_all_online)
        self.type("c1", "crm_resource --wait")
        if len(self.owners()) != 1:
            raise Trouble(f"the address is on {self.owners()}")

    def wait_for_run(self, machine: str) -> dict[str, Any]:
        """Wait until the run is done, held, stopped or abandoned. Return it as `quorate update status --json` reports
        it.
        """
        run: dict[str, Any] = {}

        def has_ended() -> bool:
            """Update `run` and return whether it has ended. The machine may reboot while it is being asked."""
            _, output = self.machines.ask(
                machine, "quorate update status --wait >/dev/null; quorate update status --json", seconds=3600
            )
            status = json.loads(output) if output.startswith("{") and output.rstrip().endswith("}") else None
            run.update(status["run"] or status["earlier"][-1] if status else {})
            return run.get("step") in ("done", "held", "stopped", "abandoned")

        until("the run ends", has_ended)
        return run

    def await_line(self, machine: str, text: str) -> None:
        """Wait until a new line in quorate's log on the machine matches `text`."""
        self.type(
            machine, f"grep -q -m1 -E '{text}' <(journalctl -f -n0 -o cat -u quorate -u quorate-updater 2>/dev/null)"
        )
