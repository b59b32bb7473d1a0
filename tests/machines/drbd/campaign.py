"""Apply the same random faults to a DRBD pair under quorate and to one under Pacemaker, while a client writes.

A stack fails if it loses an acknowledged write, promotes an outdated node, or does not recover. The exit code is 1 if
quorate fails. The machines are shut down at the end, unless $KEEP is set.
"""

from __future__ import annotations

import argparse
import random
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than, shell_wait
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.site import (
    FENCE_DEVICES,
    HEARTBEAT_CABLES,
    LEDGER_RESOURCE,
    LEDGER_UNIT,
    STACK_IMAGES,
    WAIT_SECONDS,
    Site,
    address_of,
)
from tests.machines.vms.writer import Writer

from .pair import BAN, DRBD_CONFIGURATION, IN_SYNC, REPLICATION_CABLE, create_drbd, drbd_shows, has_ban

_CABLES = (*HEARTBEAT_CABLES, REPLICATION_CABLE)
_WATCH_SECONDS = 15  # how long an outdated node is watched once it is alone
_UNFENCE_SECONDS = 30
_DELAY_SECONDS_MAX = 10  # long enough to hit the time before, in and after the fence handler


class Fault(NamedTuple):
    kind: str
    delay_seconds: float  # the time between its two steps


class Campaign:
    """One stack's pair, its client, and what has happened to it."""

    def __init__(self, stack: str) -> None:
        self.stack = stack
        self.site = Site(f"drbd-{stack}", STACK_IMAGES[stack], CONTROLLERS, cpu_offset=list(STACK_IMAGES).index(stack))
        self.pauses: dict[str, list[float]] = defaultdict(list)
        self.leftover_bans = 0
        self.write_count = 0
        self.failure = ""

    def run(self, faults: Sequence[Fault]) -> None:
        try:
            self._set_up()
            self._writer = Writer(self.site.name, [address_of(node) for node in CONTROLLERS])
            try:
                self._recover()
                for number, fault in enumerate(faults, start=1):
                    self._apply(number, fault)
            finally:
                self._writer.close()
                self.write_count = len(self._writer.acknowledgements)
        except Trouble as trouble:
            self.failure = str(trouble)
            self.site.say(f"FAILED: {trouble}")
        finally:
            self.site.close()

    def _set_up(self) -> None:
        site = self.site
        site.boot(CONTROLLERS)
        site.run_on_all(LEDGER_UNIT)
        create_drbd(site, "resource-and-stonith")
        if self.stack == "quorate":
            site.start_quorate()
        else:
            site.start_pacemaker()
        # Pacemaker needs a delay so that the nodes do not fence each other.
        devices = FENCE_DEVICES.format(delay="" if self.stack == "quorate" else " pcmk_delay_base=5s")
        drbd = DRBD_CONFIGURATION.format(group=f"{LEDGER_RESOURCE}\ngroup service files ledger")
        site.configure(f"{devices}property stonith-action=off\n{drbd}")

    def _apply(self, number: int, fault: Fault) -> None:
        began, primary = now(), self._primary()
        FAULTS[fault.kind](self, primary, fault.delay_seconds)
        self._recover()
        if lost := self._writer.lost_numbers(lambda: self.site.ledger_numbers(self._primary())):
            raise Trouble(f"{len(lost)} acknowledged writes were lost in fault {number} ({fault.kind})")
        self.pauses[fault.kind].append(pause := self._writer.longest_pause(began))
        self.site.say(f"{number} {fault.kind} ({fault.delay_seconds:.1f} s): pause {pause:.1f} s, no write lost")

    def _primary(self) -> str:
        address = self._writer.acknowledgements[-1].address
        return next(node for node in CONTROLLERS if address_of(node) == address)

    def _recover(self) -> None:
        """Repair everything, and wait until the pair could fail over again."""
        site = self.site
        for node in CONTROLLERS:
            site.set_cables(node, _CABLES, are_joined=True)
            site.machines.order("on", node)
        for node in CONTROLLERS:
            site.wait_for_boot(node)
        site.wait_for_writes(self._writer)
        primary = self._primary()
        site.wait(primary, "DRBD is in sync", IN_SYNC)
        site.wait_until_online(primary)
        deadline = now() + _UNFENCE_SECONDS
        while has_ban(site, primary):
            if now() > deadline:  # DRBD calls the unfence handler only after a resynchronization
                self.leftover_bans += 1
                site.say("the ban has outlasted the resynchronization, and is deleted by hand")
                site.run(primary, f"cibadmin --delete --xml-text '<rsc_location id=\"{BAN}\"/>'")
            time.sleep(2)
        score = f"crm_attribute -N {other_than(primary)} -l reboot -n master-drbd -G -q"
        site.wait(primary, "the peer can be promoted", f"[[ $({score}) = 10000 ]] || ! sleep 5")
        site.wait_for_writes(self._writer)

    def _cut_replication(self, primary: str) -> None:
        self.site.set_cables(primary, [REPLICATION_CABLE], are_joined=False)

    def _write_alone(self, primary: str) -> None:
        """Cut the replication link, and wait until the primary has acknowledged writes that its peer lacks."""
        self._cut_replication(primary)
        self.site.wait(primary, "the handler has outdated the peer", drbd_shows("ds:UpToDate/Outdated"))
        self.site.wait_for_writes(self._writer)

    def _expect_no_promotion(self, outdated_node: str) -> None:
        if self.site.succeeds(outdated_node, shell_wait(drbd_shows("ro:Primary"), _WATCH_SECONDS)):
            raise Trouble(f"{outdated_node} was promoted, although its data is outdated")

    def _kill_and_await_fencing(self, node: str) -> None:
        self.site.machines.order("off", node)
        self.site.wait_until_fenced(node, other_than(node))

    def _wait_for_fencing(self) -> None:
        until("a node is fenced", lambda: not all(map(self.site.is_on, CONTROLLERS)), WAIT_SECONDS)
        self.site.wait_for_writes(self._writer)

    def kill_primary(self, primary: str, _: float) -> None:
        self.site.machines.order("off", primary)
        self.site.wait_for_writes(self._writer)

    def kill_secondary(self, primary: str, _: float) -> None:
        self._kill_and_await_fencing(other_than(primary))
        self.site.wait_for_writes(self._writer)

    def interrupt_replication(self, primary: str, delay_seconds: float) -> None:
        self._cut_replication(primary)
        time.sleep(delay_seconds)

    def kill_lone_primary(self, primary: str, _: float) -> None:
        self._write_alone(primary)
        self._kill_and_await_fencing(primary)
        self._expect_no_promotion(other_than(primary))

    def evacuate_lone_primary(self, primary: str, _: float) -> None:
        self._write_alone(primary)
        self._set_standby(primary, "on")
        self.site.wait(primary, "the primary is demoted", f"! {drbd_shows('ro:Primary')}")
        self._expect_no_promotion(other_than(primary))
        self._set_standby(primary, "off")

    def kill_primary_around_handler(self, primary: str, delay_seconds: float) -> None:
        """Kill the primary shortly after the cut. Its peer may take over only if it has all acknowledged writes."""
        self._cut_replication(primary)
        time.sleep(delay_seconds)
        self._kill_and_await_fencing(primary)
        self.site.succeeds(other_than(primary), shell_wait(drbd_shows("ro:Primary"), _WATCH_SECONDS))

    def cut_heartbeats(self, primary: str, _: float) -> None:
        self.site.set_cables(primary, HEARTBEAT_CABLES, are_joined=False)
        self._wait_for_fencing()

    def cut_all_cables(self, primary: str, _: float) -> None:
        self.site.set_cables(primary, _CABLES, are_joined=False)
        self._wait_for_fencing()

    def kill_both(self, primary: str, delay_seconds: float) -> None:
        """Cut the power of both nodes while the peer is outdated, and start the peer first."""
        self._write_alone(primary)
        for node in (primary, other_than(primary)):
            self.site.machines.order("off", node)
        self.site.machines.order("on", other_than(primary))
        time.sleep(delay_seconds)

    def move_service(self, primary: str, _: float) -> None:
        self._set_standby(primary, "on")
        self.site.wait_for_writes(self._writer, lambda addresses: address_of(other_than(primary)) in addresses)
        self._set_standby(primary, "off")

    def _set_standby(self, node: str, value: str) -> None:
        self.site.run(node, f"crm_attribute --node {node} --name standby --update {value}")


