"""A simulated cluster whose status, doctor and incidents a test reads as an administrator does."""

from __future__ import annotations

from quorate.analysis.incidents.advice import format_advice
from quorate.diagnosis.doctor import DoctorFacts, HealthStatement, RunningClusterFacts, summarize_health
from quorate.diagnosis.doctor.outages import outage_findings
from quorate.model.cib import Cib
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.ids import SECOND
from quorate.model.incidents import select_incident
from quorate.model.messages import protocol
from quorate.tools.monitor.status import build_status
from quorate.tools.monitor.text import format_simple_status
from tests.campaigns.shell import SimulatedConnection

from .outages import Outage

STORE = "configure primitive store ocf:simulated:Service op monitor interval=5s"


class Site(Outage):
    """A cluster in which `web` runs on n2. The administrator works on n1."""

    def __init__(self, size: int = 2) -> None:
        super().__init__(size, keeps_record=True)
        assert self.owners == ["n2"]
        self.agents = self.cluster.agents

    @property
    def now(self) -> int:
        return self.nodes["n1"].wall_time

    def run(self, *lines: str) -> None:
        for line in lines:
            code, output = self.crm(line)
            assert code == 0, output
            self.wait(4)

    def crash(self, name: str = "web") -> None:
        self.cluster.crash_service(self.cluster.owners(name)[0], name)
        self.wait(14)

    def break_starts(self, name: str = "web", nodes: tuple[str, ...] = ("n1", "n2")) -> None:
        self.agents.failing_actions.update((node, name, "start") for node in nodes)
        self.crash(name)

    def slow_down(self, operation: str) -> None:
        self.run(f"configure set web.{operation}.timeout 4s")
        self.agents.duration_override = lambda _, action: (
            6 * SECOND if (action.resource, action.operation) == ("web", operation) else None
        )

    def read_points(self) -> tuple[HealthStatement, ...]:
        status = self.status()
        return summarize_health(Cib.parse(status.cib), self.now, status)

    def read_status(self) -> str:
        return "\n".join(line for line in self.crm("status")[1].splitlines() if line.startswith("!!"))

    def read_check(self) -> str:
        """Return the output of `crm_mon -s`."""
        status = self.status()
        return format_simple_status(build_status(Cib.parse(status.cib).root, LocalTime(self.now, UTC), reply=status))

    def read_incident(self) -> str:
        query = protocol.StatusQuery(serial=1, all_incidents=True)
        status = SimulatedConnection(self.cluster, "n1").ask(query, protocol.StatusReply)
        return "\n".join(format_advice(select_incident(status.incidents, None), status, self.now * SECOND, self.now))

    def read_doctor(self) -> str:
        status = self.status()
        running = RunningClusterFacts(status=status)
        facts = DoctorFacts(settings=self.settings, cib=Cib.parse(status.cib), now=self.now, running_cluster=running)
        findings = outage_findings(facts, self.read_points(), ())
        return " ".join(f"`{line}`" for finding in findings for line in finding.remedy_lines)
