"""Migrate clusters from Pacemaker to quorate and back, as docs/recipes/pacemaker.md describes, while a client writes.

Each cluster is migrated, has Pacemaker removed, is rebooted node by node, loses the power of its active node, goes back
to Pacemaker, and loses that power again. The machines are shut down at the end, unless $KEEP is set.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from tests.machines.installation.packages import shared_packages
from tests.machines.storage.machines import Trouble
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.site import WAIT_SECONDS

from . import page
from .clusters import CLUSTERS, Cluster

_PAUSE_SECONDS_MAX = 1.0
# Corosync and sbd lock their memory at the highest real-time priority when they start. That stalls a machine with one
# slow CPU for seconds, also without quorate.
_RETURN_PAUSE_SECONDS_MAX = 10.0
_LINGER_SECONDS = 20  # Nodes stay at different steps for longer than the watchdog's timeout.
_USE_LOCAL_REPOSITORY = """set -e
echo 'deb [trusted=yes] file:{share} ./' >/etc/apt/sources.list
printf '%s\\n' 'APT::Get::Assume-Yes "true";' 'Dpkg::Options:: "--force-unsafe-io";' >/etc/apt/apt.conf.d/lab
apt-get -qq update
"""
# The messages with which a step asks to be repeated later.
_REPEAT_MESSAGES = ("then here again", "has not switched yet", "wait a moment", "try again")
# The kernel starts DRBD's handlers with this PATH.
_REACHES_QUORATE = "env -i PATH=/sbin:/usr/sbin:/bin:/usr/bin cibadmin -Ql | grep -q 'value=\"quorate-'"


class RoundTrip:
    """One cluster's way to quorate and back. Every method raises `Trouble` if something goes wrong."""

    def __init__(self, cluster: Cluster, share: Path, scripts: Sequence[Path]) -> None:
        self._cluster, self._site, self._share, self._scripts = cluster, cluster.site, share, scripts
        self._long_pauses: list[str] = []

    def run(self) -> None:
        cluster, site = self._cluster, self._site
        site.boot([*cluster.nodes, *cluster.other_machines], self._share)
        site.run_on_all(_USE_LOCAL_REPOSITORY.format(share=self._share))
        cluster.set_up()
        with closing(cluster.start_writer()) as self._writer:
            self._check_health("Pacemaker serves")
            site.run_on_all("attrd_updater --name rack --update 7")
            self._type(page.preview_steps())
            with self._uninterrupted("migration"):
                self._type(page.migration_steps())
            site.run_on_all("attrd_updater --name rack --query | grep 'value=\"7\"'")
            self._check_health("quorate serves")
            self._check_doctor()
            for script in self._scripts:
                site.machines.run("c1", "DEBIAN_FRONTEND=noninteractive bash", data=script.read_bytes())
                site.say(f"{script.name} exits with 0")
            with self._uninterrupted("removal of Pacemaker"):
                self._type(page.removal_steps())
            for node in site.nodes:
                self._reboot(node)
            site.run_on_all(_REACHES_QUORATE)
            self._cut_power("quorate")
            with self._uninterrupted("way back", _RETURN_PAUSE_SECONDS_MAX):
                self._type(page.return_steps())
            site.run_on_all(f"pgrep -x pacemakerd && ! {_REACHES_QUORATE}")
            self._check_health("Pacemaker serves again")
            self._cut_power("Pacemaker")
        if self._long_pauses:
            raise Trouble("; ".join(self._long_pauses))

    def _type(self, steps: Sequence[page.Step]) -> None:
        """Type each command on its nodes, and repeat it where it says so."""
        if not steps:
            raise Trouble("docs/recipes/pacemaker.md lacks the steps")
        for step in steps:
            nodes = list(self._site.nodes) if step.is_for_every_node else ["c1"]
            if step.command == "quorate import hold --undo":
                self._site.wait_until_online()
            deadline = now() + WAIT_SECONDS
            while nodes:
                node = nodes.pop(0)
                code, output = self._site.machines.ask(node, f"cd {self._share}; {step.command}")
                if code and (now() > deadline or not any(message in output for message in _REPEAT_MESSAGES)):
                    raise Trouble(f"`{step.command}` exited with {code} on {node}: {output}")
                if step.command.startswith("quorate"):
                    self._site.say(f"{node}# {step.command}\n{output.strip()}")
                if code:
                    nodes.append(node)
                elif "switch" in step.command and nodes:
                    time.sleep(_LINGER_SECONDS)

    @contextmanager
    def _uninterrupted(self, title: str, pause_seconds_max: float = _PAUSE_SECONDS_MAX) -> Iterator[None]:
        """Check that the block resets no machine, moves no service, and does not make the client wait."""
        self._cluster.prioritize_service()
        state_before, began = (self._site.boot_ids(), self._cluster.active_node()), now()
        yield
        self._site.wait_until_online()
        pause = self._writer.longest_pause(began)
        if (self._site.boot_ids(), self._cluster.active_node()) != state_before:
            raise Trouble(f"{title}: a machine was reset, or the service has moved")
        if pause > pause_seconds_max:
            self._long_pauses.append(f"{title}: the client waited for {pause:.2f} s")
        self._site.say(f"{title}: no reset, longest pause {pause:.2f} s")

    def _check_health(self, title: str) -> None:
        self._site.wait_for_writes(self._writer)
        self._cluster.wait_until_redundant()
        if lost := self._writer.lost_numbers(self._cluster.stored_numbers):
            raise Trouble(f"{title}: {len(lost)} acknowledged writes are lost")
        self._site.say(f"{title}: all {len(self._writer.acknowledgements)} writes are stored")

    def _check_doctor(self) -> None:
        code, output = self._site.machines.ask("c1", "quorate doctor")
        self._site.say(f"c1# quorate doctor\n{output.strip()}")
        if code > 1:  # 1 means warnings or advice
            raise Trouble("the doctor objects to the migrated cluster")

    def _reboot(self, node: str) -> None:
        site, began, boot_ids = self._site, now(), self._site.boot_ids()
        site.run(node, "systemctl --no-block poweroff")  # a machine that restarts by itself comes back without network
        until(f"{node} has shut down", lambda: not site.is_on(node), WAIT_SECONDS)
        site.machines.order("on", node)
        site.wait_for_boot(node)
        self._check_health(f"reboot of {node}")
        if len(set(site.boot_ids()) - set(boot_ids)) != 1:
            raise Trouble(f"the reboot of {node} has reset another node")
        site.say(f"reboot of {node}: longest pause {self._writer.longest_pause(began):.1f} s")

    def _cut_power(self, stack: str) -> None:
        site, node, began = self._site, self._cluster.active_node(), now()
        site.machines.order("off", node)
        site.wait_for_writes(self._writer)
        site.say(f"power cut of {node} under {stack}: pause {self._writer.longest_pause(began):.1f} s")
        site.machines.order("on", node)
        site.wait_for_boot(node)
        self._check_health(f"{node} is back")


