"""Tests of reading a live cluster through the API: who may read, how often, and the errors when reading fails."""

from __future__ import annotations

import asyncio
import json
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from starlette.requests import Request

from quorate.console import manager
from quorate.console.api.reads import on_get_events
from quorate.console.cluster import Principal, RequestRefused
from quorate.console.live.workers import QUEUED_JOBS_MAX
from quorate.console.manager import LiveCluster
from quorate.console.values import Standby
from quorate.core import events as ev
from quorate.model.engine import group
from quorate.model.messages import protocol
from tests.messages import has_message
from tests.unit.core.manager.arbitration_inputs_helpers import LOCK, PERSON
from tests.waiting import PATIENCE_SECONDS, async_until

from .asking import Answer, asked
from .reads_helpers import ROOT, app, get, run
from .standing import cluster


def test_the_status_of_a_cluster_that_works(tmp_path: Path) -> None:
    answer = get(cluster(2), tmp_path, "/status")
    assert answer.status == 200 and answer.headers["content-type"] == "application/json"
    status = answer.json
    assert status["verdict"] == {
        "text": "2 services are running, but it is not known whether a failover would work",
        "level": "notice",
        "code": "verdict.failover-unknown",
        "command": "",
        "said": {"code": "verdict.failover-unknown", "fields": {"services": 2, "nodes": 2}},
    }
    assert [(node["name"], node["state"], node["is_here"]) for node in status["nodes"]] == [
        ("n1", "online", True),
        ("n2", "online", False),
    ]
    assert [(resource["id"], resource["state"], resource["places"]) for resource in status["resources"]] == [
        ("web", "running", [{"node": "n1", "role": "Started", "is_unconfirmed": False}]),
        ("db", "running", [{"node": "n1", "role": "Started", "is_unconfirmed": False}]),
    ]
    assert (
        status["is_idle"]
        and status["is_quorate"]
        and status["incidents"] == []
        and answer.headers["etag"] == f'"{status["etag"]}"'
    )


@pytest.mark.parametrize(
    "path, check",
    [
        ("/nodes", lambda found: [item["id"] for item in found] == [1, 2]),
        ("/nodes/n2", lambda found: found["name"] == "n2"),
        ("/resources/web", lambda found: found["agent"] == "ocf:pacemaker:Dummy"),
        (
            "/resources/web/why",
            lambda found: found["text"]["text"] == "web runs on n1 and stays there" and len(found["nodes"]) == 2,
        ),
        ("/links", lambda found: found == []),
        ("/arbiters", lambda found: [(item["name"], item["state"]) for item in found] == [("person", "free")]),
        ("/fencing", lambda found: found == []),
        ("/questions", lambda found: found == []),
        ("/incidents", lambda found: found == []),
    ],
)
def test_each_part_has_an_address(tmp_path: Path, path: str, check: Callable[[Any], bool]) -> None:
    answer = get(cluster(2, PERSON), tmp_path, path)
    assert answer.status == 200 and check(answer.json), answer.text


@pytest.mark.parametrize(
    "path", ["/nodes/n9", "/resources/x%3Cb%3E", "/resources/nothing/why", "/incidents/none", "/nodes/n1/x"]
)
def test_unknown_objects_give_404(tmp_path: Path, path: str) -> None:
    answer = get(cluster(2), tmp_path, path)
    assert answer.status == 404


def test_the_etag_changes_only_with_the_status(tmp_path: Path) -> None:
    backend = cluster(2)

    async def work(found: LiveCluster) -> None:
        first = await asked(app(found), "GET", "/api/v1/status")
        same = await asked(
            app(found), "GET", "/api/v1/status", headers={"If-None-Match": f'"x", W/{first.headers["etag"]}'}
        )
        assert same.status == 304 and same.body == b""
        backend.ran("web", "n1", "monitor", rc=1)
        await asyncio.sleep(0.3)
        other = await asked(app(found), "GET", "/api/v1/status", headers={"If-None-Match": first.headers["etag"]})
        assert other.status == 200 and other.headers["etag"] != first.headers["etag"]

    run(backend, tmp_path, work)


def test_users_with_the_same_rights_cause_at_most_four_queries_a_second(tmp_path: Path) -> None:
    backend, users = cluster(2), ("root", "guest", "webmaster", "mover")

    async def work(found: LiveCluster) -> float:
        began = time.clock_gettime(time.CLOCK_BOOTTIME)
        for _ in range(6):
            await asyncio.gather(*(found.status(Principal(user=user)) for user in users * 5))
            await asyncio.sleep(0.05)
        return time.clock_gettime(time.CLOCK_BOOTTIME) - began

    took = run(backend, tmp_path, work)
    for user in users:
        queries = sum(isinstance(request, protocol.StatusQuery) and request.user == user for request in backend.asked)
        assert 1 <= queries <= took * 4 + 1


