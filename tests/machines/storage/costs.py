"""What the path over the other controller and the write cache cost: fio on the client, on each path in turn, in one run."""

from __future__ import annotations

import json
import os
import statistics
from collections.abc import Sequence

from .cases import begin, volume
from .exports import Volume
from .mirrored import Mirrored
from .rounds import Rounds

TURNS = 5
DELAYS_MS = (0, 5)  # the disks of the laboratory are in memory; one that turns takes about as long as the second
# One request at a time, so that each one's time is that of its way. They go behind the blocks of the witness.
LOADS = {
    "write 4 KiB": ("randwrite", "4k", 50),
    "read 4 KiB": ("randread", "4k", 50),
    "write 256 KiB": ("write", "256k", 10),
}
_FIO = "fio --output-format=json --thread --direct=1 --offset=8M --size=8M --filename=$disk {jobs}"
_JOB = "--name={number} --stonewall --rw={kind} --bs={size} --number_ios={count}"
_DISK = """for session in /sys/class/iscsi_session/*; do
    grep -q -- '-{volume}\\.{node}$' $session/targetname && disk=/dev/$(ls $session/device/target*/*/block)
done
"""


def costs(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Nothing else writes meanwhile."""
    plain, cached = volume(rounds), Mirrored(rounds.stack)
    begin(rounds, plain, cached)
    cached.await_cache()
    paths = {
        "serving controller": (plain, "c1"),
        "other controller": (plain, "c2"),
        "write cache, serving controller": (cached, "c1"),
        "write cache, other controller": (cached, "c2"),
    }
    for export in (plain, cached):
        export.writes.end()
    for delay_ms in DELAYS_MS:
        rounds.stack.machines.run("shelf", f"tc qdisc replace dev bus root netem delay {delay_ms}ms")
        turns = [{name: _measured(rounds, *path) for name, path in paths.items()} for _ in range(TURNS)]
        rounds.say(
            f"the disks answer {delay_ms} ms late; {os.cpu_count()} cores; median of a request, with its range over {TURNS} turns:"
        )
        print(f"| Path | {' | '.join(LOADS)} |")
        for name in paths:
            times = [sorted(turn[name][place] for turn in turns) for place in range(len(LOADS))]
            print(
                f"| {name} | {' | '.join(f'{statistics.median(each):.1f} ms ({each[0]:.1f} to {each[-1]:.1f})' for each in times)} |"
            )
    rounds.stack.machines.run("shelf", "tc qdisc delete dev bus root")
    for export in (plain, cached):
        export.begin()
    rounds.watch("after the measurement", cached.await_cache)


def _measured(rounds: Rounds, export: Volume, node: str) -> list[float]:
    """The median of each load, in milliseconds."""
    jobs = [
        _JOB.format(number=number, kind=kind, size=size, count=count)
        for number, (kind, size, count) in enumerate(LOADS.values())
    ]
    said = rounds.stack.machines.run(
        "client", _DISK.format(volume=export.volume, node=node) + _FIO.format(jobs=" ".join(jobs))
    )
    found = [
        job["read" if job["read"]["total_ios"] else "write"] for job in json.loads(said[said.index("{") :])["jobs"]
    ]
    return [each["clat_ns"]["percentile"]["50.000000"] / 1e6 for each in found]
