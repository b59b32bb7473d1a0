"""Why a service waits, and why an instance is promoted, in a real browser."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from quorate.model.messages.protocol import StatusReply, WaitReason
from tests import build
from tests.console import chromium
from tests.console.outages import ReplyCluster
from tests.console.standin import application, served
from tests.unit.console.readings_helpers import AT, LOST, POWER, history, node, recorded, reply
from tests.unit.tools.explain.explain_helpers import attributes
from tests.waiting import PATIENCE_SECONDS


def constrained(status: StatusReply, constraints: str) -> StatusReply:
    return replace(
        status, cib=status.cib.replace(b"<constraints/>", f"<constraints>{constraints}</constraints>".encode())
    )


def database(number: int, operation: str, score: str) -> str:
    state = node(number, history("db", recorded("db", operation, AT - 300)))
    return state.replace("<lrm ", attributes(number, master_db=score) + "<lrm ")


UNFENCED = constrained(
    reply(
        node(1, POWER),
        node(2, history("web", recorded("web", "start", AT - 300)), state=LOST),
        presences=("online", "lost"),
        resources=build.primitive("web") + build.primitive("app") + build.device("power"),
        wait_reasons=(WaitReason(code="fencing", text="n2 cannot be fenced", node="n2"),),
    ),
    '<rsc_order id="web-first" first="web" then="app"/>',
)
MOVED_PRIMARY = constrained(
    reply(
        database(1, "promote", "10"),
        database(2, "start", "10000"),
        resources=build.clone("dbs", build.primitive("db"), promotable="true") + build.device("power"),
    ),
    '<rsc_location id="cli-prefer-dbs" rsc="dbs" role="Promoted" node="n1" score="INFINITY"/>',
)


@pytest.fixture(scope="module")
def browser() -> Iterator[object]:
    if problem := chromium.problem():
        pytest.skip(problem)
    with chromium.started() as started:
        yield started


@contextmanager
def opened(browser, status: StatusReply, path: str) -> Iterator[object]:
    with served(application(ReplyCluster(status))) as address, browser.new_page(locale="en") as page:
        page.set_default_timeout(PATIENCE_SECONDS * 1000)
        assert page.goto(address + path).status == 200
        yield page


def test_the_dependent_of_an_unfenced_service_is_said_to_wait(browser) -> None:
    with opened(browser, UNFENCED, "/") as page:
        text = page.locator("main").text_content()
    assert "Nothing prevents" not in text
    assert "can start on n1 only after the fencing of n2" in text


def test_the_page_of_a_clone_names_the_move_that_keeps_its_primary(browser) -> None:
    with opened(browser, MOVED_PRIMARY, "/resources/dbs") as page:
        first, second = (
            page.locator("section", has_text="Which instance is promoted").locator(".card").all_inner_texts()
        )
    assert "n1" in first and "is chosen, with a total of INFINITY" in first
    assert "master-db (+10)" in first and "cli-prefer-dbs (+INFINITY)" in first
    assert "could be promoted, with a total of 10000" in second
    assert "crm configure delete cli-prefer-dbs" in second