def test_acls_decide_what_a_user_sees(tmp_path: Path) -> None:
    backend = cluster(2, LOCK)
    whole = get(backend, tmp_path, "/configuration", Principal(user="guest"))
    assert b"s3cret" not in whole.body and b'name="passwd" value="******"' in whole.body
    assert whole.headers["content-type"] == "application/xml"
    part = get(backend, tmp_path, "/configuration", Principal(user="webmaster"), accept="application/json")
    assert (
        "web" in part.text
        and '"db"' not in part.text
        and "s3cret" not in part.text
        and json.loads(part.text)["name"] == "cib"
    )
    assert [resource["id"] for resource in get(backend, tmp_path, "/resources", Principal(user="webmaster")).json] == [
        "web"
    ]
    assert (
        get(backend, tmp_path, "/status", Principal(user="webmaster")).json["verdict"]["code"] == "cluster.nodes-hidden"
    )
    assert get(backend, tmp_path, "/arbiters", Principal(user="guest")).json == []
    for who in (Principal(user="stranger"), Principal(user="")):
        refused = get(backend, tmp_path, "/status", who)
        assert (
            refused.status == 403
            and refused.headers["content-type"] == "application/problem+json"
            and refused.json["rc"] == 4
        )


def test_many_why_requests_do_not_delay_an_action(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    backend, goes_on = cluster(2), threading.Event()
    monkeypatch.setattr(manager, "explain_placement", lambda seen, name: goes_on.wait(PATIENCE_SECONDS) and None)

    async def work(found: LiveCluster) -> None:
        names = [f"/api/v1/resources/r{number}/why" for number in range(QUEUED_JOBS_MAX)]
        waiting = [asyncio.create_task(asked(app(found), "GET", name)) for name in names]
        try:
            await async_until(
                lambda: found._viewer._unrestricted_cache._scheduler_queue.job_count(ROOT.user) >= QUEUED_JOBS_MAX
            )
            one_more = await asked(app(found), "GET", "/api/v1/resources/web/why")
            assert (one_more.status, one_more.json["code"]) == (503, "busy")
            assert (await found.effects(ROOT, Standby(node="n2"))).etag
        finally:
            goes_on.set()
        assert {answer.status for answer in await asyncio.gather(*waiting)} == {404}

    run(backend, tmp_path, work)


def test_the_link_of_an_alert_shows_its_incident_alone(tmp_path: Path) -> None:
    backend = cluster(3, PERSON)
    backend.nodes.views((1, 2), (3,))
    (question,) = get(backend, tmp_path, "/questions").json
    assert question["text"]["text"] == "n3 is lost. Fail over its services?"
    assert [choice["word"] for choice in question["choices"]] == ["now", "no"]
    (incident,) = get(backend, tmp_path, "/incidents").json
    assert incident["id"] == "n3-b-n3" and incident["ended_at"] is None and incident["text"]["text"] == "n3 was lost"
    who = Principal(user="", incident=incident["id"])
    line = get(backend, tmp_path, f"/incidents/{incident['id']}", who).json
    assert [mark["kind"] for mark in line["marks"]] == ["lost"]
    for path in ("/status", "/incidents/other", "/configuration", "/resources/web/why"):
        assert get(backend, tmp_path, path, who).status == 403


def test_a_manager_that_is_down_gives_503(tmp_path: Path) -> None:
    async def work() -> Answer:
        return await asked(app(LiveCluster(tmp_path / "manager.sock")), "GET", "/api/v1/status")

    answer = asyncio.run(work())
    assert answer.status == 503 and answer.json["rc"] == 102 and has_message(answer.json["detail"], "reasons.not-here")


def test_events_report_each_change_and_the_exit_of_the_manager(tmp_path: Path) -> None:
    backend = cluster(2)

    async def work(found: LiveCluster) -> None:
        events = found.events(ROOT)
        first = await anext(events)
        assert first == (await found.status(ROOT)).etag
        following = asyncio.ensure_future(anext(events))
        await asyncio.sleep(0)
        down = group.LinkChanged(peer=2, link="net0", up=False, cause="silent")
        backend.nodes.give("n1", ev.FromEngine(event=down))
        backend.flush()
        second = await asyncio.wait_for(following, 30)
        assert second not in ("", first) and not (await found.status(ROOT)).links[0].is_up
        (tmp_path / "manager.sock").rename(tmp_path / "ended")
        backend.hang_up()
        assert await asyncio.wait_for(anext(events), 30) == ""
        (tmp_path / "ended").rename(tmp_path / "manager.sock")
        assert await asyncio.wait_for(anext(events), 30) == second

    run(backend, tmp_path, work)


def test_the_stream_of_events(tmp_path: Path) -> None:
    backend = cluster(2)

    async def work(found: LiveCluster) -> None:
        request = Request({"type": "http", "state": {"visitor": ROOT}})
        pieces = (await on_get_events(found, request)).body_iterator
        first = await anext(pieces)
        etag = (await found.status(ROOT)).etag
        assert first == b'retry: 1000\n\nevent: changed\ndata: {"etag":"' + etag.encode() + b'"}\n\n'
        backend.nodes.give("n1", ev.FromEngine(event=group.LinkChanged(peer=2, link="net0", up=False, cause="silent")))
        backend.flush()
        assert (await asyncio.wait_for(anext(pieces), 30)).startswith(b"event: changed")  # type: ignore[arg-type]
        await pieces.aclose()  # type: ignore[attr-defined]
        with pytest.raises(RequestRefused):
            await on_get_events(found, Request({"type": "http", "state": {"visitor": Principal(user="stranger")}}))

    run(backend, tmp_path, work)
