"""`python -m bench.scheduler [--sizes 3x30,...] [--repeat N] [--limit SECONDS]`: what a decision costs, ours and the peer's.

The whole process `crm_simulate -x FILE -R -Q -G GRAPH` is timed, as a person would run it, for every size of cluster, cold
and with one node lost; then the decision alone in a process that is warm, as the daemon's worker is. Time is the median of
wall seconds, beside it the least processor seconds (which other work on the machine disturbs less) and the most memory.
A bar is for the machine on which the peer took what stands beside it here; where the peer is installed and takes longer in the
same run, a time over the bar is also held against the bar times that much, and both are told.
The exponent is fitted to processor time over nodes x resources, the sizes from 8x200 on. The peer, where it is installed,
runs the same files in turn; above the limit it is stopped, and larger sizes of the kind are left out.
"""

from __future__ import annotations

import argparse
import gc
import math
import os
import platform
import statistics
import sys
import tempfile
import time
from pathlib import Path

import msgspec

from bench import scheduler_cibs
from quorate.core.scheduler import schedule_bytes

SIZES = "3x30,8x200,16x500,32x1000,32x3000"
PEER = "/usr/sbin/crm_simulate"
# (nodes, resources, kind) -> wall seconds allowed
BARS = {
    (3, 30, "cold"): 0.3,
    (8, 200, "cold"): 0.8,
    (16, 500, "cold"): 1.5,
    (16, 500, "lost"): 1.2,
    (32, 1000, "cold"): 6,
    (32, 1000, "lost"): 4,
    (32, 3000, "cold"): 25,
    (32, 3000, "lost"): 14,
}
# the peer's median seconds where the bars were set
PEER_THEN = {
    (3, 30, "cold"): 0.03,
    (8, 200, "cold"): 0.19,
    (16, 500, "cold"): 1.5,
    (16, 500, "lost"): 0.9,
    (32, 1000, "lost"): 4,
    (32, 3000, "lost"): 23,
}
WARM_BARS_MS = {(3, 30): 25, (8, 200): 150}
MEMORY_BAR_MB = 1400


class Runs(msgspec.Struct):
    """Runs of one command on one file. Seconds, and megabytes at the peak."""

    wall: list[float] = msgspec.field(default_factory=list)
    processor: list[float] = msgspec.field(default_factory=list)
    memory: list[float] = msgspec.field(default_factory=list)
    stopped: bool = False

    def text(self, limit: float) -> str:
        if self.stopped:
            return f"> {limit:g} s"
        return f"{statistics.median(self.wall):8.2f} s  {min(self.processor):8.2f} s  {max(self.memory):6.0f} MB"


def _seconds() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def run(command: list[str], runs: Runs, limit: float) -> None:
    """Once, to the end or the limit. Raises OSError when it cannot be started, ChildProcessError when it fails."""
    began = _seconds()
    null = os.open(os.devnull, os.O_RDWR)
    pid = os.posix_spawn(
        command[0],
        command,
        dict(os.environ),
        file_actions=[(os.POSIX_SPAWN_DUP2, null, 0), (os.POSIX_SPAWN_DUP2, null, 1), (os.POSIX_SPAWN_DUP2, null, 2)],
    )
    os.close(null)
    while True:
        done, status, usage = os.wait4(pid, os.WNOHANG)
        wall = _seconds() - began
        if done:
            break
        if wall > limit:
            os.kill(pid, 9)
            os.wait4(pid, 0)
            runs.stopped = True
            return
        time.sleep(0.002 if wall < 2 else 0.02)
    if status:
        raise ChildProcessError(f"{' '.join(command)} ended with status {status}")
    runs.wall.append(wall)
    runs.processor.append(usage.ru_utime + usage.ru_stime)
    runs.memory.append(usage.ru_maxrss / 1024)


def slowness(runs: Runs | None, then: float | None) -> float:
    """How many times as long as where the bars were set the peer takes here; 1 where that is not known, or it is quicker."""
    if runs is None or then is None or runs.stopped or not runs.wall:
        return 1.0
    return max(1.0, statistics.median(runs.wall) / then)


def verdict(value: float, bar: float, slow: float, unit: str) -> str:
    if value <= bar:
        return f"bar {bar:g} {unit}: met"
    if value <= bar * slow:
        return f"bar {bar:g} {unit}: over it, as the peer is {slow:.1f} times slower than where it was set; met at that speed"
    return f"bar {bar:g} {unit}: MISSED"


