"""Measurement helpers that run inside a node. They use only the standard library, and print their results as JSON.

- `inside.py writes COUNT` runs `cibadmin --modify` COUNT times in a row, and prints the durations.
- `inside.py update NAME VALUE` runs `attrd_updater -U`, and prints when it began.
- `inside.py await NAME NODE VALUE` polls `attrd_updater -Q` until it returns VALUE, and prints when that was.
- `inside.py calls COUNT` reads commands from standard input (JSON: name -> argument list, variables) and runs each
  COUNT times, in turn. For each name it prints the durations and the CPU time of one run, including the time of the
  node's other processes that worked for the command.
- `inside.py once pipe|terminal COMMAND...` runs the command with that kind of output, and prints the duration.
"""

from __future__ import annotations

import errno
import json
import os
import resource
import subprocess
import sys
import time

IDLE_SECONDS = 3.0  # how long the node's idle CPU use is sampled


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def call(*argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(argv, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)


def writes(count: int) -> list[int]:
    durations = []
    for number in range(count):
        xml = (
            '<crm_config><cluster_property_set id="cib-bootstrap-options">'
            f'<nvpair id="bench-{os.getpid()}" name="bench-{os.getpid()}" value="{number}"/>'
            "</cluster_property_set></crm_config>"
        )
        began = now()
        result = call("cibadmin", "--modify", "--allow-create", "--scope", "crm_config", "--xml-text", xml)
        if result.returncode:
            sys.exit(f"cibadmin: exit {result.returncode}: {result.stderr.strip()}")
        durations.append(now() - began)
    return durations


def update(name: str, value: str) -> int:
    began = now()
    result = call("attrd_updater", "--name", name, "--update", value)
    if result.returncode:
        sys.exit(f"attrd_updater: exit {result.returncode}: {result.stderr.strip()}")
    return began


def await_value(name: str, node: str, value: str) -> int:
    wanted = f'value="{value}"'
    print("waiting", flush=True)
    deadline = now() + 20 * 10**9
    while now() < deadline:
        if wanted in call("attrd_updater", "--name", name, "--query", "--node", node).stdout:
            return now()
    sys.exit(f"{name}={value} of {node} was not readable within 20 s")


def cpu_ns() -> int:
    """Return the CPU time of all other live processes of this node, plus that of this script's reaped children."""
    tick = os.sysconf("SC_CLK_TCK")
    total = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for entry in os.listdir("/proc"):
        if entry.isdigit() and int(entry) != os.getpid():
            try:
                with open(f"/proc/{entry}/stat") as file:
                    fields = file.read().rpartition(")")[2].split()
            except OSError:
                continue  # the process has just exited
            total += sum(map(int, fields[11:15])) / tick  # its own time and that of its reaped children
    return int(total * 1e9)


def cpu_cost(argv: list[str], variables: dict[str, str], count: int, idle: float) -> float:
    """Return the CPU nanoseconds of one run. `idle` is the node's idle load as a fraction of a core."""
    before, began = cpu_ns(), now()
    for _ in range(count):
        subprocess.run(
            argv, env={**os.environ, **variables}, capture_output=True, stdin=subprocess.DEVNULL, check=False
        )
    used = cpu_ns() - before - idle * (now() - began)
    return max(used, 0) / count


def calls(count: int) -> dict[str, dict[str, object]]:
    """Time the commands from standard input. A warm-up round comes first and is not counted."""
    commands = json.load(sys.stdin)
    durations: dict[str, list[int]] = {name: [] for name in commands}
    for round_number in range(count + 1):
        for name, (argv, variables) in commands.items():
            began = now()
            result = subprocess.run(
                argv, env={**os.environ, **variables}, capture_output=True, stdin=subprocess.DEVNULL, check=False
            )
            ended = now()
            if result.returncode:
                sys.exit(f"{name}: exit {result.returncode}: {result.stderr.decode(errors='replace').strip()[-300:]}")
            if round_number:
                durations[name].append(ended - began)
    before, began = cpu_ns(), now()
    time.sleep(IDLE_SECONDS)
    idle = (cpu_ns() - before) / (now() - began)
    return {
        name: {"durations": durations[name], "processor": cpu_cost(argv, variables, max(count, 10), idle)}
        for name, (argv, variables) in commands.items()
    }


def once(argv: list[str], at_terminal: bool) -> int:
    """Return the duration of a command. Its standard input is empty, so it cannot wait for an answer."""
    reader, writer = os.openpty() if at_terminal else os.pipe()
    output = b""
    began = now()
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=writer, stderr=writer) as process:
        os.close(writer)
        try:
            while piece := os.read(reader, 65536):
                output += piece
        except OSError as error:
            if error.errno != errno.EIO:  # A terminal reports its end in this way.
                raise
    ended = now()
    os.close(reader)
    if process.returncode:
        sys.exit(f"{' '.join(argv)}: exit {process.returncode}: {output.decode(errors='replace').strip()[-300:]}")
    return ended - began


def main() -> None:
    match sys.argv[1:]:
        case ["calls", count]:
            print(json.dumps(calls(int(count))))
        case ["once", "pipe" | "terminal" as output, *argv]:
            print(json.dumps(once(argv, output == "terminal")))
        case ["writes", count]:
            print(json.dumps(writes(int(count))))
        case ["update", name, value]:
            print(json.dumps(update(name, value)))
        case ["await", name, node, value]:
            print(json.dumps(await_value(name, node, value)))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
