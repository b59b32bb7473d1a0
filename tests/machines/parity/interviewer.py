"""Asks quorate's tools for the health during an outage, and for the incidents after a run."""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from xml.etree import ElementTree

import msgspec

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from tests.machines.nemesis.judge import SECOND

from .scenario import ScenarioError
from .story import CLIENT_SERVICES, Account, HealthReport, Incident, Story, find_disagreements

Answer = subprocess.CompletedProcess[str]
# Each command, and how it says that nothing is down.
HEALTH_COMMANDS: Mapping[str, Callable[[Answer], bool]] = {
    "crm_mon -s": lambda answer: answer.returncode == 0,
    "crm_mon -1": lambda answer: answer.returncode == 0 and "!!" not in "".join(answer.stdout.splitlines()[:10]),
    "quorate status": lambda answer: answer.returncode == 0,
    "quorate doctor --brief": lambda answer: answer.returncode in (0, 1),
}
LIST_COMMAND = "quorate explain --incident list --json"
FIRST_QUESTION_NS = 2 * SECOND  # A quick failover is not disturbed.
AGREEMENT_S = 30  # A node that has just joined gets this long to catch up.


class _IncidentList(msgspec.Struct):
    incidents: tuple[Incident, ...]


def shows_outage(status: ElementTree.Element) -> bool:
    """Return whether a service that the client needs works on no online node, according to the XML of `crm_mon`."""
    members = _find_members(status)
    instances = [
        element for element in status.iterfind("resources//resource") if CLIENT_SERVICES.fullmatch(element.attrib["id"])
    ]
    working_ids = {
        element.get("id")
        for element in instances
        if element.get("failed") != "true" and any(node.get("name") in members for node in element.iterfind("node"))
    }
    return any(element.get("id") not in working_ids for element in instances)


def _find_members(status: ElementTree.Element) -> frozenset[str]:
    return frozenset(node.attrib["name"] for node in status.iterfind("nodes/node[@online='true']"))


class Interviewer:
    """Asks in the background and at the lowest priority, so that the scenario goes on undisturbed."""

    def __init__(self, lab: Laboratory) -> None:
        self._lab = lab
        self._pool = ThreadPoolExecutor(1)
        self._rounds: list[Future[None]] = []
        self._reports: list[HealthReport] = []
        self._is_served = threading.Event()
        self._served_at = self._asked_at = boottime_ns()

    def poll(self, nodes: Sequence[str]) -> None:
        """Ask the next of these nodes if the client is waiting: less often, the longer it has waited."""
        now, request = boottime_ns(), self._lab.last_request()
        if request is None or request.answer:
            self._served_at = self._asked_at = now
            self._is_served.set()
            return
        is_due = now - self._asked_at > max(FIRST_QUESTION_NS, (now - self._served_at) // 3)
        if is_due and nodes and all(future.done() for future in self._rounds):
            self._asked_at = now
            self._is_served.clear()
            self._rounds.append(self._pool.submit(self._ask_health, nodes[len(self._rounds) % len(nodes)]))

    def finish(self, nodes: Sequence[str]) -> Story:
        """Ask those of these nodes that are members for their incidents."""
        self._pool.shutdown(wait=False)
        deadline = boottime_ns() + AGREEMENT_S * SECOND
        while True:
            accounts = [account for node in nodes if (account := self._ask_incidents(node))]
            if not find_disagreements(accounts) or boottime_ns() > deadline:
                break
            time.sleep(3)
        for future in self._rounds:
            if future.done():
                future.result()
        return Story(
            boot_epoch_ns=time.time_ns() - boottime_ns(), accounts=accounts, health_reports=tuple(self._reports)
        )

    def _ask_health(self, node: str) -> None:
        began = boottime_ns()
        if not self._knows_of_outage(node):
            return
        for command, reports_health in HEALTH_COMMANDS.items():
            answer = self._run(node, f"nice -n 19 {command}")
            if answer is None or self._is_served.is_set() or not self._knows_of_outage(node):
                return
            print(f"{node}# {command} (exit code {answer.returncode})\n{answer.stdout}", flush=True)
            self._reports.append(HealthReport(command, node, (began, boottime_ns()), reports_health(answer)))

    def _knows_of_outage(self, node: str) -> bool:
        status = self._ask_status(node)
        return status is not None and node in _find_members(status) and shows_outage(status)

    def _ask_incidents(self, node: str) -> Account | None:
        status = self._ask_status(node)
        if status is None or node not in (members := _find_members(status)):
            return None
        answer = self._run(node, LIST_COMMAND)
        if answer is None or answer.returncode:
            if self._ask_status(node) is None:
                return None
            raise ScenarioError(f"`{LIST_COMMAND}` fails on {node}: {answer.stderr if answer else 'no answer'}")
        print(f"{node}# {LIST_COMMAND}\n{answer.stdout}", flush=True)
        return Account(node, members, boottime_ns(), msgspec.json.decode(answer.stdout, type=_IncidentList).incidents)

    def _ask_status(self, node: str) -> ElementTree.Element | None:
        answer = self._run(node, "timeout 20 crm_mon --inactive --output-as=xml")
        return ElementTree.fromstring(answer.stdout) if answer and answer.returncode == 0 else None

    def _run(self, node: str, command: str) -> Answer | None:
        """Return the answer, or None if the node went down or hangs."""
        try:
            return self._lab.run(node, command.split(), check=False)
        except (LaboratoryError, subprocess.TimeoutExpired) as error:
            print(f"{node} does not answer `{command}`: {error}", flush=True)
            return None
