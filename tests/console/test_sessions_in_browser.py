"""Sessions in a real browser, with the console's real guard and authenticator in front of a fake cluster."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace
from starlette.applications import Starlette

from quorate.console.access import entry
from quorate.console.api.routes import routes as api
from quorate.console.pages.routes import routes as pages
from quorate.console.web.guard import Guard
from quorate.host import clock
from quorate.model.state.console import Book, TokenScope
from tests.console import samples
from tests.console.looks import check_look
from tests.console.standin import StandIn, served
from tests.console.tabs import browser_or_skip, open_tab
from tests.unit.console.visiting import Courier

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

HOUR = 3600
OVERFLOWING_LABELS = """() => [...document.querySelectorAll('.picture a text')]
    .filter(text => text.getBoundingClientRect().right > text.parentNode.querySelector('rect').getBoundingClientRect().right)
    .map(text => text.textContent)"""


class Door:
    """A console whose clock the test sets."""

    def __init__(self, directory: Path) -> None:
        self.now, self.url, self.cluster = 1_000, "", StandIn()
        self.courier = Courier(directory, lambda: self.now)
        self.courier.say(Book(key="k" * 64))
        authenticator = entry.SessionAuthenticator(self.courier.ask, "db2", is_plain=True)
        routes = [*entry.routes(authenticator, directory / "none"), *api(self.cluster), *pages(self.cluster)]
        self.app = Guard(Starlette(routes=routes), authenticator, (), clock.now)

    def log_in(self, page: Page, scope: TokenScope) -> None:
        page.goto(f"{self.url}/enter?code={self.courier.judge.create_login_code('anna', scope, 'root')}")
        page.get_by_role("button").click()
        page.locator(".verdict").wait_for()

    def change_cluster(self) -> None:
        self.cluster.status_now = replace(self.cluster.status_now, etag=f"{self.cluster.status_now.etag}+")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with browser_or_skip() as instance:
        yield instance


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    with open_tab(browser) as tab:
        yield tab


@pytest.fixture
def door(tmp_path: Path) -> Iterator[Door]:
    instance = Door(tmp_path)
    with served(instance.app) as instance.url:
        yield instance


def test_after_twelve_hours_the_page_blames_the_session_and_not_the_node(
    door: Door, page: Page, tmp_path: Path
) -> None:
    door.log_in(page, "operate")
    door.now += 12 * HOUR - 1
    assert page.reload().status == 200
    door.now += 1
    door.change_cluster()
    page.locator("#ended").wait_for()
    assert "quorate console open" in page.inner_text("#ended") and page.locator("#old").is_hidden()
    check_look(page, tmp_path / "ended.png")
    assert page.reload().status == 401 and page.inner_text("h1") == "Your session has expired."


def test_a_session_that_the_node_does_not_know_has_ended_too(door: Door, page: Page) -> None:
    """That is the case after a reboot, if the console has no TLS."""
    door.log_in(page, "operate")
    page.context.clear_cookies()
    door.change_cluster()
    page.locator("#ended").wait_for()
    assert page.locator("#old").is_hidden()


def test_a_reader_sees_who_is_logged_in_and_finds_the_simulation(door: Door, page: Page) -> None:
    door.log_in(page, "read")
    assert page.inner_text("#visitor") == "Logged in as anna, with the scope read"
    assert page.locator("a[href^='/act/']").count() == 0
    page.get_by_role("link", name="What if something fails?").click()
    page.wait_for_url("**/proof")
    assert page.locator("main form").count() == 0 and page.locator("main li").count() > 0


def test_the_diagram_cuts_no_label(door: Door, page: Page, tmp_path: Path) -> None:
    first, *others = samples.HEALTHY.nodes
    nodes = (
        replace(first, name="database-primary", is_standby=True),
        *(replace(node, is_maintenance=True) for node in others),
    )
    door.cluster.status_now = replace(samples.HEALTHY, nodes=nodes)
    door.log_in(page, "read")
    check_look(page, tmp_path / "diagram.png")
    labels = page.locator(".picture text").all_text_contents()
    assert {"database-primary", "Standby: runs no services"} <= set(labels) and page.evaluate(OVERFLOWING_LABELS) == []
    door.cluster.status_now = replace(samples.HEALTHY, nodes=(replace(first, name="db-" * 20), *others))
    page.reload()
    assert page.locator(".picture").count() == 0 and "db-" * 20 in page.inner_text("[aria-labelledby=nodes]")
