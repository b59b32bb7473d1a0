"""Test systemd units while systemd is slow, re-executes itself or loses its bus, or while others start and
stop them.
"""

from __future__ import annotations

import asyncio

import pytest

from quorate.core import events as ev
from tests.waiting import async_until, growing

from .systemd_rig import WEB, SystemdRig, systemd_rig  # noqa: F401
from .systemd_stand_in import Unit


@pytest.mark.parametrize("signals", [True, False], ids=["signals", "no signals"])
@pytest.mark.parametrize("eager", [True, False], ids=["ends between two questions", "ends late"])
def test_the_state_counts_once_the_job_has_ended(rig: SystemdRig, eager: bool, signals: bool) -> None:
    async def story(rig: SystemdRig) -> None:
        rig.systemd.eager, rig.systemd.signals = eager, signals
        for _ in range(3):
            for operation, code in (("start", 0), ("monitor", 0), ("stop", 0), ("monitor", 7)):
                result = await rig.run(operation)
                assert (result.rc, result.reason) == (code, ""), operation

    rig.play(story)


def test_operations_survive_a_reexec_of_systemd(rig: SystemdRig) -> None:
    """Every systemd upgrade runs `systemctl daemon-reexec`. Calls in flight are never answered, and the bus name is
    briefly unowned.
    """

    async def story(rig: SystemdRig) -> None:
        assert (await rig.run("start")).rc == 0
        for operation, code in (("monitor", 0), ("stop", 0), ("start", 0)):
            rig.systemd.answer_s = 0.2
            rig.begin(operation)
            await asyncio.sleep(0.1)
            await rig.systemd.vanish()
            await asyncio.sleep(0.3)
            rig.systemd.answer_s = 0.0
            await rig.systemd.appear()
            result = await rig.end()
            assert (result.rc, result.reason) == (code, ""), operation
        await rig.systemd.vanish()
        rig.begin("monitor")
        await asyncio.sleep(0.2)
        await rig.systemd.appear()
        assert (await rig.end()).rc == 0

    rig.play(story)


