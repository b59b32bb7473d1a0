"""The metrics show the doctor's failover verdict, and scrapes keep it current without burdening the cluster."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path

import pytest
from lxml import etree
from msgspec.structs import replace

from quorate.console.cluster import RequestRefused
from quorate.console.live.doctor import DueCheck, VerdictRefresher, find_due_check
from quorate.console.live.node_queries import request_verdict_refresh
from quorate.console.reading.snapshot import build_snapshot
from quorate.host import clock
from quorate.model.dates.zones import LocalTime
from quorate.model.messages import protocol
from quorate.model.messages.console_logins import RefreshVerdictRequest
from quorate.model.state.failover_verdict import FailoverAnswer
from quorate.peer_requests.visitors import node_queries
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused

from . import clusters
from .clusters import HEALTHY, NOW
from .metric_rows import Rows, rows
from .verdicts import with_verdict
from .visiting import Courier

READY = with_verdict(HEALTHY)
OUTDATED = replace(READY, arbiters=(clusters.arbiter("silent"),))


def without(xpath: str) -> protocol.StatusReply:
    root = etree.fromstring(HEALTHY.cib)
    for element in root.xpath(xpath):
        element.getparent().remove(element)
    return replace(HEALTHY, cib=etree.tostring(root))


ONE_NODE = replace(without("//*[@uname='db2']"), nodes=clusters.nodes("db1"))
NO_SERVICES = without("//resources/* | //constraints/* | //lrm")
NOTHING_SHOULD_RUN = replace(READY, failover_verdict=replace(READY.failover_verdict, services=()))


def failover_rows(reply: protocol.StatusReply) -> dict[str, Rows]:
    return {name: values for name, values in rows(reply).items() if "failover" in name or "twice" in name}


def true_labels(values: Rows) -> set[tuple[str, ...]]:
    return {labels[1:] for labels, value in values.items() if value}


@pytest.mark.parametrize("answer", FailoverAnswer)
def test_a_current_verdict_is_exported_for_each_service(answer: FailoverAnswer) -> None:
    metrics = failover_rows(with_verdict(HEALTHY, answer, may_run_twice=True))
    assert metrics["quorate_failover_ready"] == {("shop",): answer is FailoverAnswer.READY}
    assert metrics["quorate_failover_current"] == {("shop",): 1}
    assert metrics["quorate_failover_check_time_seconds"] == {("shop",): NOW}
    assert true_labels(metrics["quorate_failover_answer"]) == {(answer.value,)}
    assert true_labels(metrics["quorate_resource_failover_answer"]) == {("web", answer.value), ("pg", "ready")}
    assert metrics["quorate_resource_may_run_twice"] == {("shop", "web"): 1, ("shop", "pg"): 0}
    estimates = None if answer is FailoverAnswer.NOT_READY else {("shop", "web"): 7.5}
    assert metrics.get("quorate_resource_failover_estimate_seconds") == estimates


@pytest.mark.parametrize("reply", [HEALTHY, OUTDATED])
def test_a_missing_or_outdated_verdict_is_unknown(reply: protocol.StatusReply) -> None:
    metrics = failover_rows(reply)
    assert metrics.pop("quorate_failover_ready") == metrics.pop("quorate_failover_current") == {("shop",): 0}
    assert true_labels(metrics.pop("quorate_failover_answer")) == {("unknown",)}
    assert list(metrics) == (["quorate_failover_check_time_seconds"] if reply.failover_verdict else [])


@pytest.mark.parametrize(
    ("stored_answer", "age_seconds", "answer", "pg_answer"),
    [
        (FailoverAnswer.READY, 7200, "ready", "ready"),
        (FailoverAnswer.READY, 7201, "unknown", "unknown"),
        (FailoverAnswer.READY, -7201, "unknown", "unknown"),
        (FailoverAnswer.NOT_READY, 7201, "not-ready", "unknown"),
    ],
)
def test_only_the_answer_ready_expires(
    stored_answer: FailoverAnswer, age_seconds: int, answer: str, pg_answer: str
) -> None:
    metrics = failover_rows(with_verdict(HEALTHY, stored_answer, checked_at=NOW - age_seconds))
    assert metrics["quorate_failover_ready"] == {("shop",): answer == "ready"}
    assert true_labels(metrics["quorate_failover_answer"]) == {(answer,)}
    assert true_labels(metrics["quorate_resource_failover_answer"]) == {("web", answer), ("pg", pg_answer)}


def due_check(reply: protocol.StatusReply) -> DueCheck | None:
    return find_due_check(build_snapshot(reply, LocalTime(NOW, clock.local_zone())))


@pytest.mark.parametrize("reply", [ONE_NODE, NO_SERVICES, NOTHING_SHOULD_RUN])
def test_a_cluster_with_nothing_to_fail_over_has_no_samples_and_no_checks(reply: protocol.StatusReply) -> None:
    assert failover_rows(reply) == {}
    assert due_check(reply) is None


@pytest.mark.parametrize(
    ("reply", "turn"),
    [
        (HEALTHY, 0),
        (replace(HEALTHY, node="db2", controller_state="S_NOT_DC"), 1),
        (OUTDATED, 0),
        (with_verdict(HEALTHY, checked_at=NOW - 3601), 0),
        (with_verdict(HEALTHY, checked_at=NOW + 3601), 0),
        (with_verdict(HEALTHY, FailoverAnswer.UNKNOWN, checked_at=NOW - 3599), None),
        (replace(HEALTHY, controller_state="S_TRANSITION_ENGINE"), None),
        (replace(HEALTHY, fences=(clusters.fence("pending"),)), None),
    ],
)
def test_a_check_is_due_in_an_idle_cluster_without_a_recent_verdict(
    reply: protocol.StatusReply, turn: int | None
) -> None:
    check = due_check(reply)
    assert (check and check.turn) == turn


def request_times(
    turns: range, *, is_published: bool = True, changes_until: int = 0, is_refused: bool = False
) -> list[tuple[int, int]]:
    """Scrape these nodes of 32 every 15 seconds for an hour, and return the time and the turn of each request."""
    now, requests = 0, []

    def make_refresher(turn: int) -> VerdictRefresher:
        async def find_due() -> DueCheck | None:
            if is_published and requests and now >= requests[0][0] + 60:
                return None
            return DueCheck(state_digest=min(now, changes_until) // 45, turn=turn, member_count=32)

        async def request_run() -> None:
            requests.append((now, turn))
            if is_refused:
                raise RequestRefused(503, "disconnect", "The connection was closed.")

        return VerdictRefresher(find_due, request_run, lambda: now)

    async def scrape() -> None:
        nonlocal now
        refreshers = [make_refresher(turn) for turn in turns]
        while now < 3600:
            for refresher in refreshers:
                refresher.on_scrape()
            await asyncio.sleep(0)
            now += 15

    asyncio.run(scrape())
    return requests


def test_one_of_the_scraped_nodes_runs_the_doctor() -> None:
    assert request_times(range(32)) == [(60, 0)]
    assert request_times(range(2, 32)) == [(240, 2)]


def test_the_doctor_waits_until_the_state_stays_the_same() -> None:
    assert request_times(range(32), changes_until=450) == [(510, 0)]


def test_nodes_keep_taking_turns_if_no_verdict_appears() -> None:
    assert request_times(range(32), is_published=False) == [(60 + 90 * index, index % 32) for index in range(40)]


def test_a_refused_request_is_repeated_after_a_wait() -> None:
    assert request_times(range(1), is_published=False, is_refused=True)[:2] == [(60, 0), (135, 0)]


def test_a_service_that_does_not_know_the_request_is_a_refusal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)
        writer.close()

    async def ask() -> None:
        async with await asyncio.start_unix_server(hang_up, "m.sock"):
            with pytest.raises(RequestRefused):
                await request_verdict_refresh(Path("m.sock"))

    monkeypatch.chdir(tmp_path)
    asyncio.run(ask())


@pytest.mark.parametrize("fails", [False, True])
def test_the_privileged_side_runs_one_doctor_and_then_pauses(
    fails: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now, runs, may_exit = 0, [], threading.Event()

    def run_doctor(*argv: str, environ: object) -> bytes:
        runs.append(argv)
        may_exit.wait()
        if fails:
            raise ConsoleRequestRefused("error", "no answer")
        return b"a report"

    async def ask() -> None:
        assert await service.ask(RefreshVerdictRequest()) == protocol.Reply(serial=0)

    async def count_finished_runs() -> int:
        may_exit.set()
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
        return len(runs)

    async def flood() -> None:
        nonlocal now
        try:
            await asyncio.gather(*(ask() for _ in range(20)))
            now += 2 * node_queries.REFRESH_PAUSE_NS
            await ask()
        finally:
            assert await count_finished_runs() == 1
        for elapsed_ns, run_count in ((node_queries.REFRESH_PAUSE_NS - 1, 1), (1, 2)):
            now += elapsed_ns
            await ask()
            assert await count_finished_runs() == run_count

    monkeypatch.setattr(node_queries, "_run_program", run_doctor)
    monkeypatch.setattr(clock, "now", lambda: now)
    service = Courier(tmp_path, lambda: NOW)
    asyncio.run(flood())
    assert all("--for-console" in argv for argv in runs)
    assert len(service.complaints) == 2 * fails
