"""One arm of the differential test: a new cluster of two nodes runs the services, is disturbed once, and is inspected."""

from __future__ import annotations

import dataclasses
import shlex
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree

import msgspec

from bench.death import now
from bench.disturbances import MARK, VAR_ON_TMPFS, WHOLE_NODE, Disturbance, install_script
from bench.inspection import Sample, sample_node, served
from bench.judge import EndState, NotTried, Outcome, Overlap, reports_twice
from bench.nodes import TWO
from bench.services import SETTLED_S
from bench.stock_services import Service
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.stacks import Configuration, QuorateStack, StackError
from quorate.lab.stacks.configuration import fence_device_primitive, primitive

ACTIVE, STANDBY = TWO
TOKEN_MS = 5000  # many clusters share the CPUs, and none may lose a node because of that
SAMPLE_S = 0.4
STATUS_S = 1.0  # the interval between status queries while a service runs on both nodes
QUIET_S = 5.0  # the end state is taken after this long without a running agent or a change
SETTLE_LIMIT_S = 120.0
EARLY_S = 5.0  # the fail counts are read this long before the next regular monitor
INFINITY = 1_000_000
# An administrator's shell is in a control group of its own. The init scripts must not hand over to the systemd of the unit.
SHELL = "set -e; mkdir -p /sys/fs/cgroup/admin; echo 0 >/sys/fs/cgroup/admin/cgroup.procs; export SYSTEMCTL_SKIP_REDIRECT=1; "


class Settings(msgspec.Struct, frozen=True, kw_only=True):
    """What both arms have in common."""

    interval_s: int
    # 0 leaves `migration-threshold` at its default.
    threshold: int
    # The directory through which the nodes share their installed databases.
    archives: Path


