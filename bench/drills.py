"""Run drills of a web server on two nodes, to check the predicted outage and that an interrupted drill is harmless.

`python -m bench.drills` alternates planned and hard drills, and prints both times of each. With `--stopped` it
interrupts a drill at each of its steps, with Ctrl-C and with SIGKILL. It exits with 1 if a drill fails, or if the
service is not back on its home node afterwards.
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
# Fencing that a killed drill has requested completes within this time. Until then the service only seems to be home.
FENCING_S = 10
LIMIT_S = 45  # the --limit of a drill that will be interrupted
MEASURING = "measuring"
STEPS = (  # whether the drill is hard, and the line that it prints when the step begins
    (False, "Asking the nodes"), (False, "Simulating it"), (False, "web moves from"), (False, MEASURING), (False, "web moves back"),
    (True, "The fence device cuts"), (True, MEASURING), (True, "Waiting until"),
)  # fmt: skip


class Site:
    """The cluster under test. The service runs on `home`, and the drill command on `other`.

    A client outside the cluster sends requests all the time.
    """

    def __init__(self, stack: QuorateStack, lab: Laboratory) -> None:
        self.stack, self.lab = stack, lab
        self.settle()
        (self.home,) = stack.running_resources(lab, TWO[0])["server"]
        (self.other,) = set(TWO) - {self.home}
        lab.client_start(VIRTUAL_IP)
        lab.run(
            self.other, ["stonith_admin", "--reboot", self.home]
        )  # a hard drill requires a fence device that has worked before
        self.settle()
        # A lab node may have rejoined before its fencing is confirmed, and can then get the service again.
        if stack.running_resources(lab, self.other)["server"] != {self.home}:
            lab.run(self.other, ["crm", "--wait", "resource", "move", "web", self.home], timeout=300)
            self.clear()

    def settle(self) -> None:
        self.stack.wait_until_settled(self.lab, TWO, ["power", *WEB_RESOURCES], timeout=300)
        self.lab.run(TWO[0], ["crm_resource", "--wait"], timeout=300)

    def clear(self) -> None:
        self.lab.run(self.other, ["crm", "resource", "clear", "web"])
        self.settle()

    def is_home(self) -> bool:
        """Return whether the service runs and answers on its home node. Nothing is done to help it get there."""
        running = self.stack.running_resources(self.lab, self.other)
        last = self.lab.last_request()
        return (
            all(running.get(resource) == {self.home} for resource in WEB_RESOURCES)
            and last is not None
            and last.answer == self.home
        )

    def client_outage_s(self, since: int) -> float:
        outage = self.lab.outage(since)
        return outage.duration_ns / 1e9 if outage else 0.0

    def last_drill(self) -> drills.Drill:
        record = drills.parse_record(self.lab.read(self.other, f"/var/lib/quorate/{drills.FILE_NAME}").encode())
        assert record is not None
        return record.drills[-1]


def command(is_hard: bool) -> list[str]:
    return ["quorate", "drill", "web", "--yes", *(["--hard"] if is_hard else [])]


def run_drills(site: Site, count: int) -> Iterator[bool]:
    """Run the drills, print a table row for each, and yield whether each succeeded."""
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
                f"| {name} | {' | '.join(times)} | {site.client_outage_s(began):.1f} | {os.getloadavg()[0]:.0f} |",
                flush=True,
            )
            site.settle()
        yield done.returncode == 0 and site.is_home()
    if errors:
        print(
            f"\nSeconds without an answer. Measured less predicted: median {statistics.median(errors):+.1f} s, "
            f"from {min(errors):+.1f} to {max(errors):+.1f} s; {os.cpu_count()} cores"
        )


def interrupt_drills(site: Site) -> Iterator[bool]:
    """Interrupt a drill at each step, and yield whether the step was reached.

    Raises StackError if the service does not return to its home node.
    """
    lab = site.lab
    for is_hard, step in STEPS:
        for signal_number in (signal.SIGINT, signal.SIGKILL):
            began = boottime_ns()
            process = lab.popen(
                site.other, [*command(is_hard), "--limit", str(LIMIT_S)], stdout=subprocess.PIPE, text=True
            )
            if step == MEASURING:
                is_reached = bool(lab.await_answer(began, 300, [site.other]))
            else:
                is_reached = any(line.startswith(step) for line in process.stdout or ())
            if is_reached:
                lab.signal(site.other, signal_number, "quorate drill web")
            process.communicate()
            if is_hard:
                time.sleep(FENCING_S)
            site.stack.wait_until(
                "the way there has ended", lambda: not _is_on_way_there(site), timeout=300, interval_s=2
            )
            site.stack.wait_until("the service is at home", site.is_home, timeout=300, interval_s=1)
            outcome = (
                f"runs on {site.home}, longest outage {site.client_outage_s(began):.1f} s"
                if is_reached
                else "THE STEP WAS NOT REACHED"
            )
            print(
                f'{"hard" if is_hard else "planned"}, {signal_number.name} at "{step}": {outcome}; load {os.getloadavg()[0]:.0f}',
                flush=True,
            )
            site.clear()
            yield is_reached


def _is_on_way_there(site: Site) -> bool:
    """Return whether the time-limited rule that a killed drill left behind still keeps the service away."""
    return site.lab.run(site.other, ["crm_rule", "--check", "--rule", "drill-there-web"], check=False).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.drills", description=__doc__)
    parser.add_argument("--count", type=int, default=20)
    parser.add_argument("--stopped", action="store_true")
    options = parser.parse_args()
    stack = QuorateStack()
    if problem := missing_prerequisite() or stack.missing_prerequisite():
        print(problem, file=sys.stderr)
        return 1
    with cluster(stack, TWO, web_group_configuration(TWO), two_node=True) as lab:
        site = Site(stack, lab)
        results = list(interrupt_drills(site) if options.stopped else run_drills(site, options.count))
        overlaps = lab.overlapping_holdings(VIRTUAL_IP)
    print(f"{sum(results)} of {len(results)} went well; the address was on two nodes {len(overlaps)} times")
    return 0 if all(results) and not overlaps else 1


if __name__ == "__main__":
    sys.exit(main())
