"""A store whose node leaves makes its jobs stop, and withdraws when their claims are released."""

import asyncio
from types import SimpleNamespace

import pytest

from quorate.model.store import requests as rq
from quorate.store import departure as module
from quorate.store.claim_jobs import ClaimJobs
from quorate.store.core import events as ev
from tests.unit.store.core.pair import Pair

JOB = rq.ClaimRequest("backup", holder="guardian")


@pytest.fixture
def leaving():
    pair, lines = Pair(), []
    store = pair.stores["n1"]
    pair.handle("n2", ev.ManagerReport(boot="boot-n1", may_fail_over=True))
    jobs = ClaimJobs(store.local_holder, lambda name, job: None)
    for request in (JOB, rq.ClaimRequest("backup", holder="contender")):
        jobs.on_claim_request(request, SimpleNamespace(is_closing=lambda: False), 0)
        pair.await_reply(pair.ask("n1", request))
    departure = module.StoreDeparture(
        store, jobs, lambda event: pair.handle("n1", event), lambda *line: lines.append(line)
    )
    return SimpleNamespace(pair=pair, store=store, departure=departure, lines=lines, may_peer_be_up=True)


async def deliver_until_done(pair, task):
    while not task.done():
        pair.deliver_all()
        await asyncio.wait([task], timeout=module.POLL_SECONDS)
    await task


def test_the_store_serves_until_the_job_has_released_its_claim(leaving):
    async def leave():
        task = asyncio.create_task(leaving.departure.run(0, lambda: leaving.may_peer_be_up))
        await asyncio.sleep(0)
        assert leaving.store.is_replicating
        assert leaving.departure.refuses(JOB) and leaving.departure.refuses(rq.ClaimRequest("new", 5000, "guardian"))
        assert not leaving.departure.refuses(rq.ClaimRequest("backup", 5000, "guardian"))
        leaving.pair.await_reply(leaving.pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
        await deliver_until_done(leaving.pair, task)

    asyncio.run(leave())
    assert leaving.store.has_withdrawn and leaving.lines == [("ending-jobs", ["backup"])]


def test_a_job_that_does_not_end_delays_the_departure_only_for_a_while(leaving, monkeypatch):
    monkeypatch.setattr(module, "JOBS_WAIT_NS", 0)
    monkeypatch.setattr(module, "CONFIRMATION_WAIT_NS", 0)
    asyncio.run(leaving.departure.run(0, lambda: leaving.may_peer_be_up))
    assert leaving.store.has_withdrawn and leaving.lines[-1] == ("jobs-remain", ["backup"])


def test_a_store_that_cannot_release_anything_does_not_wait(leaving):
    leaving.pair.cut_cable()
    leaving.may_peer_be_up = False
    asyncio.run(leaving.departure.run(0, lambda: leaving.may_peer_be_up))
    assert not leaving.store.has_withdrawn and leaving.lines[-1] == ("jobs-remain", ["backup"])


def test_a_claim_in_flight_is_awaited(leaving):
    pair = leaving.pair
    pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
    pair.ask("n1", JOB)

    async def leave():
        task = asyncio.create_task(leaving.departure.run(0, lambda: leaving.may_peer_be_up))
        await asyncio.sleep(0)
        assert not leaving.store.has_withdrawn
        pair.deliver_all()
        pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("backup", "guardian")))
        await deliver_until_done(leaving.pair, task)

    asyncio.run(leave())
    assert leaving.store.has_withdrawn


@pytest.mark.parametrize("has_job", [False, True])
@pytest.mark.parametrize("peer_fault", ["hangs", "restarts"])
def test_the_node_stays_until_a_peer_whose_store_is_replaced_has_heard(leaving, peer_fault, has_job):
    pair, release = leaving.pair, rq.ReleaseClaimRequest("backup", "guardian")

    async def leave():
        if not has_job:
            pair.await_reply(pair.ask("n1", release))
        if peer_fault == "restarts":
            pair.start_view(2, has_peer=False)
        task = asyncio.create_task(leaving.departure.run(0, lambda: True))
        await asyncio.wait([task], timeout=3 * module.POLL_SECONDS)
        assert not task.done()
        pair.messages.clear()
        pair.restart("n2")
        pair.handle("n2", ev.ManagerReport(boot="boot-n1", may_fail_over=True))
        pair.start_view(3, has_peer=True)
        if has_job:
            pair.await_reply(pair.ask("n1", release))
        await deliver_until_done(pair, task)

    asyncio.run(leave())
    assert pair.stores["n2"].is_open and pair.stores["n2"].claim_names() == ["job"]


def test_two_nodes_that_leave_together_do_not_wait_for_each_other():
    pair = Pair()
    for node in pair.stores:
        pair.handle(node, ev.LeaveRequested())
    assert all(store.is_needed_by_peer for store in pair.stores.values())
    pair.deliver_all()
    assert not any(store.is_needed_by_peer for store in pair.stores.values())


def test_a_node_that_serves_alone_is_needed_by_a_peer_that_is_coming_back():
    pair = Pair()
    pair.handle("n1", ev.ManagerReport(boot="boot-n2", may_fail_over=True))
    pair.handle("n2", ev.LeaveRequested())
    pair.deliver_all()
    assert not pair.stores["n1"].is_needed_by_peer
    pair.start_view(2, has_peer=False)
    assert pair.stores["n1"].is_open and pair.stores["n1"].is_needed_by_peer
