"""Measure the cost of a scheduler run, for quorate and for Pacemaker (the peer).

Usage: `python -m bench.scheduler [--sizes 3x30,...] [--repeat N] [--limit SECONDS] [--previous]`

The whole process `crm_simulate -x FILE -R -Q -G GRAPH` is timed as a user would run it, for each cluster size, both
from a cold start and with one node lost. Then one decision is timed in a warm process, as the daemon's worker makes it.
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
import re
import statistics
import subprocess
import sys
import tempfile
import time
import tracemalloc
from collections.abc import Iterator
from itertools import chain, product
from pathlib import Path

import msgspec

from bench import scheduler_cibs
from quorate.core.scheduler import schedule_bytes
from quorate.host.scheduler import worker
from quorate.model.encoding.untrusted import decode_msgpack
from tests.machines.peer_stack import find_pacemaker_command
from tests.machines.previous_scheduler import build_previous_command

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
KINDS = ("cold", "lost")
GROWTH_NODES, GROWTH_RESOURCES = 8, (100, 1000)
GROWTH_BAR = 15  # The highest factor in time and memory for ten times the resources.
APART_NODES, APART_RESOURCES = 32, 30
APART_BAR_MS = 3000
_RUN_COMMAND = "import runpy; runpy.run_module('quorate.tools.pacemaker_commands', run_name='__main__')"
_WRITE_CIB = (
    "import sys; sys.path.append(sys.argv[1]); from bench import scheduler_cibs; "
    "sys.stdout.buffer.write(scheduler_cibs.{}({}, {}))"
)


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


def decide_as_daemon(data: bytes) -> worker.SchedulerResult:
    """Parse the CIB, plan and explain as the worker does, and pass the graph through the encoding of its answer."""
    graph, _ = worker.schedule(data, scheduler_cibs.NOW)
    return decode_msgpack(msgspec.msgpack.encode(worker.SchedulerResult(key=0, graph=graph)), worker.SchedulerResult)


def time_decisions_ms(data: bytes, repeat: int) -> list[float]:
    """Return the CPU time, in ms, of each of `repeat` decisions of the daemon, which follow two warm-up runs.

    As in the daemon's worker, garbage is collected between runs.
    """
    spans = []
    gc.disable()
    try:
        for _ in range(repeat + 2):
            gc.collect()
            began = time.process_time()
            decide_as_daemon(data)
            spans.append(time.process_time() - began)
    finally:
        gc.enable()
    return [span * 1000 for span in spans[2:]]


def warm_run_ms(data: bytes, repeat: int) -> float:
    """Return the lowest CPU time of `repeat` decisions, in ms."""
    return min(time_decisions_ms(data, repeat))


def profile_peer_ms(program: str, directory: str, repeat: int) -> float:
    """Return the mean CPU time, in ms, that `crm_simulate --profile` reports for the only CIB in the directory."""
    argv = [program, "--profile", directory, "--repeat", str(repeat)]
    output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    (seconds,) = re.findall(r"([0-9.]+) secs", output)
    return float(seconds) * 1000 / repeat


def measure_peak_bytes(data: bytes) -> int:
    """Return the most memory that Python's objects take during one decision."""
    tracemalloc.start()
    schedule_bytes(data, scheduler_cibs.NOW)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return peak


def _parse_sizes(text: str) -> list[tuple[int, int]]:
    sizes = []
    for part in text.split(","):
        nodes, _, resources = part.partition("x")
        sizes.append((int(nodes), int(resources)))
    return sizes


def _run_in_turns(
    commands: dict[str, list[str]], case: tuple[int, int, str], options: argparse.Namespace
) -> dict[str, Runs]:
    """Run the commands alternately, so that other load affects all alike."""
    nodes, resources, kind = case
    runs_by_stack = {name: Runs() for name in commands}
    with tempfile.TemporaryDirectory() as scratch:
        # This process must stay small, because a child's peak memory is at least that of its parent.
        with open(f"{scratch}/cib.xml", "wb") as file:
            script = _WRITE_CIB.format(kind, nodes, resources)
            subprocess.run([sys.executable, "-EPc", script, Path(__file__).parents[1]], stdout=file, check=True)
        arguments = ["-x", file.name, "-R", "-Q", "-G", f"{scratch}/graph.xml"]
        for _ in range(options.repeat):
            for name, runs in runs_by_stack.items():
                if not runs.stopped:
                    run(commands[name] + arguments, runs, options.limit)
    return runs_by_stack


def _judge_runs(name: str, runs: Runs, ours: Runs | None, bar: float | None) -> str:
    """Compare quorate's runs with their targets, and any others with quorate's."""
    if name != "quorate":
        if ours is None or ours.stopped or runs.stopped:
            return ""
        share = min(ours.processor) / min(runs.processor)
        return f"quorate takes {share:.2f} of this"
    if bar is None:
        return ""
    note = verdict(math.inf if runs.stopped else statistics.median(runs.wall), bar, "s")
    return f"{note}; MISSED: more than {MEMORY_BAR_MB} MB" if max(runs.memory, default=0) > MEMORY_BAR_MB else note


