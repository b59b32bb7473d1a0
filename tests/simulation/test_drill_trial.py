"""Run the real steps of `quorate drill SERVICE` on simulated nodes, with the real manager, scheduler and fencing."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

import pytest

from quorate.analysis.drill import trial
from quorate.analysis.drill.services import DrilledService, drill_objections, find_services
from quorate.analysis.drill.trial import DrillPlan, DrillRunner
from quorate.core.effects import RunFenceAgent
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import FenceNodeRequest
from quorate.model.state.drills import Drill
from quorate.tools.backends.live import LiveBackend
from quorate.tools.failure import CommandFailed
from quorate.tools.history.text import format_drill
from tests.campaigns.daily.external_writer_scenarios import _movable_resources
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import SimulatedConnection, run_crm


class Site:
    """An idle cluster with a service, and a drill command that runs on another node in the cluster's virtual time."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.day = SimulatedDay(3, run_crm, (), ("plain",))
        self.day._start_cluster()
        assert self.day.wait_healthy()
        self.cluster, self.world = self.day.cluster, self.day.world
        self.name = _movable_resources(self.day)[0]
        (self.home,) = self.cluster.owners(self.name)
        self.target = next(name for name in self.day.node_names if name != self.home)
        self.backend = LiveBackend("", client="quorate", transport=SimulatedConnection(self.cluster, self.target))
        self.sleeps = 0
        monkeypatch.setattr(trial.time, "time", lambda: float(self.cluster.nodes[self.target].wall_time))
        monkeypatch.setattr(trial.time, "sleep", self.sleep)
        monkeypatch.setattr(trial, "_now", lambda: self.world.now / SECOND)

    def sleep(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))
        self.sleeps += 1

    @property
    def service(self) -> DrilledService:
        (service,) = find_services(self.backend.cib(), self.cluster.nodes[self.target].wall_time, (self.name,))
        return service

    def drilled(self, *, is_hard: bool = False, limit_s: int = 120) -> Drill:
        if is_hard:
            self.day.fencing_checker.allow_fencing(self.home)
        plan = DrillPlan(
            service=self.service, home=self.home, target=self.target, is_hard=is_hard, time_limit_s=limit_s
        )
        drill = Drill(id="d", service=self.name, at=1, user="root", cuts_power=is_hard, cib_version="0.0.0")
        return DrillRunner(plan, self.backend, None, lambda line: None).run(drill)

    @property
    def has_constraint(self) -> bool:
        return self.backend.cib().find_id(f"cli-prefer-{self.name}") is not None


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> Site:
    return Site(monkeypatch)


def test_a_healthy_cluster_may_be_drilled(site: Site) -> None:
    wall = site.cluster.nodes[site.target].wall_time
    assert list(drill_objections(site.service, site.backend.status(), site.backend.cib(), wall)) == []


@pytest.mark.parametrize("is_hard", [False, True])
def test_a_service_moves_away_and_back(site: Site, is_hard: bool) -> None:
    result = site.drilled(is_hard=is_hard)
    assert result.outcome == "done"
    there, back = result.steps
    assert there.origin == back.target == site.home and there.target == back.origin != site.home
    assert is_hard or there.target == site.target
    assert site.cluster.owners(site.name) == [site.home] and not site.has_constraint


