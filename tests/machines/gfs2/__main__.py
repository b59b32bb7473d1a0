"""Set up GFS2 with the commands of docs/recipes/gfs2.md, and apply random faults while both nodes append to one file.

After each fault exactly one node must have kept running, and no acknowledged write may be lost. At the end, fsck.gfs2
must find nothing. The machines are shut down at the end, unless $KEEP is set.
"""

from __future__ import annotations

import argparse
import random
import sys
import time
from collections.abc import Callable
from contextlib import closing

from tests.machines.disk_recipes.recipes import Gfs2
from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.recipe import run_block
from tests.machines.vms.site import (
    HEARTBEAT_CABLES,
    LEDGER_RESOURCE,
    LEDGER_UNIT,
    WAIT_SECONDS,
    Site,
    address_of,
)
from tests.machines.vms.writer import Writer

_CABLES = (*HEARTBEAT_CABLES, "bus")
_BRIEF_CUT_SECONDS = 6  # a little longer than the token timeout
_LEDGER_CLONE = f"""{LEDGER_RESOURCE}
clone ledger-clone ledger meta interleave=true
order ledger-after-data Mandatory: data-clone ledger-clone
colocation ledger-with-data inf: ledger-clone data-clone"""


def _cut_briefly(site: Site, node: str) -> None:
    site.set_cables(node, HEARTBEAT_CABLES, are_joined=False)
    time.sleep(_BRIEF_CUT_SECONDS)
    site.set_cables(node, HEARTBEAT_CABLES, are_joined=True)


FAULTS: dict[str, Callable[[Site, str], object]] = {
    "power cut": lambda site, node: site.machines.order("off", node),
    "heartbeats cut": lambda site, node: site.set_cables(node, HEARTBEAT_CABLES, are_joined=False),
    "heartbeats cut briefly": _cut_briefly,
    "heartbeats and disks cut": lambda site, node: site.set_cables(node, _CABLES, are_joined=False),
    "kill -9 corosync": lambda site, node: site.machines.ask(node, "pkill -9 -x corosync"),
    "kill -9 dlm_controld": lambda site, node: site.machines.ask(node, "pkill -9 -x dlm_controld"),
}


def set_up(site: Site) -> None:
    recipe = Gfs2(site)
    recipe.prepare()
    site.run_on_all(LEDGER_UNIT)
    site.configure("property stonith-action=off")
    for block in recipe.blocks():
        if block.heading == "Set it up":
            run_block(site, block)
    site.configure(_LEDGER_CLONE)
    code, findings = site.machines.ask("c1", "quorate doctor")
    if code > 1:  # 1 means warnings or advice
        raise Trouble(f"the doctor objects: {findings}")


def wait_for_both_writers(site: Site, writer: Writer) -> None:
    site.wait_for_writes(writer, lambda addresses: len(addresses) == len(CONTROLLERS))
    site.wait_until_online()


def apply_fault(site: Site, writer: Writer, kind: str, victim: str) -> str:
    """Apply one fault, repair it, and return a description of the outcome. Raise `Trouble` if that is wrong."""
    boot_ids, began = dict(zip(CONTROLLERS, site.boot_ids(), strict=True)), now()
    FAULTS[kind](site, victim)
    until("a node is off", lambda: not all(map(site.is_on, CONTROLLERS)), WAIT_SECONDS)
    survivor = next(filter(site.is_on, CONTROLLERS), None)
    if survivor is None:
        raise Trouble(f"{kind}: both nodes are off")
    site.set_cables(victim, _CABLES, are_joined=True)
    site.wait_until_fenced(other_than(survivor), survivor)
    site.wait_for_writes(writer, lambda addresses: address_of(survivor) in addresses)
    pause = writer.longest_pause(began)
    site.machines.order("on", other_than(survivor))
    site.wait_for_boot(other_than(survivor))
    wait_for_both_writers(site, writer)
    if site.boot_ids()[CONTROLLERS.index(survivor)] != boot_ids[survivor]:
        raise Trouble(f"{kind}: both nodes have been off")
    if lost := writer.lost_numbers(lambda: site.ledger_numbers(survivor)):
        raise Trouble(f"{kind}: {len(lost)} acknowledged writes are lost")
    return f"{kind} on {victim}: {other_than(survivor)} went off, pause {pause:.1f} s, no write lost"


def check_file_system(site: Site) -> None:
    site.run("c1", "crm resource stop data-fs && crm_resource --wait")
    site.run_on_all("! grep gfs2 /proc/mounts")
    site.say(site.run("c1", "fsck.gfs2 -n /dev/shared/data").strip().splitlines()[-1])


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.gfs2", description=__doc__)
    parser.add_argument("--faults", type=int, default=20)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    generator = random.Random(arguments.seed)
    # Each kind occurs once before any is repeated.
    kinds = [kind for _ in range(arguments.faults) for kind in generator.sample(list(FAULTS), len(FAULTS))]
    try:
        with closing(Site("gfs2", "gfs2", CONTROLLERS)) as site:
            set_up(site)
            with closing(Writer(site.name, [address_of(node) for node in CONTROLLERS])) as writer:
                wait_for_both_writers(site, writer)
                for number, kind in enumerate(kinds[: arguments.faults], start=1):
                    site.say(f"{number} {apply_fault(site, writer, kind, generator.choice(CONTROLLERS))}")
            check_file_system(site)
            site.say(f"all {len(writer.acknowledgements)} writes are stored, and the file system is clean")
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
