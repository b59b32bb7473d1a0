"""Fence with fence_scsi and fence_mpath on a real iSCSI target, under quorate and under Pacemaker.

The standby is fenced after `split`, and the active node after every other fault. No write of the fenced node may reach
the disk until that node has rebooted and the cluster has unfenced it. The machines are shut down at the end, unless
$KEEP is set.
"""

from __future__ import annotations

import argparse
import itertools
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from tests.machines.nemesis.__main__ import positive
from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.site import HEARTBEAT_CABLES, WAIT_SECONDS, Site

from .disk import PROBE, SERVICE, DiskObserver
from .pair import DEVICES, IMAGES, Pair

REUNION_SECONDS = 12  # The fenced node hears its peer again for this long, which is more than two token timeouts.


def cut_heartbeats(site: Site, node: str) -> None:
    site.set_cables(node, HEARTBEAT_CABLES, are_joined=False)


# Each fault hits the node that must be fenced. `lost-split` comes last, because it changes the configuration.
FAULTS: dict[str, Callable[[Site, str], None]] = {
    "split": cut_heartbeats,
    "power-cut": lambda site, node: site.machines.order("off", node),
    "hang": lambda site, node: site.machines.order("freeze", node),
    "lost-split": cut_heartbeats,
}


def wait_for_write(disk: DiskObserver, writer: str, *nodes: str) -> str:
    """Wait for a new write of this writer on one of the nodes, and return that node."""
    since = now()

    def writing_nodes() -> list[str]:
        return [node for node in nodes if disk.write_times(node, since, writer)]

    until(f"the {writer} on {' or '.join(nodes)} writes", lambda: bool(writing_nodes()), WAIT_SECONDS)
    return writing_nodes()[0]


def try_to_write(pair: Pair, fault: str, victim: str) -> None:
    """Let the fenced node write: while it is alone, when it hears its peer again, and after a reboot."""
    site = pair.site
    if fault == "hang":
        cut_heartbeats(site, victim)
        site.machines.order("thaw", victim)
        site.wait_for_boot(victim)
    if fault != "power-cut":
        pair.expect_conflict(victim)
        site.set_cables(victim, HEARTBEAT_CABLES, are_joined=True)
        time.sleep(REUNION_SECONDS)
    pair.reboot(victim)
    pair.expect_conflict(victim)


def apply_fault(pair: Pair, disk: DiskObserver, fault: str) -> str:
    """Apply one fault, repair it, and return a description of the outcome. Raise `Trouble` if that is wrong."""
    for node in CONTROLLERS:
        wait_for_write(disk, PROBE, node)
    owner = wait_for_write(disk, SERVICE, *CONTROLLERS)
    survivor = owner if fault == "split" else other_than(owner)  # The fencing delay favours the active node.
    victim = other_than(survivor)
    if fault == "lost-split":
        pair.favor(survivor)
        wait_for_write(disk, SERVICE, owner)
    began = now()
    FAULTS[fault](pair.site, victim)
    wait_for_write(disk, SERVICE, survivor)
    pair.site.wait_until_fenced(victim, survivor)
    fenced_at = now() if survivor == owner else disk.write_times(survivor, began, SERVICE)[0]
    try_to_write(pair, fault, victim)
    if late_writes := disk.write_times(victim, fenced_at):
        raise Trouble(f"{fault}: a write of {victim} arrived {late_writes[0] - fenced_at:.1f} s after its fencing")
    last_write = max(disk.write_times(victim, began), default=began)
    pair.start_stack(victim)
    wait_for_write(disk, PROBE, victim)
    pair.site.wait_until_online(survivor)
    if disk.write_times(victim, disk.write_times(survivor, began, SERVICE)[0], SERVICE):
        raise Trouble(f"{fault}: the service has written on {victim}, although it ran on {survivor}")
    wait_for_write(disk, SERVICE, survivor)
    times = sorted([began, *(at for node in CONTROLLERS for at in disk.write_times(node, began, SERVICE))])
    pause = max(later - earlier for earlier, later in itertools.pairwise(times))
    return (
        f"{fault}: {victim} wrote for {last_write - began:.1f} s more, then its writes failed until it was unfenced; "
        f"the service {'stayed on' if survivor == owner else 'moved to'} {survivor} and paused {pause:.1f} s"
    )


def run_cases(pair: Pair, faults: Sequence[str]) -> bool:
    """Apply the faults to one cluster, print each result, and return whether all have passed."""
    with closing(pair.site) as site:
        try:
            pair.set_up()
            with closing(DiskObserver(pair.disk_file)) as disk:
                for fault in faults:
                    site.say(f"ok: {apply_fault(pair, disk, fault)}")
        except Trouble as trouble:
            site.say(f"FAILED: {trouble}")
            print(pair.format_logs(), flush=True)
            return False
    return True


def main() -> int:
    words = [*IMAGES, *DEVICES, *FAULTS]
    parser = argparse.ArgumentParser(prog="make soak ONLY=iscsi", description=__doc__)
    parser.add_argument("only", nargs="*", help=f"the stacks, agents and faults to test: {', '.join(words)}")
    parser.add_argument("--jobs", type=positive, default=1, help="how many clusters run side by side")
    arguments = parser.parse_args()
    if unknown_words := [word for word in arguments.only if word not in words]:
        parser.error(f"{unknown_words[0]} is no stack, agent or fault: choose from {', '.join(words)}")
    stacks, agents, faults = (
        [word for word in choices if word in arguments.only] or list(choices) for choices in (IMAGES, DEVICES, FAULTS)
    )
    try:
        pairs = [Pair(stack, agent, index) for index, (stack, agent) in enumerate(itertools.product(stacks, agents))]
        with ThreadPoolExecutor(arguments.jobs) as pool:
            results = list(pool.map(lambda pair: run_cases(pair, faults), pairs))
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    print(f"{sum(results)} of {len(results)} clusters have passed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