def test_a_failover_that_finishes_between_two_polls_still_counts(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that reboots at once may get its service back before the next poll."""
    monkeypatch.setattr(trial, "POLL_SECONDS", 130.0)
    result = site.drilled(is_hard=True)
    assert result.outcome == "done" and result.steps[0].target != site.home


@pytest.mark.parametrize("told_after_s", [0, 8])
def test_a_home_that_boots_at_once_does_not_spare_the_takeover(
    site: Site, monkeypatch: pytest.MonkeyPatch, told_after_s: int
) -> None:
    """The configuration prefers the original node, which may rejoin before the fence device reports success."""
    assert site.day.write_section(
        "constraints", f'<rsc_location id="home" rsc="{site.name}" node="{site.home}" score="1000"/>'
    )
    fence = site.cluster.fence

    def tells_late(by: str, effect: RunFenceAgent, done: Callable[[int], None]) -> None:
        fence(by, effect, lambda code: site.world.after(told_after_s * SECOND, lambda: done(code)))

    site.cluster.boot_delay_range_ns = (1, 2)
    monkeypatch.setattr(site.cluster, "fence", tells_late)
    done = site.drilled(is_hard=True)
    assert done.outcome == "done" and [step.target for step in done.steps] == [site.target, site.home]
    assert site.cluster.owners(site.name) == [site.home] and not site.has_constraint


def test_nothing_moves_if_the_power_cannot_be_cut(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuses(*given: object, **more: object) -> None:
        site.sleep(20)
        assert site.cluster.owners(site.name) == [site.home]
        raise CommandFailed(1, "the device refuses")

    monkeypatch.setattr(trial.fencing, "fence_node", refuses)
    result = site.drilled(is_hard=True)
    assert result.outcome == "the device refuses" and result.steps == ()
    assert not site.has_constraint and b"drill-" not in site.backend.query()


@pytest.mark.parametrize("after_s", [0, 0.1, 0.5])
def test_the_service_returns_after_ctrl_c_while_the_power_is_being_cut(site, monkeypatch, after_s):
    def interrupt_fencing(backend, target, action, timeout_ms):
        serial, key = site.cluster.new_request("fence")
        request = FenceNodeRequest(serial=serial, request=key, target=target, action=action)
        site.cluster.ask(site.target, request, lambda reply: None)
        site.sleep(after_s)
        raise KeyboardInterrupt

    site.day.crm(f"resource meta {site.name} set resource-stickiness 200")
    monkeypatch.setattr(trial.fencing, "fence_node", interrupt_fencing)
    result = site.drilled(is_hard=True)
    assert result.outcome == trial.STOPPED_BY_USER
    assert [(step.kind, step.origin != site.home, step.target) for step in result.steps] == [
        ("return", True, site.home)
    ]
    site.sleep(60)
    assert site.day.wait_healthy() and site.cluster.owners(site.name) == [site.home] and not site.has_constraint


class KilledError(BaseException):
    """Simulates a kill, after which the command can do nothing, not even move the service back."""


@pytest.mark.parametrize("how", [KeyboardInterrupt, KilledError])
@pytest.mark.parametrize(
    ("is_hard", "step", "is_after"),
    [
        *(
            (False, step, is_after)
            for step, is_after in (
                ("_commit_constraint", False),
                ("_fail_over", False),
                ("_wait_for_node", False),
                ("_verify_service", False),
            )
        ),
        *(
            (False, step, is_after)
            for step, is_after in (("_move_back", False), ("_measure_step", True), ("_move_back", True))
        ),
        *(
            (True, step, is_after)
            for step, is_after in (
                ("_constraint", False),
                ("_fail_over", False),
                ("_wait_for_node", False),
                ("_move_back", False),
            )
        ),
    ],
)
def test_a_drill_that_is_stopped_in_any_step_leaves_the_service_running(
    site: Site, monkeypatch: pytest.MonkeyPatch, how: type[BaseException], is_hard: bool, step: str, is_after: bool
) -> None:
    original = getattr(DrillRunner, step)

    def stopped(*given: object, **more: object) -> None:
        monkeypatch.setattr(DrillRunner, step, original)
        if is_after:
            original(*given, **more)
        raise how

    monkeypatch.setattr(DrillRunner, step, stopped)
    with pytest.raises(KilledError) if how is KilledError else contextlib.nullcontext():
        assert site.drilled(is_hard=is_hard, limit_s=30).outcome == trial.STOPPED_BY_USER
    site.world.run_until(site.world.now + 40 * SECOND)
    assert site.day.wait_healthy() and site.cluster.owners(site.name) == [site.home]


def test_a_start_that_fails_ends_the_drill_early(site: Site) -> None:
    site.cluster.agents.failing_actions.add((site.target, site.name, "start"))
    result = site.drilled()
    assert "the cluster has started it again on" in result.outcome or "did not fail over" in result.outcome
    assert site.sleeps < 100 and site.cluster.owners(site.name) == [site.home]


def test_a_failed_drill_reports_its_outage(site: Site) -> None:
    site.cluster.agents.failing_actions.add((site.target, site.name, "start"))
    site.cluster.agents.duration_override = lambda node, effect: 5 * SECOND if effect.operation == "start" else None
    result = site.drilled()
    (step,) = result.steps
    assert step.origin == step.target == site.home and 10_000 <= step.took_ms < 20_000  # at least two starts
    assert f"stopped and restarted on {site.home} in " in format_drill(result)


def test_a_service_that_starts_nowhere_is_reported_as_still_down(site: Site) -> None:
    site.cluster.agents.failing_actions |= {(node, site.name, "start") for node in site.day.node_names}
    result = site.drilled(limit_s=20)
    assert not result.is_done and f"stopped on {site.home} and still down after 4" in format_drill(result)
