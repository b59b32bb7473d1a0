"""Show that the memory of real managers levels off under a long series of mixed commands. This needs root.

Usage: `python -m bench.uptime [--commands N]`

Two lab nodes get the rounds of `mixed_commands.py`. After each tenth, the benchmark prints the anonymous memory of each
manager, and that of all other processes. The exit code is 1 if a manager still grows in the last three tenths, or was
restarted.
"""

from __future__ import annotations

import argparse
import contextlib
import sys
from pathlib import Path

from bench import mixed_commands
from bench.nodes import TWO, cpu_times
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.stacks import QuorateStack, StackError
from quorate.lab.stacks.configuration import fence_device_primitive

SAMPLES, LEVEL_SAMPLES = 10, 3
GROWTH_KB_MAX = 512  # in the last `LEVEL_SAMPLES` tenths; 35 bytes for each command of a full run
TOKEN_MS = 10_000  # No node is lost on a busy machine.
AGENT_PATH = "/etc/agents/bench/Flag"
# A stock agent would use more CPU time than the managers.
AGENT = """#!/bin/sh
flag=/run/flag-$OCF_RESOURCE_INSTANCE
case $1 in
start) : >"$flag" ;;
stop) exec rm -f "$flag" ;;
monitor) test -e "$flag" || exit 7 ;;
meta-data) echo '<resource-agent name="Flag"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
esac
"""


def read_memory_kb(pid: int) -> int:
    """Return the anonymous memory of a process, including what is swapped out. Raises OSError."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(("RssAnon:", "VmSwap:")))


def find_manager(lab: Laboratory, node: str) -> int:
    """Return the PID of a node's manager. Raises StackError."""
    for pid in lab.pids(node):
        with contextlib.suppress(OSError):  # An agent may have exited meanwhile.
            if Path(f"/proc/{pid}/comm").read_text().strip() == "quorated":
                return pid
    raise StackError(f"{node} has no manager")


def sum_other_memory_kb(lab: Laboratory, managers: list[int]) -> int:
    total = 0
    for pid in {pid for node in TWO for pid in cpu_times(lab, node)}.difference(managers):
        with contextlib.suppress(OSError):  # An agent may have exited meanwhile.
            total += read_memory_kb(pid)
    return total


def measure_growth_kb(commands: int) -> int:
    """Run the commands, and return by how much a manager has grown at most in the last part. Raises StackError."""
    stack, rounds = QuorateStack(), max(1, commands // mixed_commands.COMMANDS_PER_ROUND // SAMPLES)
    with Laboratory(stack.plan(TWO, two_node=True, token_ms=TOKEN_MS, files={AGENT_PATH: (AGENT, 0o755)})) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        for node in TWO:
            lab.run(node, ["mount", "--bind", "/etc/agents", "/usr/lib/ocf/resource.d"])
        lab.run(TWO[0], ["cibadmin", "--create", "--scope", "resources", "--xml-text", fence_device_primitive(TWO)])
        managers = [find_manager(lab, node) for node in TWO]
        samples: list[list[int]] = []
        print("commands", *(f"{name:>10}" for name in (*TWO, "others")), " (kB)")
        for step in range(SAMPLES):
            # The fence device runs on the first node, so a resource starts on the second and is moved to the first.
            argv = [sys.executable, mixed_commands.__file__, str(step * rounds), str(rounds), TWO[0]]
            lab.run(TWO[0], argv, timeout=60 * rounds)
            if managers != [find_manager(lab, node) for node in TWO]:
                raise StackError("a manager was restarted")
            samples.append([read_memory_kb(pid) for pid in managers])
            sizes = (f"{size:10}" for size in (*samples[-1], sum_other_memory_kb(lab, managers)))
            print(f"{(step + 1) * rounds * mixed_commands.COMMANDS_PER_ROUND:8}", *sizes, flush=True)
    earlier_peaks: list[int] = [max(sizes) for sizes in zip(*samples[:-LEVEL_SAMPLES], strict=True)]
    return max(size - peak for size, peak in zip(samples[-1], earlier_peaks, strict=True))


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.uptime", description=__doc__)
    parser.add_argument("--commands", type=int, default=50_000)
    options = parser.parse_args()
    if missing := missing_prerequisite():
        print(f"NOT MEASURED: {missing}")
        return 1
    try:
        growth_kb = measure_growth_kb(options.commands)
    except StackError as error:
        print(f"NOT MEASURED: {error}", file=sys.stderr)
        return 1
    print(f"Growth of a manager in the last three tenths: {growth_kb} kB (target: at most {GROWTH_KB_MAX} kB)")
    return int(growth_kb > GROWTH_KB_MAX)


if __name__ == "__main__":
    sys.exit(main())