FAULTS: dict[str, Callable[[Campaign, str, float], None]] = {
    "primary loses power": Campaign.kill_primary,
    "secondary loses power": Campaign.kill_secondary,
    "replication is interrupted": Campaign.interrupt_replication,
    "replication is cut, writes go on, primary loses power": Campaign.kill_lone_primary,
    "replication is cut, primary loses power within 10 s": Campaign.kill_primary_around_handler,
    "heartbeats are cut": Campaign.cut_heartbeats,
    "heartbeats and replication are cut": Campaign.cut_all_cables,
    "replication is cut, both lose power, outdated peer boots first": Campaign.kill_both,
    "primary goes to standby": Campaign.move_service,
    "replication is cut, writes go on, primary goes to standby": Campaign.evacuate_lone_primary,
}
# The faults of one round. An interruption has a random length, so it comes several times.
_ROUND = (*FAULTS, *["replication is interrupted"] * 4)


def draw_faults(count: int, seed: int) -> list[Fault]:
    """Return a schedule of rounds, each in a random order."""
    generator = random.Random(seed)
    kinds: list[str] = []
    while len(kinds) < count:
        kinds += generator.sample(_ROUND, len(_ROUND))
    return [Fault(kind, generator.uniform(0, _DELAY_SECONDS_MAX)) for kind in kinds[:count]]


def print_report(campaigns: Sequence[Campaign]) -> None:
    print(f"\n{'median pause (number of faults)':<66}" + "".join(f"{campaign.stack:>16}" for campaign in campaigns))
    for kind in FAULTS:
        samples = [campaign.pauses[kind] for campaign in campaigns]
        cells = [f"{statistics.median(pauses):.1f} s ({len(pauses)})" if pauses else "-" for pauses in samples]
        print(f"{kind:<66}" + "".join(f"{cell:>16}" for cell in cells))
    for campaign in campaigns:
        outcome = f"FAILED: {campaign.failure}" if campaign.failure else "none lost"
        print(f"{campaign.stack}: {campaign.write_count} writes, {campaign.leftover_bans} leftover bans; {outcome}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.drbd.campaign", description=__doc__)
    parser.add_argument("--faults", type=int, default=50)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", choices=list(STACK_IMAGES))
    arguments = parser.parse_args()
    try:
        campaigns = [Campaign(stack) for stack in STACK_IMAGES if arguments.only in (None, stack)]
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    faults = draw_faults(arguments.faults, arguments.seed)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda campaign: campaign.run(faults), campaigns))
    print_report(campaigns)
    return int(bool(campaigns[0].failure))


if __name__ == "__main__":
    sys.exit(main())