class Trial:
    """Runs the disturbances of one round in one cluster. `logs` is the directory for the output of its scripts and nodes."""

    def __init__(
        self,
        services: Sequence[Service],
        disturbances: Sequence[Disturbance],
        settings: Settings,
        logs: Path,
        *,
        has_events: bool,
    ) -> None:
        self._disturbances = {
            service.name: each for service in services for each in disturbances if each.applies_to(service.name)
        }
        self._services = [service for service in services if service.name in self._disturbances]
        self._settings, self._logs, self._has_events = settings, logs, has_events
        self._stack = QuorateStack()
        self._overlaps = {name: Overlap() for name in self._disturbances}
        self._scripts: dict[str, subprocess.Popen[bytes]] = {}
        self._script_ends: dict[str, float] = {}
        self._samples: dict[str, Sample] = {}
        self._boot_ids: dict[str, bytes] = {}
        self._query: subprocess.Popen[bytes] | None = None
        self._reported: set[str] = set()
        self._failed_early: set[str] = set()
        self._began = self._changed_at = self._answered_at = now()
        self._timeline: list[str] = []

    def run(self) -> dict[str, Outcome]:
        """Return the outcome of each service."""
        self._logs.mkdir(parents=True)
        plan = self._stack.plan(TWO, two_node=True, token_ms=TOKEN_MS, like_production=True)
        stack, system_log = plan.boot
        boot = (("sh", "-ec", f"{VAR_ON_TMPFS}; {shlex.join(system_log)} & exec {shlex.join(stack)}"),)
        try:
            with Laboratory(dataclasses.replace(plan, boot=boot)) as lab:
                lab.power_on()
                try:
                    return self._run_on(lab)
                finally:
                    for node in TWO:
                        (self._logs / f"{node}.log").write_text(self._stack.logs(lab, node))
                    (self._logs / "timeline").write_text("".join(self._timeline))
        except (LaboratoryError, StackError, subprocess.TimeoutExpired) as error:
            return dict.fromkeys(self._disturbances, NotTried(" ".join(str(error).split())[-300:]))

    def _run_on(self, lab: Laboratory) -> dict[str, Outcome]:
        self._start_services(lab)
        earliest, latest = self._align_monitors(lab)
        self._watch_until(lab, now() + SETTLED_S)
        self._boot_ids = {node: sample.boot_id for node, sample in self._samples.items()}
        self._check_start(lab)
        self._start_scripts(lab, latest)
        if any(disturbance.fatal_to for disturbance in self._disturbances.values()):
            self._watch_until(lab, earliest - EARLY_S)
            self._failed_early = {
                history.attrib["id"] for history in self._status(lab).iterfind(".//resource_history[@fail-count]")
            }
        self._watch_until(lab, latest)
        self._note("the next regular monitors are due")
        states = self._end_states(lab, is_settled=self._settle(lab))
        return {name: self._script_problem(name, earliest) or state for name, state in states.items()}

    def _start_services(self, lab: Laboratory) -> None:
        self._stack.wait_until_online(lab)
        self._note("both nodes are online")
        for node in TWO:
            for service in self._services:
                lab.run(node, ["sh", "-ec", install_script(service, self._settings.archives)], timeout=600)
        self._note("the services are installed")
        self._configure(lab, 3600)

    def _align_monitors(self, lab: Laboratory) -> tuple[float, float]:
        """Restart all recurring monitors at once by changing their interval. Return the earliest and the latest time of their next run."""
        before = now()
        self._configure(lab, self._settings.interval_s)
        return before + self._settings.interval_s, now() + self._settings.interval_s

    def _configure(self, lab: Laboratory, interval_s: int) -> None:
        """Load the configuration, and wait until each service has passed a monitor with this interval."""
        operations = [("monitor", f"{interval_s}s", "60s"), ("start", "0s", "120s"), ("stop", "0s", "60s")]
        resources = [
            primitive(service.name, f"{service.standard}:{service.agent}", service.parameters, operations).replace(
                f'-monitor-{interval_s}s"',
                '-monitor"',  # with the same id, the second configuration changes the operation
            )
            for service in self._services
        ]
        defaults = {"resource-stickiness": "100"}
        if self._settings.threshold:
            defaults["migration-threshold"] = str(self._settings.threshold)
        if not self._has_events:
            defaults["monitor-on-event"] = "false"
        homes = [
            f'<rsc_location id="{name}-home" rsc="{name}" node="{ACTIVE}" score="50"/>' for name in self._disturbances
        ]
        self._stack.configure(
            lab,
            ACTIVE,
            Configuration(
                properties={"stonith-action": "off"},
                resources=(fence_device_primitive(TWO), *resources),
                constraints=tuple(homes),
                defaults=defaults,
            ),
        )

        def is_monitored() -> bool:
            history = ElementTree.fromstring(lab.run(ACTIVE, ["cibadmin", "--query", "--scope", "status"]).stdout)
            passed = {
                operation.get("id") for operation in history.iter("lrm_rsc_op") if operation.get("rc-code") == "0"
            }
            if waiting := [name for name in self._disturbances if f"{name}_monitor_{interval_s * 1000}" not in passed]:
                raise LaboratoryError(f"no good monitor of {' '.join(waiting)}")
            return True

        self._stack.wait_until("the services run", is_monitored, timeout=240, interval_s=1)
        self._note(f"each service has passed a monitor with an interval of {interval_s} s")

    def _check_start(self, lab: Laboratory) -> None:
        """Raise LaboratoryError unless the inspection finds each service exactly once, on the active node."""
        answering = served(lab, ACTIVE, self._services)
        for name in self._disturbances:
            counts = [self._samples[node].instances[name] for node in TWO]
            if counts != [1, 0] or name not in answering:
                raise LaboratoryError(
                    f"before the disturbance, {name} has {counts} instances, and these answer: {sorted(answering)}"
                )

    def _script_name(self, service: str) -> str:
        return service if service in self._disturbances[service].scripts else WHOLE_NODE

    def _start_scripts(self, lab: Laboratory, monitors_due: float) -> None:
        self._note("the disturbance begins")
        full_s = round(monitors_due - now() + 2 * QUIET_S)
        for service, disturbance in self._disturbances.items():
            if (name := self._script_name(service)) not in self._scripts:
                with open(self._logs / f"{name}.out", "wb") as output:
                    command = ["bash", "-c", f"{SHELL}FULL_S={full_s}; {disturbance.scripts[name]}"]
                    self._scripts[name] = lab.popen(
                        ACTIVE, command, stdin=subprocess.DEVNULL, stdout=output, stderr=output
                    )

    def _script_problem(self, service: str, monitors_due: float) -> NotTried | None:
        """With events, the cluster interferes with the script, so only its first half must work. With polling, all of it must work, and
        end before the next regular monitor."""
        name = self._script_name(service)
        if MARK not in (self._logs / f"{name}.out").read_text(errors="replace"):
            return NotTried("the script did not disturb the service")
        if self._has_events or self._disturbances[service].spans_monitor:
            return None
        if self._script_ends.get(name, float("inf")) > monitors_due:
            return NotTried("the script did not end before the next monitor; try a longer --interval")
        if (code := self._scripts[name].returncode) and not self._fenced():
            return NotTried(f"the script exited with {code}")
        return None

    def _note(self, text: str) -> None:
        self._timeline.append(f"{time.strftime('%T')} {now() - self._began:6.1f} {text}\n")

    def _fenced(self) -> frozenset[str]:
        return frozenset(node for node, boot_id in self._boot_ids.items() if self._samples[node].boot_id != boot_id)

    def _watch_until(self, lab: Laboratory, deadline: float) -> None:
        while now() < deadline:
            time.sleep(SAMPLE_S)
            self._sample(lab)

    def _sample(self, lab: Laboratory) -> None:
        sampled_at = now()
        for node in TWO:
            sample, former = sample_node(lab, node, self._services), self._samples.get(node)
            self._samples[node] = sample
            if former is None or former.instances != sample.instances:
                self._note(
                    f"{node} runs: {' '.join(name for name, count in sample.instances.items() for _ in range(count))}"
                )
            if sample != former or sample.runs_agent:
                self._changed_at = sampled_at
        for name, script in self._scripts.items():
            if name not in self._script_ends and script.poll() is not None:
                self._script_ends[name] = self._changed_at = sampled_at
                self._note(f"the script for {name} exited with {script.returncode}")
        twice = {
            name for name in self._disturbances if all(sample.instances[name] for sample in self._samples.values())
        }
        self._follow_status(lab, twice)
        for name, overlap in self._overlaps.items():
            overlap.add_sample(sampled_at, is_unreported=name in twice - self._reported)

    def _follow_status(self, lab: Laboratory, twice: set[str]) -> None:
        """Keep running `quorate status` while some services run on both nodes. It runs in the background, so that sampling goes on."""
        path = self._logs / "status"
        if self._query is not None and self._query.poll() is not None:
            status = path.read_text()
            self._reported = {name for name in twice if reports_twice(status, name)}
            self._query, self._answered_at = None, now()
        self._reported &= twice
        if twice and self._query is None and now() > self._answered_at + STATUS_S:
            with open(path, "wb") as output:
                self._query = lab.popen(
                    STANDBY, ["quorate", "status"], stdin=subprocess.DEVNULL, stdout=output, stderr=output
                )

    def _settle(self, lab: Laboratory) -> bool:
        """Wait until the scripts have ended and the cluster has been idle for a while. Return whether that happened in time."""
        self._changed_at = now()
        deadline = self._changed_at + SETTLE_LIMIT_S
        while (checked_at := now()) < deadline:
            self._watch_until(lab, checked_at + SAMPLE_S)
            if len(self._script_ends) == len(self._scripts) and checked_at > self._changed_at + QUIET_S:
                is_idle = (
                    lab.run(self._viewer(), ["crm_resource", "--wait", "--timeout", "2s"], check=False).returncode == 0
                )
                self._sample(lab)
                if is_idle and checked_at > self._changed_at:
                    return True
        return False

    def _viewer(self) -> str:
        return ACTIVE if STANDBY in self._fenced() else STANDBY

    def _status(self, lab: Laboratory) -> ElementTree.Element:
        xml = lab.run(self._viewer(), ["crm_mon", "--one-shot", "--inactive", "--failcounts", "--output-as=xml"]).stdout
        (self._logs / "status.xml").write_text(xml)
        return ElementTree.fromstring(xml)

    def _end_states(self, lab: Laboratory, *, is_settled: bool) -> dict[str, EndState]:
        answering = {node: served(lab, node, self._services) for node in TWO if self._samples[node].boot_id}
        status = self._status(lab)
        self._note("the end state is taken")
        return {
            name: EndState(
                home=STANDBY if disturbance.moves else ACTIVE,
                instances={node: sample.instances[name] for node, sample in self._samples.items()},
                serving=frozenset(node for node, names in answering.items() if name in names),
                fenced=self._fenced(),
                active=frozenset(
                    node.attrib["name"] for node in status.iterfind(f"resources/resource[@id='{name}']/node")
                ),
                banned=banned_nodes(status, name),
                is_blocked=status.find(f"resources/resource[@id='{name}'][@blocked='true']") is not None,
                is_settled=is_settled,
                unreported_s=self._overlaps[name].longest_s,
                ends_unreported=self._overlaps[name].is_open,
                has_failed_early=name in self._failed_early,
            )
            for name, disturbance in self._disturbances.items()
        }


def banned_nodes(status: ElementTree.Element, service: str) -> frozenset[str]:
    """Return the nodes on which the service's fail count has reached its `migration-threshold`, from the XML of `crm_mon`."""

    def score(text: str) -> int:
        return INFINITY if text == "INFINITY" else int(text)

    return frozenset(
        node.attrib["name"]
        for node in status.iterfind("node_history/node")
        for history in node.iterfind(f"resource_history[@id='{service}'][@fail-count]")
        if score(history.attrib["fail-count"]) >= score(history.attrib["migration-threshold"]) > 0
    )
