"""Drills of a web server on two nodes: is the prediction true, and does a drill that is stopped leave the service running?

`python -m bench.drills` carries out planned and hard ones in turn, and prints the table of docs/drill.md. With `--stopped` it ends a drill
in each of its steps, by Ctrl-C and by SIGKILL. It ends with 1 if a drill fails, or the service is not at home afterwards.
"""

from __future__ import annotations

import argparse
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

from bench.nodes import TWO, cluster
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from quorate.model.state import drills

HEAD = ("Drill", "There: predicted", "measured", "Back: predicted", "measured", "Longest from outside", "Load")
ORDER_S = (
    10  # a fencing that a killed drill has ordered is over by then; before it, the service only seems to be at home
)
LIMIT_S = 45  # of a drill that is stopped
MEASURING = "measuring"
STEPS = (  # whether it is hard, and what it says when the step begins
    (False, "Asking the nodes"), (False, "Simulating it"), (False, "web moves from"), (False, MEASURING), (False, "web moves back"),
    (True, "The fence device cuts"), (True, MEASURING), (True, "Waiting until"),
)  # fmt: skip


class Site:
    """The service runs on `home`, and the command on `other`. A client outside the cluster asks all the time."""

    def __init__(self, stack: QuorateStack, lab: Laboratory) -> None:
        self.stack, self.lab = stack, lab
        self.settle()
        (self.home,) = stack.running_resources(lab, TWO[0])["server"]
        (self.other,) = set(TWO) - {self.home}
        lab.client_start(VIRTUAL_IP)
        lab.run(
            self.other, ["stonith_admin", "--reboot", self.home]
        )  # a hard drill wants a fence device that has worked
        self.settle()
        lab.run(self.other, ["crm", "--wait", "resource", "move", "web", self.home], timeout=300)
        self.clear()

    def settle(self) -> None:
        self.stack.wait_until_settled(self.lab, TWO, ["power", *WEB_RESOURCES], timeout=300)
        self.lab.run(TWO[0], ["crm_resource", "--wait"], timeout=300)

    def clear(self) -> None:
        self.lab.run(self.other, ["crm", "resource", "clear", "web"])
        self.settle()

    def is_home(self) -> bool:
        """Without any help: nobody switches a node on, or types anything."""
        running = self.stack.running_resources(self.lab, self.other)
        last = self.lab.last_request()
        return (
            all(running.get(each) == {self.home} for each in WEB_RESOURCES)
            and last is not None
            and last.answer == self.home
        )

    def outside_s(self, since: int) -> float:
        outage = self.lab.outage(since)
        return outage.duration_ns / 1e9 if outage else 0.0

    def last_drill(self) -> drills.Drill:
        record = drills.parse_record(self.lab.read(self.other, f"/var/lib/quorate/{drills.FILE_NAME}").encode())
        assert record is not None
        return record.drills[-1]


def command(is_hard: bool) -> list[str]:
    return ["quorate", "drill", "web", "--yes", *(["--hard"] if is_hard else [])]


def carried_out(site: Site, count: int) -> Iterator[bool]:
    """Whether each went well."""
    print(f"| {' | '.join(HEAD)} |\n|---|{'---:|' * (len(HEAD) - 1)}", flush=True)
    errors = []
    for number in range(count):
        is_hard, began = number % 2 == 1, boottime_ns()
        done = site.lab.run(site.other, command(is_hard), check=False, timeout=2000)
        name = f"{number + 1}, {'hard' if is_hard else 'planned'}"
        if done.returncode:
            print(f"| {name} | FAILED: {' '.join((done.stdout + done.stderr).split())} |", flush=True)
            site.clear()
        else:
            steps = site.last_drill().steps
            errors += [(step.measured_ms - step.predicted_ms) / 1000 for step in steps]
            times = [f"{ms / 1000:.1f}" for step in steps for ms in (step.predicted_ms, step.measured_ms)]
            print(
                f"| {name} | {' | '.join(times)} | {site.outside_s(began):.1f} | {os.getloadavg()[0]:.0f} |", flush=True
            )
            site.settle()
        yield done.returncode == 0 and site.is_home()
    if errors:
        print(
            f"\nSeconds without an answer. Measured less predicted: median {statistics.median(errors):+.1f} s, "
            f"from {min(errors):+.1f} to {max(errors):+.1f} s; {os.cpu_count()} cores"
        )


def stopped(site: Site) -> Iterator[bool]:
    """Raises StackError if the service does not come home."""
    lab = site.lab
    for is_hard, step in STEPS:
        for number in (signal.SIGINT, signal.SIGKILL):
            began = boottime_ns()
            process = lab.popen(
                site.other, [*command(is_hard), "--limit", str(LIMIT_S)], stdout=subprocess.PIPE, text=True
            )
            if step == MEASURING:
                is_reached = bool(lab.await_answer(began, 300, [site.other]))
            else:
                is_reached = any(line.startswith(step) for line in process.stdout or ())
            if is_reached:
                lab.signal(site.other, number, "quorate drill web")
            process.communicate()
            if is_hard:
                time.sleep(ORDER_S)
            site.stack.wait_until(
                "the way there has ended", lambda: not _is_on_way_there(site), timeout=300, interval_s=2
            )
            site.stack.wait_until("the service is at home", site.is_home, timeout=300, interval_s=1)
            told = (
                f"runs on {site.home}, longest outage {site.outside_s(began):.1f} s"
                if is_reached
                else "THE STEP WAS NOT REACHED"
            )
            print(
                f'{"hard" if is_hard else "planned"}, {number.name} at "{step}": {told}; load {os.getloadavg()[0]:.0f}',
                flush=True,
            )
            site.clear()
            yield is_reached


def _is_on_way_there(site: Site) -> bool:
    """By the time of the rule that a killed drill has left."""
    return site.lab.run(site.other, ["crm_rule", "--check", "--rule", "drill-there-web"], check=False).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.drills", description=__doc__)
    parser.add_argument("--count", type=int, default=20)
    parser.add_argument("--stopped", action="store_true")
    chosen = parser.parse_args()
    stack = QuorateStack()
    if problem := missing_prerequisite() or stack.missing_prerequisite():
        print(problem, file=sys.stderr)
        return 1
    with cluster(stack, TWO, web_group_configuration(TWO), two_node=True) as lab:
        site = Site(stack, lab)
        results = list(stopped(site) if chosen.stopped else carried_out(site, chosen.count))
        twice = lab.overlapping_holdings(VIRTUAL_IP)
    print(f"{sum(results)} of {len(results)} went well; the address was on two nodes {len(twice)} times")
    return 0 if all(results) and not twice else 1


if __name__ == "__main__":
    sys.exit(main())
