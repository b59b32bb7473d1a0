"""A store whose node leaves makes its jobs stop, and withdraws when their claims are released."""

import asyncio
from types import SimpleNamespace

import pytest

from quorate.model.store import requests as rq
from quorate.store import departure as module
from quorate.store.claim_jobs import ClaimJobs
from tests.unit.store.core.pair import Pair

JOB = rq.ClaimRequest("backup", holder="guardian")


@pytest.fixture
def leaving():
    pair, lines = Pair(), []
    store = pair.stores["n1"]
    jobs = ClaimJobs(store.local_holder, lambda name, job: None)
    for request in (JOB, rq.ClaimRequest("backup", holder="contender")):
        jobs.on_claim_request(request, SimpleNamespace(is_closing=lambda: False), 0)
        pair.await_reply(pair.ask("n1", request))
    departure = module.StoreDeparture(
        store, jobs, lambda event: pair.handle("n1", event), lambda *line: lines.append(line)
    )
    return SimpleNamespace(pair=pair, store=store, departure=departure, lines=lines)


def test_the_store_serves_until_the_job_has_released_its_claim(leaving):
    async def leave():
        task = asyncio.create_task(leaving.departure.run(jobs_known_at=0))
        await asyncio.sleep(0)
        assert leaving.store.is_replicating
        assert leaving.departure.refuses(JOB) and leaving.departure.refuses(rq.ClaimRequest("new", 5000, "guardian"))
        assert not leaving.departure.refuses(rq.ClaimRequest("backup", 5000, "guardian"))
        leaving.pair.await_reply(leaving.pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
        await task

    asyncio.run(leave())
    assert leaving.store.has_withdrawn and leaving.lines == [("ending-jobs", ["backup"])]


def test_a_job_that_does_not_end_delays_the_departure_only_for_a_while(leaving, monkeypatch):
    monkeypatch.setattr(module, "JOBS_WAIT_NS", 0)
    asyncio.run(leaving.departure.run(jobs_known_at=0))
    assert leaving.store.has_withdrawn and leaving.lines[-1] == ("jobs-remain", ["backup"])


def test_a_store_that_cannot_release_anything_does_not_wait(leaving):
    leaving.pair.cut_cable()
    asyncio.run(leaving.departure.run(jobs_known_at=0))
    assert not leaving.store.has_withdrawn and leaving.lines[-1] == ("jobs-remain", ["backup"])


def test_a_claim_in_flight_is_awaited(leaving):
    pair = leaving.pair
    pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
    pair.ask("n1", JOB)

    async def leave():
        task = asyncio.create_task(leaving.departure.run(jobs_known_at=0))
        await asyncio.sleep(0)
        assert not leaving.store.has_withdrawn
        pair.deliver_all()
        pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
        await task

    asyncio.run(leave())
    assert leaving.store.has_withdrawn
