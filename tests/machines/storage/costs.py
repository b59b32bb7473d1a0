"""The case `costs`: measure the latency of the path through the partner controller, and of the write cache.

fio runs on the client and uses each path in turn, all in one run.
"""

from __future__ import annotations

import json
import os
import statistics
from collections.abc import Sequence

from .cases import start_writing, volume
from .exports import Volume
from .mirrored import Mirrored
from .rounds import Rounds

RUNS = 5
DELAYS_MS = (0, 5)  # the lab's disks are in memory; a spinning disk takes about 5 ms
# fio sends one request at a time, so it measures the latency of the path. It works beyond the blocks of `witness`.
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
    """Print a table of latencies for each disk delay. The client's other writes are stopped meanwhile."""
    plain, cached = volume(rounds), Mirrored(rounds.stack)
    start_writing(rounds, plain, cached)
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
        runs = [{name: _measure_latencies(rounds, *path) for name, path in paths.items()} for _ in range(RUNS)]
        rounds.say(
            f"disk delay {delay_ms} ms; {os.cpu_count()} cores; median latency, with its range over {RUNS} runs:"
        )
        print(f"| Path | {' | '.join(LOADS)} |")
        for name in paths:
            times = [sorted(run[name][column] for run in runs) for column in range(len(LOADS))]
            print(
                f"| {name} | {' | '.join(f'{statistics.median(ms):.1f} ms ({ms[0]:.1f} to {ms[-1]:.1f})' for ms in times)} |"
            )
    rounds.stack.machines.run("shelf", "tc qdisc delete dev bus root")
    for export in (plain, cached):
        export.begin()
    rounds.run_event("after the measurement", cached.await_cache)


def _measure_latencies(rounds: Rounds, export: Volume, node: str) -> list[float]:
    """Return the median latency of each load on the path through `node`, in milliseconds."""
    jobs = [
        _JOB.format(number=number, kind=kind, size=size, count=count)
        for number, (kind, size, count) in enumerate(LOADS.values())
    ]
    output = rounds.stack.machines.run(
        "client", _DISK.format(volume=export.volume, node=node) + _FIO.format(jobs=" ".join(jobs))
    )
    results = [
        job["read" if job["read"]["total_ios"] else "write"] for job in json.loads(output[output.index("{") :])["jobs"]
    ]
    return [result["clat_ns"]["percentile"]["50.000000"] / 1e6 for result in results]