def exponent(points: list[tuple[int, float]]) -> float | None:
    """Of the power law through (nodes x resources, seconds), by least squares in logarithms; None with fewer than three."""
    if len(points) < 3:
        return None
    xs, ys = [math.log(size) for size, _ in points], [math.log(max(seconds, 1e-9)) for _, seconds in points]
    return statistics.linear_regression(xs, ys).slope


def warm(data: bytes, repeat: int) -> float:
    """Milliseconds of the decision alone: the least of `repeat` after two that warm up. As in the daemon's worker, what one
    leaves behind is collected before the next."""
    spans = []
    gc.disable()
    for _ in range(repeat + 2):
        gc.collect()
        began = time.process_time()
        schedule_bytes(data, scheduler_cibs.NOW)
        spans.append(time.process_time() - began)
    return min(spans[2:]) * 1000


def _sizes(text: str) -> list[tuple[int, int]]:
    found = []
    for part in text.split(","):
        nodes, _, resources = part.partition("x")
        found.append((int(nodes), int(resources)))
    return found


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.scheduler", description=__doc__)
    parser.add_argument("--sizes", default=SIZES)
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--limit", type=float, default=60, help="seconds after which a run is stopped")
    chosen = parser.parse_args()
    ours = str(Path(sys.executable).parent / "crm_simulate")
    if not os.path.exists(ours):
        print(f"{ours} is missing: install the package first (make .venv/.ready)", file=sys.stderr)
        return 1
    commands = {"quorate": ours}
    if os.path.exists(PEER):
        commands["pacemaker"] = PEER
    else:
        print(f"the peer is not installed ({PEER}): ours only")
    print(
        f"crm_simulate -x FILE -R -Q -G GRAPH on {os.cpu_count()} cores, Linux {platform.release()}, Python "
        f"{platform.python_version()}, {chosen.repeat} runs each: median wall, least processor time, most memory"
    )
    sizes = _sizes(chosen.sizes)
    short = False
    points: dict[tuple[str, str], list[tuple[int, float]]] = {}
    left_out: set[tuple[str, str]] = set()
    slow: dict[tuple[int, int], float] = {}
    with tempfile.TemporaryDirectory() as scratch:
        for nodes, resources in sizes:
            for kind in ("cold", "lost"):
                file = Path(scratch) / f"{kind}.xml"
                file.write_bytes(getattr(scheduler_cibs, kind)(nodes, resources))
                here = {name: Runs() for name in commands if (name, kind) not in left_out}
                for _ in range(chosen.repeat):  # in turns: what disturbs one disturbs the other
                    for name, runs in here.items():
                        if not runs.stopped:
                            run(
                                [commands[name], "-x", str(file), "-R", "-Q", "-G", f"{scratch}/graph.xml"],
                                runs,
                                chosen.limit,
                            )
                factor = slowness(here.get("pacemaker"), PEER_THEN.get((nodes, resources, kind)))
                slow[nodes, resources] = max(factor, slow.get((nodes, resources), 1.0))
                for name, runs in here.items():
                    told = ""
                    if runs.stopped:
                        left_out.add((name, kind))
                    elif nodes * resources >= 1600:
                        points.setdefault((name, kind), []).append((nodes * resources, min(runs.processor)))
                    bar = BARS.get((nodes, resources, kind))
                    if name == "quorate" and bar is not None:
                        wall = math.inf if runs.stopped else statistics.median(runs.wall)
                        told = "  " + verdict(wall, bar, factor, "s")
                        if max(runs.memory, default=0) > MEMORY_BAR_MB:
                            told += f"; MISSED: more than {MEMORY_BAR_MB} MB"
                        short = short or "MISSED" in told
                    print(f"{nodes:3}x{resources:<5} {kind}  {name:9} {runs.text(chosen.limit)}{told}", flush=True)
    for (name, kind), found in points.items():
        power = exponent(found)
        if power is not None:
            print(f"{name}, {kind}: processor time grows with (nodes x resources)^{power:.2f}")
    print("in a warm process, the decision alone (least processor time of 7):")
    for nodes, resources in sizes[:2]:
        for kind in ("cold", "lost"):
            span = warm(getattr(scheduler_cibs, kind)(nodes, resources), 7)
            limit = WARM_BARS_MS.get((nodes, resources))
            told = "  " + verdict(span, limit, slow[nodes, resources], "ms") if limit is not None else ""
            short = short or "MISSED" in told
            print(f"{nodes:3}x{resources:<5} {kind}  {span:7.1f} ms{told}", flush=True)
    return 1 if short else 0


if __name__ == "__main__":
    sys.exit(main())