def _report_processes(commands: dict[str, list[str]], options: argparse.Namespace) -> Iterator[str]:
    yield (
        f"crm_simulate -x FILE -R -Q -G GRAPH on {os.cpu_count()} cores, Linux {platform.release()}, Python "
        f"{platform.python_version()}, {options.repeat} runs each: median wall, least processor time, most memory"
    )
    points: dict[tuple[str, str], list[tuple[int, float]]] = {}
    commands_by_kind = {kind: dict(commands) for kind in KINDS}
    for (nodes, resources), kind in product(options.sizes, KINDS):
        runs_by_stack = _run_in_turns(commands_by_kind[kind], (nodes, resources, kind), options)
        for name, runs in runs_by_stack.items():
            if runs.stopped:
                del commands_by_kind[kind][name]
            elif nodes * resources >= 1600:
                points.setdefault((name, kind), []).append((nodes * resources, min(runs.processor)))
            ours = runs_by_stack.get("direct" if name == "previous" else "quorate")
            note = _judge_runs(name, runs, ours, BARS.get((nodes, resources, kind)))
            yield f"{nodes:3}x{resources:<5} {kind}  {name:9} {runs.text(options.limit)}  {note}"
    for (name, kind), samples in points.items():
        if (power := exponent(samples)) is not None:
            yield f"{name}, {kind}: processor time grows with (nodes x resources)^{power:.2f}"


def _report_warm_runs(sizes: list[tuple[int, int]]) -> Iterator[str]:
    yield "the daemon's decision, from the XML to the decoded answer (least processor time of 7):"
    for (nodes, resources), kind in product(sizes, KINDS):
        span = warm_run_ms(getattr(scheduler_cibs, kind)(nodes, resources), 7)
        limit = WARM_BARS_MS.get((nodes, resources))
        yield f"{nodes:3}x{resources:<5} {kind}  {span:7.1f} ms  {'' if limit is None else verdict(span, limit, 'ms')}"


def _report_growth(repeat: int) -> Iterator[str]:
    yield "the decision alone on {} nodes, from {} to {} resources:".format(GROWTH_NODES, *GROWTH_RESOURCES)
    for kind in KINDS:
        small, large = (getattr(scheduler_cibs, kind)(GROWTH_NODES, count) for count in GROWTH_RESOURCES)
        time_factor = warm_run_ms(large, repeat) / warm_run_ms(small, repeat)
        memory_factor = measure_peak_bytes(large) / measure_peak_bytes(small)
        note = verdict(max(time_factor, memory_factor), GROWTH_BAR, "times")
        yield f"  {kind}  {time_factor:.1f} times the time, {memory_factor:.1f} times the memory  {note}"


def _report_apart() -> Iterator[str]:
    span = warm_run_ms(scheduler_cibs.apart(APART_NODES, APART_RESOURCES), 1)
    yield f"the decision alone on {APART_NODES} nodes, with a set that keeps {APART_RESOURCES} resources apart:"
    yield f"  cold  {span:7.1f} ms  {verdict(span, APART_BAR_MS, 'ms')}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.scheduler", description=__doc__)
    parser.add_argument("--sizes", type=_parse_sizes, default=SIZES)
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--limit", type=float, default=60, help="seconds after which a run is stopped")
    parser.add_argument(
        "--previous", action="store_true", help="also run the scheduler of the last release, from git history"
    )
    options = parser.parse_args()
    ours = str(Path(sys.executable).parent / "crm_simulate")
    if not os.path.exists(ours):
        print(f"{ours} is missing: install the package first (make .venv/.ready)", file=sys.stderr)
        return 1
    commands = {"quorate": [ours]}
    if options.previous:
        # The installed command is a client that starts a second Python. Both sides of this comparison go without it.
        commands["direct"] = [sys.executable, "-Pc", _RUN_COMMAND, "crm_simulate"]
        commands["previous"] = [*build_previous_command(_RUN_COMMAND), "crm_simulate"]
    if peer := find_pacemaker_command("crm_simulate"):
        commands["pacemaker"] = [peer]
    else:
        print("Pacemaker's crm_simulate is not installed: ours only")
    has_missed = False
    reports = _report_processes(commands, options), _report_warm_runs(options.sizes[:2]), _report_growth(options.repeat)
    for line in chain(*reports, _report_apart()):
        print(line.rstrip(), flush=True)
        has_missed = has_missed or "MISSED" in line
    return 1 if has_missed else 0


if __name__ == "__main__":
    sys.exit(main())
