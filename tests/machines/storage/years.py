"""What happens to storage in its years: changes among faults in a random order, and sets that the last release has made."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterator, Sequence
from functools import partial

from .cases import begin, chosen, three, volume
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
MINUTES_FOR_A_COUNT = 3  # the usual 20 are an hour

# docs/storage.md, "Files by NFS" and "When a disk is missing"
_CLIENTS = """set -e
crm configure primitive clients-{name} ocf:quorate:NfsClients params directories=/srv/{name}/home server=storage \\
    op monitor interval=5s timeout=60s op start timeout=120s op stop timeout=120s
crm configure modgroup nas-{name} add clients-{name} before export-{name}-home
crm_resource --wait
chmod 777 /srv/{name}/home
"""
_LOG = """mdadm --wait /dev/{name}
set -e
crm resource stop {name}
crm_resource --wait
mdadm --assemble /dev/{name} --update=no-bbl {disks}
mdadm --readwrite /dev/{name}
mdadm --grow --bitmap=none /dev/{name}
mdadm --grow --consistency-policy=ppl /dev/{name}
mdadm --stop /dev/{name}
crm resource start {name}
"""


def _changes(stack: Stack) -> list[tuple[str, Event]]:
    return [
        (f"{name}, {export.kind} set", event)
        for export in stack.exports
        for name, event in Changes(stack, export).all()
    ]


def _faults(stack: Stack, takeovers: Takeovers) -> Iterator[tuple[str, Event]]:
    def power(victim: str) -> None:
        takeovers.power(victim)
        takeovers.back()

    def port() -> None:
        takeovers.home()
        takeovers.port()

    for each in CONTROLLERS:
        yield f"power of {each}", partial(power, each)
    yield "port", port
    yield "standby", takeovers.standby
    yield "give back", takeovers.home
    yield "frozen for 10 s", partial(takeovers.freeze, 10)
    yield "heartbeat cable", takeovers.heartbeat
    for export in stack.exports:
        yield f"a disk fails, {export.kind} set", Changes(stack, export).lose


def _drawn(events: Sequence[tuple[str, Event]]) -> Iterator[tuple[str, Event]]:
    """Without end. Each has its turn before one comes again."""
    while True:
        yield from random.sample(events, len(events))


def at_random(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """One or two changes, then a fault, and so on. $SEED repeats the order."""
    seed = int(os.environ.get("SEED") or random.randrange(10_000))
    random.seed(seed)
    takeovers = begin(rounds, volume(rounds), Files(rounds.stack))
    changes, faults = _drawn(chosen(_changes(rounds.stack), words)), _drawn(list(_faults(rounds.stack, takeovers)))
    rounds.say(f"for {count * MINUTES_FOR_A_COUNT} minutes, with SEED={seed}")
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + count * MINUTES_FOR_A_COUNT * 60
    while time.clock_gettime(time.CLOCK_BOOTTIME) < end:
        for events in [*[changes] * random.randint(1, 2), faults]:
            rounds.watch(*next(events))


def released(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """The last release makes the sets. The controllers get this one while the client writes, the sets move, and each change is made."""
    stack, disk, files = rounds.stack, volume(rounds), Files(rounds.stack)
    files.make()
    takeovers = begin(rounds, disk)
    if not stack.says("c1", "crm configure show", "NfsClients"):
        for each in reversed(CONTROLLERS):
            rounds.watch(f"upgrade of {each}", partial(_upgrade, stack, takeovers, each))
        rounds.watch("give back", takeovers.home)
        stack.machines.run("c1", _CLIENTS.format(name=files.name))
    files.begin()
    events = [*three(takeovers), ("standby", takeovers.standby), ("give back", takeovers.home)]
    events += [(f"parity log, {each.kind} set", partial(_add_log, stack, each)) for each in stack.exports]
    for name, event in chosen([*events, *_changes(stack)], words):
        rounds.watch(name, event)


def _upgrade(stack: Stack, takeovers: Takeovers, controller: str) -> None:
    """As docs/storage.md says in "Update a controller"."""
    with takeovers.unfenced():
        for export in stack.exports:
            if export.node == controller:
                takeovers.move(export, other_than(controller))
        stack.machines.run(controller, "systemctl stop quorate")
        install(stack.machines, controller, archive())
        stack.machines.run(controller, "systemctl start quorate")
        takeovers.back()


def _add_log(stack: Stack, export: Export) -> None:
    Disks(stack, export).hurry()
    stack.machines.run(export.node, _LOG.format(name=export.name, disks=" ".join(export.disks)))
    until(f"{export.name} runs again", stack.is_back)
    stack.machines.run(export.node, f"grep -qx ppl /sys/block/{export.name}/md/consistency_policy")
