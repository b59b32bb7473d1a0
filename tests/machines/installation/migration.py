"""Migrate three machines from Debian's Pacemaker to quorate and back, as docs/recipes/pacemaker.md describes.

The cluster has diskless SBD, a virtual IP, and a drop-in for pacemaker.service. The machines are containers, so sbd has
no watchdog device and resets its machine by itself. No step may reset a machine or interrupt the address.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from tests.machines.corosync_conf import format_corosync_conf
from tests.machines.storage.machines import Trouble, built, make_ready, say

from .client import Client
from .containers import PACKAGES, Containers
from .packages import DIST
from .pair import ADDRESS, Pair, until
from .unit_names import check_unit_names

NODES = ("c1", "c2", "c3")
_SBD_TIMEOUT_SECONDS = 10
_OLD_PACKAGES = ("pacemaker", "pacemaker-cli-utils", "corosync", "crmsh")
_APT = "DEBIAN_FRONTEND=noninteractive apt-get -y -qq -o Dpkg::Options::=--force-unsafe-io"
_COROSYNC_CONF = format_corosync_conf("shop", {f"c{number}": [f"10.77.0.{number}"] for number in (1, 2, 3)})
_SET_UP_PACEMAKER = f"""set -e
{_APT} install {PACKAGES}/old/*.deb {PACKAGES}/quorate_*.deb
systemctl stop pacemaker corosync
rm -f /var/lib/pacemaker/cib/*
cat >/etc/corosync/corosync.conf <<END
{_COROSYNC_CONF}END
install -m 400 {PACKAGES}/authkey /etc/corosync/authkey
printf '%s\\n' SBD_WATCHDOG_DEV=/dev/null SBD_WATCHDOG_TIMEOUT={_SBD_TIMEOUT_SECONDS} SBD_MOVE_TO_ROOT_CGROUP=no >>/etc/default/sbd
echo 'SITE="paris 13"' >>/etc/default/pacemaker
cd /etc/systemd/system
mkdir -p pacemaker.service.d
printf '[Unit]\\nRequires=prepare.service\\nAfter=prepare.service\\n[Service]\\nLimitNOFILE=12345\\n' >pacemaker.service.d/site.conf
printf '[Service]\\nType=oneshot\\nRemainAfterExit=yes\\nExecStart=/bin/true\\n' | tee prepare.service >report.service
printf '[Unit]\\nAfter=pacemaker.service\\n' >>report.service
systemctl daemon-reload
systemctl enable sbd corosync pacemaker
systemctl start pacemaker report
"""
_CONFIGURE = f"""set -e
crm_attribute -n stonith-watchdog-timeout -v {2 * _SBD_TIMEOUT_SECONDS}s
crm configure rsc_defaults resource-stickiness=100
crm configure primitive address ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=10s
"""
_FENCE_DEVICE = "crm configure primitive power stonith:fence_laboratory params pcmk_host_list=c1,c2,c3"
# The kernel starts DRBD's handlers with this PATH.
_REACHES_QUORATE = "env -i PATH=/sbin:/usr/sbin:/bin:/usr/bin cibadmin -Ql | grep -q 'value=\"quorate-'"
_HAS_TIES = """set -e
pid=$(systemctl show --property=MainPID --value quorate)
grep -qz '^SITE=paris 13$' /proc/$pid/environ
grep -q 'open files *12345' /proc/$pid/limits
systemctl is-active prepare
"""


class Migration:
    def __init__(self, machines: Containers) -> None:
        self._machines = machines
        self._shell = Pair(machines, say)

    def run(self) -> None:
        """Go through the whole migration. Raise `Trouble` at the first step that goes wrong."""
        self._machines.order("up", *NODES)
        self._wait_for_all("systemctl is-system-running", "running")
        self._type_on_all(_SET_UP_PACEMAKER)
        self._wait_until_online()
        self._shell.type("c1", _CONFIGURE)
        until("Pacemaker serves the address", lambda: bool(self._active_node()))
        with self._uninterrupted("migrate"):
            self._migrate()
        with self._uninterrupted("repair an earlier release's switch"):
            self._repair("c2")
        with self._uninterrupted("install Pacemaker again, then remove it"):
            self._remove_pacemaker()
        self._cut_power()
        with self._uninterrupted("go back"):
            self._go_back()

    def _migrate(self) -> None:
        self._type_on_all("quorate import")
        self._shell.type("c1", "quorate import hold")
        for node in NODES[1:]:
            self._expect_refusal(node, "quorate import switch", "diskless SBD")  # Pacemaker still runs on another node
        for node in NODES:
            say(self._shell.type(node, "quorate import switch").strip())
            if node == NODES[1]:
                time.sleep(2 * _SBD_TIMEOUT_SECONDS)  # the last node's Corosync has lost quorum
        self._wait_until_online()
        self._shell.type("c1", "crm_resource --wait")
        self._expect_refusal("c1", "quorate import manage", "cannot fence")
        self._shell.type("c1", f"{_FENCE_DEVICE} && quorate import manage")
        self._type_on_all(
            f"{_REACHES_QUORATE} && systemctl is-active pacemaker && ! quorate doctor --json | grep -E 'old-(stack|unit)'"
        )
        self._type_on_all(_HAS_TIES)

    def _repair(self, node: str) -> None:
        """Leave a node as earlier releases did, with Pacemaker's commands and units in place, and repair it."""
        self._shell.type(
            node,
            "set -e; cd /etc/systemd/system; : >quorate.service.d/stand-in.sh; systemctl stop pacemaker corosync; "
            "rm -r pacemaker.service corosync.service quorate.service.wants *.d/*stand-in*; systemctl daemon-reload; "
            "for name in cibadmin crm_mon; do rm /usr/sbin/$name; "
            "dpkg-divert --package quorate --rename --remove /usr/sbin/$name; done",
        )
        self._expect_refusal("c1", "quorate doctor", "quorate import switch")
        self._expect_refusal("c1", "quorate import manage", f"incomplete on {node}")
        self._shell.type(node, f"quorate import switch && {_REACHES_QUORATE}")
        self._expect_refusal(node, "quorate import switch", "nothing to switch")

    def _remove_pacemaker(self) -> None:
        still_runs = f"systemctl is-active quorate && ! pgrep -x 'pacemakerd|corosync' && {_REACHES_QUORATE}"
        self._shell.type("c1", f"{_APT} install --reinstall {PACKAGES}/old/{{pacemaker,corosync}}*.deb && {still_runs}")
        self._type_on_all(
            f"{_APT} install {PACKAGES}/quorate-pacemaker_*.deb && {_APT} remove pacemaker pacemaker-cli-utils && "
            f"{still_runs} && dpkg-query --list crmsh | grep ^ii && crm status && pacemakerd --version"
        )

    def _cut_power(self) -> None:
        node = self._active_node()
        self._machines.order("off", node)
        until("the address has failed over", lambda: bool(self._active_node()))
        self._machines.order("on", node)
        self._wait_until_online()
        self._shell.type(node, f"{_HAS_TIES}{_REACHES_QUORATE} && crm_resource --wait")
        say(f"power cut of {node}: the address is on {self._active_node()}, and {node} is back")

    def _go_back(self) -> None:
        self._shell.type("c1", "quorate import manage --undo")
        self._expect_refusal("c1", "quorate import switch --undo", "install it first: pacemaker pacemaker-cli-utils")
        self._type_on_all(f"{_APT} install {PACKAGES}/old/pacemaker*.deb && systemctl is-active quorate")
        for node in NODES:
            say(self._shell.type(node, "quorate import switch --undo").strip())
            if node == NODES[0]:
                time.sleep(2 * _SBD_TIMEOUT_SECONDS)  # sbd runs here again, without quorum
        self._wait_until_online()
        self._shell.type("c1", "quorate import hold --undo && crm_resource --wait")
        self._type_on_all(
            "pgrep -x sbd && ! dpkg --verify pacemaker pacemaker-cli-utils corosync | grep -E ' /usr/(sbin|lib)/'"
        )

    @contextmanager
    def _uninterrupted(self, title: str) -> Iterator[None]:
        """Raise `Trouble` if the block resets a machine, moves the address or loses a ping."""
        state_before = self._boot_ids(), self._active_node()
        client = Client(self._machines.name, ADDRESS)
        try:
            yield
        finally:
            gap = client.end()
        if (self._boot_ids(), self._active_node()) != state_before or gap.unanswered or gap.doubled:
            raise Trouble(f"{title}: a machine was reset, or the address was disturbed: {gap}")
        say(f"{title}: no reset, and every ping was answered once")

    def _boot_ids(self) -> list[str]:
        return [self._shell.type(node, "cat /proc/sys/kernel/random/boot_id") for node in NODES]

    def _active_node(self) -> str:
        return next(filter(self._shell.has_address, NODES), "")

    def _type_on_all(self, command: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self._shell.type(node, command), NODES))

    def _wait_for_all(self, command: str, text: str) -> None:
        until(f"`{command}` shows {text}", lambda: all(self._shell.says(node, command, text) for node in NODES))

    def _wait_until_online(self) -> None:
        self._wait_for_all("crm_mon -1", f"Online: [ {' '.join(NODES)} ]")

    def _expect_refusal(self, node: str, command: str, text: str) -> None:
        code, output = self._machines.ask(node, command)
        if not code or text not in output:
            raise Trouble(f"`{command}` on {node} should have failed with {text!r}, but exited with {code}: {output}")


def _collect_packages(directory: Path, names: tuple[str, ...]) -> None:
    """Copy quorate's packages to `directory`, and download what the lab's image lacks for Pacemaker into `old`."""
    (directory / "old/partial").mkdir(parents=True)
    options = [f"-oDir::State::status={built()}/root/var/lib/dpkg/status", f"-oDir::Cache::archives={directory}/old"]
    argv = ["apt-get", "-y", "-qq", "--download-only", "--no-install-recommends", *options, "install", *names]
    subprocess.run(argv, check=True)
    for package in DIST.glob("quorate*.deb"):
        shutil.copy(package, directory)
    (directory / "authkey").write_bytes(os.urandom(256))


@contextmanager
def _containers(*old_packages: str) -> Iterator[Containers]:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        packages = Path(directory) / "packages"
        _collect_packages(packages, old_packages)
        machines = Containers(f"migration-{os.getpid()}", packages, Path(directory))
        try:
            yield machines
        finally:
            machines.order("down")


def main() -> int:
    try:
        make_ready()
        with _containers(*_OLD_PACKAGES) as machines:
            Migration(machines).run()
        with _containers("pacemaker", "pacemaker-cli-utils", "corosync", "pcs") as machines:
            check_unit_names(machines)
    except (Trouble, ValueError, subprocess.SubprocessError) as error:
        print(f"migration: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
