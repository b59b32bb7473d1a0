"""Measure the cost of a scheduler run, for quorate and for Pacemaker (the peer).

Usage: `python -m bench.scheduler [--sizes 3x30,...] [--repeat N] [--limit SECONDS]`

The whole process `crm_simulate -x FILE -R -Q -G GRAPH` is timed as a user would run it, for each cluster size, both
from a cold start and with one node lost. Then the scheduler alone is timed in a warm process, like the daemon's worker.
The report has the median wall time, the lowest CPU time (which other load disturbs less) and the peak memory.

The targets are times for two fast, idle cores. The growth exponent is fitted to CPU time over nodes x resources,
for sizes from 8x200 up. The peer runs the same files in alternation. A run that exceeds the limit is killed, and the
larger sizes of its kind are skipped.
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
from tests.machines.peer_stack import find_pacemaker_command

SIZES = "3x30,8x200,16x500,32x1000,32x3000"
# The target in wall seconds, by (nodes, resources, kind).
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
WARM_BARS_MS = {(3, 30): 25, (8, 200): 150}
MEMORY_BAR_MB = 1400


class Runs(msgspec.Struct):
    """The results of running one command on one file: times in seconds, and peak memory in megabytes."""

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
    """Run the command once, killing it after `limit` seconds, and add the result to `runs`.

    Raises OSError if it cannot be started, and ChildProcessError if it fails.
    """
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


def verdict(value: float, bar: float, unit: str) -> str:
    return f"target {bar:g} {unit}: {'met' if value <= bar else 'MISSED'}"


def exponent(points: list[tuple[int, float]]) -> float | None:
    """Return the exponent of a power law fitted to (nodes x resources, seconds), or None for fewer than three points.

    The fit is by least squares on the logarithms.
    """
    if len(points) < 3:
        return None
    xs, ys = [math.log(size) for size, _ in points], [math.log(max(seconds, 1e-9)) for _, seconds in points]
    return statistics.linear_regression(xs, ys).slope


def warm_run_ms(data: bytes, repeat: int) -> float:
    """Return the scheduler's lowest CPU time, in ms, over `repeat` runs that follow two warm-up runs.

    As in the daemon's worker, garbage is collected between runs.
    """
    spans = []
    gc.disable()
    for _ in range(repeat + 2):
        gc.collect()
        began = time.process_time()
        schedule_bytes(data, scheduler_cibs.NOW)
        spans.append(time.process_time() - began)
    return min(spans[2:]) * 1000


def _parse_sizes(text: str) -> list[tuple[int, int]]:
    sizes = []
    for part in text.split(","):
        nodes, _, resources = part.partition("x")
        sizes.append((int(nodes), int(resources)))
    return sizes


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.scheduler", description=__doc__)
    parser.add_argument("--sizes", default=SIZES)
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--limit", type=float, default=60, help="seconds after which a run is stopped")
    options = parser.parse_args()
    ours = str(Path(sys.executable).parent / "crm_simulate")
    if not os.path.exists(ours):
        print(f"{ours} is missing: install the package first (make .venv/.ready)", file=sys.stderr)
        return 1
    commands = {"quorate": ours}
    if peer := find_pacemaker_command("crm_simulate"):
        commands["pacemaker"] = peer
    else:
        print("Pacemaker's crm_simulate is not installed: ours only")
    print(
        f"crm_simulate -x FILE -R -Q -G GRAPH on {os.cpu_count()} cores, Linux {platform.release()}, Python "
        f"{platform.python_version()}, {options.repeat} runs each: median wall, least processor time, most memory"
    )
    sizes = _parse_sizes(options.sizes)
    has_missed = False
    points: dict[tuple[str, str], list[tuple[int, float]]] = {}
    left_out: set[tuple[str, str]] = set()
    with tempfile.TemporaryDirectory() as scratch:
        for nodes, resources in sizes:
            for kind in ("cold", "lost"):
                file = Path(scratch) / f"{kind}.xml"
                file.write_bytes(getattr(scheduler_cibs, kind)(nodes, resources))
                runs_by_stack = {name: Runs() for name in commands if (name, kind) not in left_out}
                for _ in range(options.repeat):  # alternate, so that other load affects both alike
                    for name, runs in runs_by_stack.items():
                        if not runs.stopped:
                            run(
                                [commands[name], "-x", str(file), "-R", "-Q", "-G", f"{scratch}/graph.xml"],
                                runs,
                                options.limit,
                            )
                for name, runs in runs_by_stack.items():
                    note = ""
                    if runs.stopped:
                        left_out.add((name, kind))
                    elif nodes * resources >= 1600:
                        points.setdefault((name, kind), []).append((nodes * resources, min(runs.processor)))
                    bar = BARS.get((nodes, resources, kind))
                    if name == "quorate" and bar is not None:
                        wall = math.inf if runs.stopped else statistics.median(runs.wall)
                        note = "  " + verdict(wall, bar, "s")
                        if max(runs.memory, default=0) > MEMORY_BAR_MB:
                            note += f"; MISSED: more than {MEMORY_BAR_MB} MB"
                        has_missed = has_missed or "MISSED" in note
                    print(f"{nodes:3}x{resources:<5} {kind}  {name:9} {runs.text(options.limit)}{note}", flush=True)
    for (name, kind), samples in points.items():
        power = exponent(samples)
        if power is not None:
            print(f"{name}, {kind}: processor time grows with (nodes x resources)^{power:.2f}")
    print("in a warm process, the decision alone (least processor time of 7):")
    for nodes, resources in sizes[:2]:
        for kind in ("cold", "lost"):
            span = warm_run_ms(getattr(scheduler_cibs, kind)(nodes, resources), 7)
            limit = WARM_BARS_MS.get((nodes, resources))
            note = "  " + verdict(span, limit, "ms") if limit is not None else ""
            has_missed = has_missed or "MISSED" in note
            print(f"{nodes:3}x{resources:<5} {kind}  {span:7.1f} ms{note}", flush=True)
    return 1 if has_missed else 0


if __name__ == "__main__":
    sys.exit(main())