def test_a_monitor_survives_a_restart_of_the_bus(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        assert (await rig.run("start")).rc == 0
        await rig.systemd.vanish()
        rig.daemon.stop()
        await asyncio.sleep(0.1)
        rig.begin("monitor")
        await asyncio.sleep(0.3)
        rig.daemon.start()
        await rig.systemd.appear()
        assert (await rig.end()).rc == 0

    rig.play(story)


def test_without_an_answer_operations_time_out_with_a_reason(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        await rig.systemd.vanish()
        for operation in ("monitor", "stop"):
            for timeout_ms in growing(300):  # The operation must have had the time to reach the bus.
                result = await rig.run(operation, timeout_ms=timeout_ms)
                assert result.timed_out and result.rc == 1
                if "systemd does not answer" in result.reason:
                    break

    rig.play(story)


def test_an_unloaded_unit_is_loaded_again(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        assert rig.systemd._bus is not None
        rig.systemd._bus.unexport(rig.systemd.path(WEB))
        rig.begin("monitor")
        await asyncio.sleep(0.2)
        rig.systemd._bus.export(rig.systemd.path(WEB), rig.web)
        assert (await rig.end()).rc == 7

    rig.play(story)


def test_a_stop_is_retried_if_something_restarts_the_unit(rig: SystemdRig) -> None:
    """The unit's socket or timer, or an administrator, may start it again."""

    async def story(rig: SystemdRig) -> None:
        assert (await rig.run("start")).rc == 0
        rig.web.results["stop"] = [("active", "canceled"), ("inactive", "done")]
        assert (await rig.run("stop")).rc == 0
        assert rig.systemd.calls.count(f"stop {WEB}") == 2

    rig.play(story)


def test_a_failed_start_reports_the_reason(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        for state, result, reason in (
            ("failed", "failed", "web.service has failed"),
            ("inactive", "dependency", "another unit that web.service needs did not start"),
            ("inactive", "done", "Type=oneshot needs RemainAfterExit=yes"),
        ):
            rig.web.results["start"] = [(state, result)]
            outcome = await rig.run("start")
            assert outcome.rc == 1 and reason in outcome.reason

    rig.play(story)


def test_a_pending_job_delays_the_monitor_only_of_an_inactive_unit(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        rig.web.active, rig.web.job = "active", 99  # its reload never finishes
        assert (await rig.run("monitor")).rc == 0
        rig.web.active = "inactive"  # its start is pending
        for timeout_ms in growing(200):  # The monitor must have had the time to read the state.
            result = await rig.run("monitor", timeout_ms=timeout_ms)
            assert result.timed_out
            if "its job has not finished" in result.reason:
                break

    rig.play(story)


def test_units_that_start_together_share_a_daemon_reload(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        rig.systemd.reload_s = 0.2
        for number in range(8):
            rig.begin("start", f"u{number}")
        assert [(await rig.end()).rc for _ in range(8)] == [0] * 8
        await async_until(lambda: "Reload" in rig.systemd.calls)
        await asyncio.sleep(0.5)
        assert 1 <= rig.systemd.calls.count("Reload") <= 3

    units: list[Unit] = [rig.systemd.add(f"u{number}.service") for number in range(8)]
    rig.play(story)
    assert {unit.active for unit in units} == {"active"}


def test_no_start_or_stop_waits_for_a_daemon_reload(rig: SystemdRig) -> None:
    """A reload takes seconds on a busy machine, and systemd refuses it when /run is nearly full."""

    async def story(rig: SystemdRig) -> None:
        rig.systemd.reload_s = 60
        assert [(await rig.run(operation, timeout_ms=30_000)).rc for operation in ("start", "stop")] == [0, 0]

    rig.play(story)


def test_no_monitor_fails_during_our_own_daemon_reload(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        rig.systemd.reload_s, rig.systemd.is_deaf = 3, True
        assert (await rig.run("start")).rc == 0
        result = await rig.run("monitor", timeout_ms=2_000)
        assert (result.rc, result.timed_out) == (0, False)

    rig.play(story)


def test_a_changed_unit_file_is_reloaded_before_the_start(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        for reloads in (True, False):
            rig.web.outdated, rig.systemd.reloads = True, reloads
            rig.systemd.calls.clear()
            assert (await rig.run("start")).rc == 0
            assert rig.systemd.calls[0] == "Reload" and f"start {WEB}" in rig.systemd.calls

    rig.play(story)


def test_a_unit_starts_despite_its_start_limit(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        rig.systemd.starts_refused[WEB] = None
        assert (await rig.run("start")).rc == 0

    rig.play(story)


def test_a_unit_that_fails_in_a_requested_stop_has_not_crashed(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        assert (await rig.run("start")).rc == 0
        assert (await rig.run("monitor")).rc == 0
        for state, job in (("deactivating", 7), ("failed", 0)):
            rig.web.emit_properties_changed({"ActiveState": state, "Job": [job, "/"]})
            assert await rig.told() == ev.ServiceStopHint(subject_kind="service", name="web", was_stopped=True)

    rig.play(story)


def test_a_unit_that_exits_is_reported_unless_the_cluster_stopped_it(rig: SystemdRig) -> None:
    async def story(rig: SystemdRig) -> None:
        assert (await rig.run("start")).rc == 0
        rig.web.emit_properties_changed({"SubState": "exited"})
        rig.web.active = "failed"
        rig.web.emit_properties_changed({"ActiveState": "failed"})
        assert await rig.told() == ev.ServiceStopHint(subject_kind="service", name="web", has_crashed=True)
        rig.web.emit_properties_changed({"ActiveState": "deactivating"})
        assert await rig.told() == ev.ServiceStopHint(subject_kind="service", name="web")
        rig.web.emit_properties_changed({"ActiveState": "inactive"})
        assert await rig.told() == ev.ServiceStopHint(subject_kind="service", name="web", was_stopped=True)
        assert (await rig.run("monitor")).rc == 7
        assert (await rig.run("start")).rc == 0
        assert (await rig.run("stop")).rc == 0
        rig.web.emit_properties_changed({"ActiveState": "inactive"})
        assert (await rig.run("monitor")).rc == 7  # no hint came before this answer

    rig.play(story)


@pytest.mark.parametrize(("state", "rc"), [("active", 0), ("failed", 1), ("inactive", 1)])
def test_a_watched_start_succeeds_at_once_and_gets_a_verdict(rig, monkeypatch, state, rc):
    monkeypatch.setattr("quorate.host.agents.unit_actions.WATCH_S", 0.05)

    async def story(rig):
        result = await rig.run("start", watch_start="true")
        rig.web.active = state
        verdict = await rig.end()
        assert (result.rc, result.is_watched) == (0, True)
        assert (verdict.key, verdict.rc, verdict.is_watched) == (result.key, rc, False)

    rig.play(story)


@pytest.mark.parametrize(
    ("state", "job_result", "has_died"),
    [("failed", "done", True), ("failed", "failed", False), ("inactive", "done", False)],
)
def test_a_death_before_the_first_query_counts_like_a_later_one(rig, state, job_result, has_died):
    async def story(rig):
        rig.web.results["start"] = [(state, job_result)]
        result = await rig.run("start", watch_start="true")
        assert (result.rc, result.is_watched) == (1, has_died)
        assert (await rig.run("stop")).key == "web-stop"

    rig.play(story)
