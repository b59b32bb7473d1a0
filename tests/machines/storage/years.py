"""Cases for the long life of a set: random changes and faults, and an upgrade from the last release."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterator, Sequence
from functools import partial

from tests.machines.installation.guide import DOCS, code_blocks

from .cases import basic_takeovers, select_events, start_writing, volume
from .changes import Changes
from .disks import Disks
from .exports import Export
from .files import Files
from .install import archive, install
from .machines import CONTROLLERS, other_than
from .rounds import Event, Rounds
from .stack import Stack, until
from .takeovers import Takeovers

LAST_RELEASE = "6d994e32"
MINUTES_PER_COUNT = 3  # the default count of 20 gives an hour

# An NFS set of 0.1.0 lacks this resource (docs/operate/upgrade.md).
_CLIENTS = """set -e
crm configure primitive clients-{name} ocf:quorate:NfsClients params directories=/srv/{name}/home server=storage \\
    op monitor interval=5s timeout=60s op start timeout=120s op stop timeout=120s
crm configure modgroup nas-{name} add clients-{name} before export-{name}-home
crm_resource --wait
chmod 777 /srv/{name}/home
"""
(_PARITY_LOG_STEPS,) = code_blocks((DOCS / "recipes/storage.md").read_text(), "When a disk is missing", "console")
# The first command, `mdadm --wait`, fails if there is nothing to wait for.
_ADD_PARITY_LOG = (
    _PARITY_LOG_STEPS.replace("\n", "\nset -e\n", 1)
    .replace("md11", "{name}")
    .replace("/dev/disk/by-id/wwn-A /dev/disk/by-id/wwn-B /dev/disk/by-id/wwn-C", "{disks}")
)


def _changes(stack: Stack) -> list[tuple[str, Event]]:
    return [
        (f"{name}, {export.kind} set", event)
        for export in stack.exports
        for name, event in Changes(stack, export).all()
    ]


def _faults(stack: Stack, takeovers: Takeovers) -> Iterator[tuple[str, Event]]:
    def cut_power(victim: str) -> None:
        takeovers.cut_power(victim)
        takeovers.wait_for_both()

    def fail_port() -> None:
        takeovers.bring_home()
        takeovers.fail_port()

    for controller in CONTROLLERS:
        yield f"power of {controller}", partial(cut_power, controller)
    yield "port", fail_port
    yield "standby", takeovers.standby
    yield "give back", takeovers.bring_home
    yield "frozen for 10 s", partial(takeovers.freeze, 10)
    yield "heartbeat cable", takeovers.cut_heartbeat
    for export in stack.exports:
        yield f"a disk fails, {export.kind} set", Changes(stack, export).fail_disk


def _shuffled_forever(events: Sequence[tuple[str, Event]]) -> Iterator[tuple[str, Event]]:
    """Yield the events endlessly in random order. All occur once before any is repeated."""
    while True:
        yield from random.sample(events, len(events))


def at_random(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Alternate between one or two changes and a fault. Set $SEED to repeat an order."""
    seed = int(os.environ.get("SEED") or random.randrange(10_000))
    random.seed(seed)
    takeovers = start_writing(rounds, volume(rounds), Files(rounds.stack))
    changes, faults = (
        _shuffled_forever(select_events(_changes(rounds.stack), words)),
        _shuffled_forever(list(_faults(rounds.stack, takeovers))),
    )
    rounds.say(f"for {count * MINUTES_PER_COUNT} minutes, with SEED={seed}")
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + count * MINUTES_PER_COUNT * 60
    while time.clock_gettime(time.CLOCK_BOOTTIME) < end:
        for events in [*[changes] * random.randint(1, 2), faults]:
            rounds.run_event(*next(events))


def released(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Create the sets with the last release, and upgrade the controllers to this checkout while the client writes.

    Then run the takeovers and every change.
    """
    stack, disk, files = rounds.stack, volume(rounds), Files(rounds.stack)
    files.make()
    takeovers = start_writing(rounds, disk)
    if not stack.prints("c1", "crm configure show", "NfsClients"):
        for controller in reversed(CONTROLLERS):
            rounds.run_event(f"upgrade of {controller}", partial(_upgrade, stack, takeovers, controller))
        rounds.run_event("give back", takeovers.bring_home)
        stack.machines.run("c1", _CLIENTS.format(name=files.name))
    files.begin()
    events = [*basic_takeovers(takeovers), ("standby", takeovers.standby), ("give back", takeovers.bring_home)]
    events += [(f"parity log, {export.kind} set", partial(_add_parity_log, stack, export)) for export in stack.exports]
    for name, event in select_events([*events, *_changes(stack)], words):
        rounds.run_event(name, event)


def _upgrade(stack: Stack, takeovers: Takeovers, controller: str) -> None:
    """Upgrade a controller as "Update a controller" in docs/recipes/storage.md describes."""
    with takeovers.expect_no_fencing():
        for export in stack.exports:
            if export.node == controller:
                takeovers.move(export, other_than(controller))
        stack.machines.run(controller, "systemctl stop quorate")
        install(stack.machines, controller, archive())
        stack.machines.run(controller, "systemctl start quorate")
        takeovers.wait_for_both()


def _add_parity_log(stack: Stack, export: Export) -> None:
    """Add md's partial parity log to a set that was created without one."""
    Disks(stack, export).finish_sync()
    stack.machines.run(export.node, _ADD_PARITY_LOG.format(name=export.name, disks=" ".join(export.disks)))
    until(f"{export.name} runs again", stack.is_back)
    stack.machines.run(export.node, f"grep -qx ppl /sys/block/{export.name}/md/consistency_policy")
