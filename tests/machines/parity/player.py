"""`python -m tests.machines.parity.player DIRECTORY` plays the run that is requested in that directory.

It leaves the nodes' logs, a timeline and the outcome there. Without an outcome, its last line of output says why.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from xml.etree.ElementTree import ParseError

import msgspec

from quorate.lab import LaboratoryError, kernel
from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import PATH
from quorate.lab.plan import CLIENT_NAME
from quorate.lab.stacks import StackError
from tests.machines import ROOT
from tests.machines.nemesis.judge import SECOND, parse_writes

from .cluster import Cluster
from .evidence import Evidence, format_timeline, outages, outcome_of, parse_agent_calls
from .interviewer import Interviewer
from .observer import ADDRESS, MACHINE
from .scenario import Await, Command, Repair, Scenario, ScenarioError, Step, Trouble, Wait, format_step
from .stacks import STATUS, Quorate, make_stack
from .stalls import bridge_stalls, record_stalls
from .story import check_story
from .troubles import TROUBLES, Troubles

REQUEST_FILE, OUTCOME_FILE = "request.json", "outcome.json"
POLL_S = 0.1
REST_S = 6  # The measurement begins this long after the service, so that the monitors are in the same phase each time.
PATIENCE_S = 90  # What has not happened after this time does not happen without a person.
# A run lasts at least this long after its last step. That covers a boot, or the peer's timeouts and its fencing delay.
WATCH_S = {"pacemaker": 30, "keepalived": 20}
STEADY_S = 5  # A run ends when the client has been served for this long.
_FAULTS = TROUBLES.keys() - {"shutdown", "cluster-stop"}


class RunRequest(msgspec.Struct, frozen=True):
    scenario: Scenario
    stack: str
    checkout: str  # quorate runs from here.


class Player:
    """Executes the steps of a scenario on a started cluster, and keeps sampling it meanwhile."""

    def __init__(self, cluster: Cluster, troubles: Troubles, interviewer: Interviewer | None) -> None:
        self._interviewer = interviewer
        self._cluster, self._lab, self._troubles = cluster, cluster.lab, troubles
        self._steps: list[tuple[int, str]] = []
        self._has_struck = self._is_measuring = False

    def play(self) -> Evidence:
        scenario = self._cluster.scenario
        self._prepare(Await("service", "n1"))
        if not self._wait(PATIENCE_S, lambda: not self._find_missing_services()):
            raise ScenarioError(f"{' and '.join(self._find_missing_services())} did not start on n1")
        self._prepare(Wait(REST_S))
        if scenario.preparation:
            self._prepare(*scenario.preparation, Wait(REST_S))
        began = boottime_ns()
        self._has_struck, self._is_measuring, failed_steps = False, True, []
        self._troubles.poll()
        for step in scenario.steps:
            if not self._execute(step):
                if not self._has_struck and not isinstance(self._cluster.stack, Quorate):
                    raise ScenarioError(f"`{format_step(step)}` fails on the peer before any trouble")
                self._check_emulator(step)
                failed_steps.append(format_step(step))
        self._wait(WATCH_S[scenario.setup.peer])
        self._wait(PATIENCE_S - WATCH_S[scenario.setup.peer], self._is_steady, interval_s=1)
        if errors := self._cluster.devices.errors:
            raise ScenarioError(f"an emulated device has failed: {errors[0]!r}")
        self._check_emulator()
        return self._collect(began, failed_steps)

    def _find_missing_services(self) -> list[str]:
        return [name for name in self._cluster.services.pid_files if not self._cluster.observer.current("n1", name)]

    def _check_emulator(self, failed_step: Step | None = None) -> None:
        """Raise ScenarioError if the emulator does not work. Both stacks would fail alike, and be judged equal."""
        if emulator := self._cluster.devices.emulator:
            emulator.check()
            is_peer = not isinstance(self._cluster.stack, Quorate)
            if is_peer and isinstance(failed_step, Await) and failed_step.condition == "fenced":
                raise ScenarioError(f"the peer has not fenced {failed_step.node} with fence_{emulator.agent}")

    def _prepare(self, *steps: Step) -> None:
        for step in steps:
            if not self._execute(step):
                raise ScenarioError(f"`{format_step(step)}` failed before the measurement")

    def _execute(self, step: Step) -> bool:
        """Execute a step, and return whether it succeeded."""
        stack_name = "quorate" if isinstance(self._cluster.stack, Quorate) else self._cluster.scenario.setup.peer
        if isinstance(step, Command) and step.stack not in ("", stack_name):
            return True
        self._note(format_step(step))
        match step:
            case Trouble():
                self._begin_trouble(step)
            case Repair(name, nodes):
                for node in nodes:
                    self._troubles.repair(name, node)
            case Wait(seconds):
                self._wait(seconds)
            case Command():
                return self._type(step)
            case Await(condition):
                since, interval_s = boottime_ns(), 2 if condition in ("online", "fenced") else 0
                return self._wait(PATIENCE_S, lambda: self._holds(step, since), interval_s)
        return True

    def _note(self, text: str) -> None:
        self._steps.append((boottime_ns(), text))
        print(time.strftime("%T"), text, flush=True)

    def _begin_trouble(self, trouble: Trouble) -> None:
        """Begin a trouble. It may miss only after an earlier one, which can have cost a stack its node."""
        missed_nodes = [node for node in trouble.nodes if not self._troubles.begin(trouble.name, node)]
        if len(missed_nodes) == len(trouble.nodes) and not self._has_struck:
            raise ScenarioError(f"`{format_step(trouble)}` finds nothing to hit")
        if missed_nodes:
            self._note(f"there is nothing to hit on {','.join(missed_nodes)}")
        self._has_struck = True

    def _wait(self, seconds: float, is_done: Callable[[], bool] = lambda: False, interval_s: float = 0) -> bool:
        """Sample the cluster until the time is over or `is_done`, which is asked every `interval_s`."""
        deadline, next_check = boottime_ns() + seconds * SECOND, 0.0
        while (now := boottime_ns()) < deadline:
            self._troubles.poll()
            if self._interviewer and self._is_measuring:
                self._interviewer.poll(self._troubles.find_responsive_nodes())
            if now >= next_check:
                if is_done():
                    return True
                next_check = now + interval_s * SECOND
            time.sleep(min(POLL_S, (deadline - now) / SECOND))
        return False

    def _type(self, command: Command) -> bool:
        argv = ["timeout", "--signal=KILL", str(PATIENCE_S), "sh", "-c", command.line]
        argv = ["setsid", "--fork", *argv] if command.is_background else argv
        if command.node == CLIENT_NAME:
            process = subprocess.Popen(
                ["nsenter", f"--net=/proc/{self._lab.send_command('state')['client']}/ns/net", *argv]
            )
        elif self._cluster.observer.current(command.node, MACHINE):
            process = self._lab.popen(command.node, argv)
        else:
            return False
        self._wait(PATIENCE_S + 1, lambda: process.poll() is not None)
        if process.returncode == 127:
            raise ScenarioError(f"`{format_step(command)}`: a program was not found")
        return process.returncode == 0

    def _holds(self, step: Await, since: int) -> bool:
        observer = self._cluster.observer
        if step.condition == "address":
            return observer.current(step.node, ADDRESS) is not None
        if step.condition == "service":
            request = self._lab.last_request()
            is_answered = request is not None and request.started_at > since and request.answer == step.node
            return is_answered and self._cluster.devices.has_access(step.node, boottime_ns())
        if step.condition == "off-command":
            return any(text == f"BMC off {step.node}" for _, text in self._cluster.devices.calls)
        viewers = (
            node for node in self._cluster.scenario.setup.nodes if node != step.node and observer.current(node, MACHINE)
        )
        viewer = next(viewers, step.node)
        try:
            if step.condition == "online":
                return step.node in STATUS.online_nodes(self._lab, viewer)
            fencing = f".//fence_event[@status='success'][@target='{step.node}'][@action!='on']"
            return STATUS.status(self._lab, viewer).find(fencing) is not None
        except (LaboratoryError, ParseError) as error:
            print(f"{viewer} has no status yet: {error}")
            return False

    def _answer_times(self) -> list[int]:
        requests, devices = self._lab.client_requests(), self._cluster.devices
        return [
            request.ended_at
            for request in requests
            if request.answer and devices.has_access(request.answer, request.ended_at)
        ]

    def _is_steady(self) -> bool:
        """Return whether the run may end. While a trouble lasts, a slow stack may still react to it."""
        if self._troubles.afflicts_running_node():
            return False
        now = boottime_ns()
        return not outages(self._answer_times(), now - STEADY_S * SECOND, now)

    def _collect(self, began: int, failed_steps: list[str]) -> Evidence:
        cluster, ended = self._cluster, boottime_ns()
        writes = parse_writes(cluster.data_file.read_text().rpartition("\n")[0])
        writes = [write for write in writes if cluster.devices.has_access(write.node, write.at)]
        if "database" in cluster.services.pid_files and not writes:
            raise ScenarioError("no write of the database was recorded")
        orders = [event for event in self._lab.events() if event["event"] == "switch-order"]
        power_calls = [(order["t"], f"power {order['action']} {order['plug']}") for order in orders]
        has_own_calls = cluster.scenario.setup.kind != "switch" and not cluster.devices.emulator
        return Evidence(
            began=began,
            ended=ended,
            is_harmless=cluster.scenario.setup.peer == "keepalived",
            is_server_watched=cluster.scenario.workload.kind not in ("address", "two-networks", "gateway"),
            answer_times=self._answer_times(),
            last_server=next((request.answer for request in self._lab.client_requests()[::-1] if request.answer), ""),
            writes=writes,
            planned_until=next((at for at, text in self._steps if text.split()[0] in _FAULTS), boottime_ns()),
            has_failback=cluster.scenario.setup.failback,
            troubled_nodes=cluster.scenario.troubled_nodes(*TROUBLES),
            periods=cluster.observer.periods,
            access_changes=list(cluster.devices.access_changes),
            agent_calls=parse_agent_calls(cluster.calls_file.read_text()),
            device_calls=list(cluster.devices.calls) if has_own_calls else power_calls,
            full_bmcs=sorted(cluster.devices.logins.full_bmcs),
            steps=self._steps,
            failed_steps=failed_steps,
        )


def play_run(directory: Path) -> None:
    request = msgspec.json.decode((directory / REQUEST_FILE).read_bytes(), type=RunRequest)
    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(
            request.scenario, make_stack(request.stack, request.scenario, Path(request.checkout)), cleanup
        )
        cleanup.callback(cluster.keep_logs, directory)
        troubles = cleanup.enter_context(contextlib.closing(Troubles(cluster)))
        cluster.start()
        # The peers and earlier releases cannot list their incidents.
        interviewer = Interviewer(cluster.lab) if (request.stack, request.checkout) == ("quorate", ROOT) else None
        with record_stalls() as stalls:
            evidence = Player(cluster, troubles, interviewer).play()
        evidence = msgspec.structs.replace(
            evidence,
            answer_times=bridge_stalls(evidence.answer_times, stalls),
            steps=[*evidence.steps, *((at, f"the host stalls for {(end - at) / SECOND:.1f} s") for at, end in stalls)],
        )
        story = interviewer.finish(troubles.find_responsive_nodes()) if interviewer else None
    outcome = outcome_of(evidence, check_story(story, evidence) if story else ())
    (directory / "story.json").write_bytes(msgspec.json.encode(story))
    (directory / "timeline.txt").write_text(format_timeline(evidence))
    partial_file = directory / f"{OUTCOME_FILE}.new"
    partial_file.write_bytes(msgspec.json.encode(outcome))
    partial_file.rename(directory / OUTCOME_FILE)


def _on_termination(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # A second signal must not interrupt the thawing of a disk.
    sys.exit("the run was interrupted")


def isolate_process() -> None:
    """Give this process its own mounts, and make it clean up when it is terminated or its parent dies."""
    signal.signal(signal.SIGTERM, _on_termination)
    kernel.die_with_parent(signal.SIGTERM)
    kernel.unshare(kernel.CLONE_NEWNS)
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    os.environ["PATH"] = PATH
    os.umask(0o022)


def main() -> None:
    isolate_process()
    try:
        play_run(Path(sys.argv[1]))
    except (ScenarioError, LaboratoryError, StackError) as error:
        sys.exit(" ".join(str(error).split()))


if __name__ == "__main__":
    main()
