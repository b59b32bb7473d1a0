"""Cut DRBD's replication link and the primary's power, and check that no synced write is lost.

The machines are shut down at the end, unless $KEEP is set.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
import time
from contextlib import closing
from pathlib import Path

from quorate.diagnosis.doctor import drbd
from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than, say
from tests.machines.storage.stack import until
from tests.machines.vms.site import FENCE_DEVICES, WAIT_SECONDS, Site

from .pair import DRBD_CONFIGURATION, IN_SYNC, IS_MOUNTED, REPLICATION_CABLE, create_drbd, drbd_shows, has_ban

OBSERVATION_SECONDS = 20  # how long the outdated node is watched after it has fenced the primary
WRITES_PER_STEP = 20
_DIVERGE = """set -e
drbdadm disconnect data; drbdadm primary --force data
dd if=/dev/zero of=/dev/drbd0 bs=4k count=1 oflag=direct status=none
udevadm settle; drbdadm secondary data; drbdadm connect data
"""
_ADVICE_PATTERN = r"(drbdadm [\w -]+?) +# on (VICTIM|the other node)(?:, (if|unless) it is StandAlone)?"
_IS_STANDALONE = drbd_shows("cs:StandAlone")
_HAS_SCORE = "[[ $(crm_attribute -N {node} -l reboot -n master-drbd -G -q) = 10000 ]]"
_RECORDED_COMMANDS = {
    "proc": "cat /proc/drbd",
    "dump.xml": "drbdadm dump-xml",
    "cib.xml": "cibadmin -Q",
    "dmesg": "dmesg",
}


class Demo:
    """The faults in their order, and the writes that have been acknowledged so far."""

    def __init__(self, site: Site, record_directory: Path | None) -> None:
        self._site, self._machines = site, site.machines
        self._record_directory = record_directory
        self._write_count = 0

    def run(self) -> None:
        primary = self._find_primary()
        self._cut_replication(primary)
        self._lose_only_current_copy(primary)
        self._heal(primary)
        self._split_brain(primary)
        self._fail_over(primary)

    def _find_primary(self) -> str:
        def mounting_nodes() -> list[str]:
            return [node for node in CONTROLLERS if self._machines.ask(node, IS_MOUNTED)[0] == 0]

        until("the file system is mounted", lambda: bool(mounting_nodes()), WAIT_SECONDS)
        (primary,) = mounting_nodes()
        self._site.wait(primary, "DRBD is in sync", IN_SYNC)
        self._write(primary)
        self._record("in-sync", primary)
        self._expect_findings(primary)
        say(f"{primary} is the primary, and its peer is in sync")
        return primary

    def _cut_replication(self, primary: str) -> None:
        self._machines.order("cut", other_than(primary), REPLICATION_CABLE)
        self._write(primary)
        self._site.wait(primary, "the handler has outdated the peer", drbd_shows("ds:UpToDate/Outdated"))
        if not has_ban(self._site, primary):
            raise Trouble("the fence handler has not banned the peer")
        self._write(primary)
        self._record("cut-primary", primary)
        self._record("cut-secondary", other_than(primary))
        self._expect_findings(primary, "drbd-disconnected", "drbd-peer-banned")
        for command, text in (("quorate status", "cannot safely fail over"), ("quorate explain files", "Keep the ban")):
            if text not in (output := self._machines.ask(primary, command)[1]):
                raise Trouble(f"`{command}` does not say {text!r}: {output}")
        say("the replication link is cut: the primary writes on, and its peer is banned")

    def _lose_only_current_copy(self, primary: str) -> None:
        peer = other_than(primary)
        self._machines.order("off", primary)
        self._site.wait(peer, f"{primary} is fenced", f"[[ $(crm_mon -1) = *'OFFLINE: [ {primary} ]'* ]]")
        time.sleep(OBSERVATION_SECONDS)
        was_promoted = "-> Primary" in self._machines.run(peer, "dmesg").rpartition("-> NetworkFailure")[2]
        if was_promoted or 'operation="promote"' in self._machines.run(peer, "cibadmin -Q -o status"):
            raise Trouble(f"the cluster has tried to promote {peer}, whose data is outdated")
        self._record("primary-lost", peer)
        say(f"{primary} has lost power and is fenced: the outdated {peer} is not promoted")

    def _heal(self, primary: str) -> None:
        self._machines.order("join", other_than(primary), REPLICATION_CABLE)
        self._machines.order("up", primary)
        self._site.wait(primary, "the file system is mounted and in sync", f"{IS_MOUNTED} && {IN_SYNC}")
        until("the ban is removed", lambda: not has_ban(self._site, primary), WAIT_SECONDS)
        self._verify(primary)
        say(f"{primary} is back with all {self._write_count} writes: its peer is in sync, and the ban is gone")

    def _split_brain(self, primary: str) -> None:
        """Force a split brain by hand, and resolve it with the commands that the doctor prints."""
        machines, victim = self._machines, other_than(primary)
        machines.run(primary, "crm configure property maintenance-mode=true && drbdadm disconnect data")
        self._write(primary)
        machines.run(victim, _DIVERGE)
        machines.run(primary, "drbdadm connect data")
        self._site.wait(primary, "DRBD finds the split brain", "[[ $(dmesg) = *'Split-Brain detected'* ]]")
        self._record("split-brain", primary)
        advice = self._expect_findings(primary, "drbd-split-brain")
        for command, node, condition in re.findall(_ADVICE_PATTERN, advice):
            guard = {"": "true", "if": _IS_STANDALONE, "unless": f"! {_IS_STANDALONE}"}[condition]
            machines.run(victim if node == "VICTIM" else primary, f"if {guard}; then {command}; fi")
        self._site.wait(primary, "DRBD is in sync", IN_SYNC)
        until("the ban is removed", lambda: not has_ban(self._site, primary), WAIT_SECONDS)
        machines.run(primary, "crm configure property maintenance-mode=false")
        self._site.wait(primary, f"{victim} can be promoted", _HAS_SCORE.format(node=victim))
        self._expect_findings(primary)
        say(f"a forced split brain is reported, and the doctor's commands resolve it at the cost of {victim}'s changes")

    def _fail_over(self, primary: str) -> None:
        peer = other_than(primary)
        self._write(primary)
        self._machines.order("off", primary)
        self._site.wait(peer, "the file system has failed over", IS_MOUNTED)
        self._verify(peer)
        self._record("failed-over", peer)
        say(f"{primary} has lost power while in sync: {peer} serves all {self._write_count} writes")

    def _expect_findings(self, node: str, *codes: str) -> str:
        """Check that the doctor reports exactly these findings about DRBD, and return its output."""
        output = self._machines.ask(node, "quorate doctor --json")[1]
        if {code for code in drbd.CODES if f'"{code}"' in output} != set(codes) or '"findings"' not in output:
            raise Trouble(f"expected the findings {list(codes)}, but the doctor on {node} says: {output}")
        return output

    def _write(self, node: str) -> None:
        """Append numbered lines to a file. Each line is synced before the next one is written."""
        first, last = self._write_count + 1, self._write_count + WRITES_PER_STEP
        append = "dd of=/srv/data/numbers obs=9 oflag=append,sync conv=notrunc status=none"
        self._machines.run(node, f"{IS_MOUNTED} && seq -f %08.0f {first} {last} | {append} && sync /srv/data")
        self._write_count = last

    def _verify(self, node: str) -> None:
        numbers = [int(line) for line in self._machines.run(node, "cat /srv/data/numbers").split()]
        if numbers != list(range(1, self._write_count + 1)):
            raise Trouble(f"{node} has {len(numbers)} lines after {self._write_count} synced writes")

    def _record(self, state: str, node: str) -> None:
        if self._record_directory is not None:
            for suffix, command in _RECORDED_COMMANDS.items():
                (self._record_directory / f"{state}.{suffix}").write_text(self._machines.ask(node, command)[1])


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.drbd", description=__doc__)
    parser.add_argument("--record", type=Path, metavar="DIRECTORY", help="save the state after each fault here")
    arguments = parser.parse_args()
    try:
        with closing(Site(os.environ.get("STORAGE_LAB_NAME") or "drbd", "plain", CONTROLLERS)) as site:
            site.boot(CONTROLLERS)
            create_drbd(site, "resource-only")
            site.start_quorate()
            drbd_resources = DRBD_CONFIGURATION.format(group="group service files")
            site.configure(f"{FENCE_DEVICES.format(delay='')}property stonith-action=off\n{drbd_resources}")
            Demo(site, arguments.record).run()
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