def _fill_share(share: Path) -> None:
    """Put quorate's packages into the directory, and make it a repository from which Pacemaker can be installed."""
    share.chmod(0o755)
    subprocess.run(
        ["apt-get", "-qq", "-oAPT::Sandbox::User=root", "download", "pacemaker", "pacemaker-cli-utils"],
        cwd=share,
        check=True,
    )
    index = subprocess.run(["dpkg-scanpackages", "."], cwd=share, check=True, capture_output=True).stdout
    (share / "Packages").write_bytes(index)
    for package in shared_packages().glob("quorate*.deb"):
        shutil.copy(package, share)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.replacement", description=__doc__)
    parser.add_argument("clusters", nargs="*", metavar="CLUSTER", help=f"any of {', '.join(CLUSTERS)}; default: all")
    parser.add_argument("--script", type=Path, action="append", default=[], help="run this on c1 after the migration")
    arguments = parser.parse_args()
    if unknown_names := set(arguments.clusters) - set(CLUSTERS):
        parser.error(f"there is no cluster {min(unknown_names)}")
    try:
        with tempfile.TemporaryDirectory(dir="/var/tmp") as share:
            _fill_share(Path(share))
            for name in arguments.clusters or CLUSTERS:
                cluster = CLUSTERS[name](name)
                with closing(cluster.site):
                    RoundTrip(cluster, Path(share), arguments.script).run()
    except (Trouble, OSError, subprocess.SubprocessError) as error:
        print(f"Failed: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
