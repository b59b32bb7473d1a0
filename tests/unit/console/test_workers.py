"""One user's heavy job delays no other user, and is stopped at its limits."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Coroutine
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from quorate.console.actions.changes import (
    STAGED_BYTES_MAX,
    STAGED_COUNT_MAX,
    StagedChange,
    StagedChangeFile,
    StagedChanges,
)
from quorate.console.cluster import Principal, RequestRefused
from quorate.console.live import workers as module
from quorate.console.live.workers import Workers
from quorate.tools.failure import CommandFailed
from tests.messages import pattern_of
from tests.waiting import PATIENCE_SECONDS, async_until, growing

from .reads_helpers import ROOT
from .standing import cluster, live


def endless(path: str) -> None:
    """Write the PID to `path` and loop forever."""
    Path(path).write_text(str(os.getpid()))
    while True:
        pass


def refused(text: str) -> None:
    raise CommandFailed(78, text)


def failed() -> None:
    raise KeyError("x")


def greedy() -> int:
    return len(bytes(2 * module.MEMORY_BYTES_MAX))


def run(work: Callable[[Workers], Coroutine[Any, Any, None]]) -> None:
    workers = Workers()
    workers.start()
    with closing(workers):
        asyncio.run(asyncio.wait_for(work(workers), PATIENCE_SECONDS))


def is_there(process: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        return Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def test_work_comes_back_from_its_process(tmp_path: Path) -> None:
    async def work(workers: Workers) -> None:
        assert await workers.run_job(workers.action_queue, "anna", os.getpid) != os.getpid()
        assert await workers.run_job(workers.action_queue, "anna", max, 3, 2**100) == 2**100
        with pytest.raises(CommandFailed, match="not so") as caught:
            await workers.run_job(workers.action_queue, "anna", refused, "not so")
        assert caught.value.code == 78
        with pytest.raises(RuntimeError, match="KeyError"):
            await workers.run_job(workers.action_queue, "anna", failed)
        with pytest.raises(RequestRefused, match=pattern_of("reasons.too-heavy")):
            await workers.run_job(workers.action_queue, "anna", greedy)

    run(work)


def test_an_endless_job_blocks_only_its_own_user(tmp_path: Path) -> None:
    async def work(workers: Workers) -> None:
        file = tmp_path / "process"
        busy = [
            asyncio.ensure_future(workers.run_job(workers.upload_queue, "anna", endless, str(file))) for _ in range(3)
        ]
        await async_until(lambda: file.exists() and file.read_text())
        assert await workers.run_job(workers.action_queue, "anna", len, "abc") == 3, "an act of hers, too"
        assert await workers.run_job(workers.action_queue, "root", len, "abc") == 3
        assert await workers.run_job(workers.decision_queue, "root", len, "abc") == 3
        for task in busy:
            task.cancel()
        await asyncio.wait(busy)
        await async_until(lambda: not is_there(int(file.read_text())))
        assert await workers.run_job(workers.upload_queue, "root", len, "abc") == 3

    run(work)


def test_work_is_given_up_when_its_time_is_over(tmp_path: Path) -> None:
    async def work(workers: Workers) -> None:
        (tmp_path / "a").touch()
        for timeout_ms in growing(1000):
            workers.upload_queue.timeout_s = seconds = timeout_ms // 1000
            with pytest.raises(RequestRefused, match=pattern_of("reasons.too-heavy", seconds=str(seconds))) as caught:
                await workers.run_job(workers.upload_queue, "anna", endless, str(tmp_path / "a"))
            assert caught.value.status == 503
            if (tmp_path / "a").read_text():
                break
        await async_until(lambda: not is_there(int((tmp_path / "a").read_text())))

    run(work)


def test_the_queue_of_each_user_is_limited(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(module, "QUEUED_JOBS_MAX", 2)

    async def work(workers: Workers) -> None:
        busy = [
            asyncio.ensure_future(workers.run_job(workers.upload_queue, "anna", endless, str(tmp_path / "a")))
            for _ in range(2)
        ]
        await asyncio.sleep(0)
        with pytest.raises(RequestRefused, match=pattern_of("reasons.questions")):
            await workers.run_job(workers.upload_queue, "anna", len, "")
        assert await workers.run_job(workers.action_queue, "berta", len, "") == 0
        for task in busy:
            task.cancel()
        await asyncio.wait(busy)

    run(work)


def test_actions_and_staged_changes_are_computed_in_workers(tmp_path: Path) -> None:
    backend = cluster(2)

    async def work(workers: Workers) -> None:
        async with live(backend, tmp_path, workers=workers) as live_cluster:
            document = await live_cluster.configuration(ROOT)
            change = await live_cluster.stage_change(
                ROOT, document.replace(b'id="db" class', b'id="db" description="x" class')
            )
            assert await live_cluster.staged_change(ROOT, change.id) == change
            with pytest.raises(RequestRefused, match=pattern_of("reasons.nothing-new")):
                await live_cluster.stage_change(ROOT, document)
            with pytest.raises(RequestRefused) as caught:
                await live_cluster.stage_change(
                    Principal("guest", "configure"),
                    document.replace(b'id="db" class', b'id="db" description="y" class'),
                )
            assert caught.value.status == 403
            assert (
                await live_cluster.commit_change(ROOT, change.id, etag=change.effects.etag)
            ).text.code == "effects.done"

    run(work)
    db = backend.nodes.managers["n1"].state.cib.find_id("db")
    assert db is not None and db.get("description") == "x"


def test_the_user_who_stages_most_loses_their_oldest_change() -> None:
    changes = StagedChanges(StagedChangeFile())

    def stage(id: str, by: str, size: int = 1) -> str:
        changes.add(StagedChange(id=id, author=by, created_at=0, patch=bytes(size), diff_lines=(), epoch=(0, 1)))
        return id

    own = stage("own", "root")
    many = [stage(f"many-{number}", "anna") for number in range(2 * STAGED_COUNT_MAX)]
    assert list(changes._by_id) == [own, *many[1 - STAGED_COUNT_MAX :]]
    large = [stage(f"large-{number}", "anna", STAGED_BYTES_MAX // 2) for number in range(3)]
    assert own in changes._by_id and large[-1] in changes._by_id and large[0] not in changes._by_id
