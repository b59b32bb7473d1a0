"""Test the console's pages in a real browser, with the real security headers. All tests share one Chromium."""

from __future__ import annotations

from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace

from quorate.console.pages import paths
from quorate.console.values import Answer, Standby, Text
from quorate.console.web.guard import SECURITY_HEADERS
from tests.console import chromium, samples
from tests.console.looks import AXE, check_look
from tests.console.outages import OUTAGES, ReplyCluster
from tests.console.standin import Entrance, StandIn, application, served
from tests.waiting import PATIENCE_SECONDS

if TYPE_CHECKING:
    from playwright.sync_api import Browser, BrowserContext, Page

# Each pair of values occurs once.
LOOKS = [
    (390, "light", "en"),
    (390, "dark", "zh"),
    (1100, "dark", "en"),
    (1100, "light", "zh"),
]
PLACES = [
    (samples.HEALTHY, "/"),
    (samples.LOST, "/"),
    (samples.FAILED, "/"),
    (samples.FAILED, "/resources/database"),
    (samples.LOST, "/nodes/db1"),
    (samples.HEALTHY, f"/incidents/{samples.LOSS.id}"),
    (samples.HEALTHY, "/changes/faster-checks"),
    (samples.HEALTHY, "/proof"),
    (samples.HEALTHY, "/proof?change=faster-checks"),
    (samples.HEALTHY, "/act/move?resource=database&node=db1"),
    (samples.HEALTHY, "/act/fence?node=db1"),
    (samples.HEALTHY, "/resources/none"),
]
SMALL = """() => [...document.querySelectorAll('main a, main button, main input:not([type=hidden]), summary')]
    .filter(each => each.checkVisibility() && !each.closest('svg, .events') && each.getBoundingClientRect().height < 43.9)
    .map(each => each.outerHTML)"""
HIDE = """isHidden => {
    Object.defineProperty(document, 'hidden', {value: isHidden, configurable: true});
    document.dispatchEvent(new Event('visibilitychange'));
}"""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    if problem := chromium.problem():
        pytest.skip(problem)
    with chromium.started() as instance:
        yield instance


@pytest.fixture
def cluster() -> StandIn:
    return StandIn()


@pytest.fixture
def entrance(cluster: StandIn) -> Entrance:
    return application(cluster, SECURITY_HEADERS)


@pytest.fixture
def address(entrance: Entrance) -> Iterator[str]:
    with served(entrance) as url:
        yield url


def opened(
    browser: Browser, width: int = 390, scheme: str = "light", language: str = "en", **more: bool
) -> BrowserContext:
    size = {"width": width, "height": 800}
    context = browser.new_context(
        viewport=size, color_scheme=scheme, locale={"en": "en-GB", "zh": "zh-CN"}[language], **more
    )
    context.set_default_timeout(PATIENCE_SECONDS * 1000)
    return context


def complaints(page: Page) -> list[str]:
    """Collect the page's script errors, policy violations and dialogs from now on. A 404 does not count."""
    errors: list[str] = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.on(
        "console",
        lambda message: (
            errors.append(message.text) if message.type == "error" and " 404 " not in message.text else None
        ),
    )
    page.on("dialog", lambda dialog: (errors.append(dialog.message), dialog.dismiss()))
    return errors


@pytest.mark.parametrize("width, scheme, language", LOOKS)
def test_each_page_is_accessible(
    browser: Browser, cluster: StandIn, address: str, width: int, scheme: str, language: str
) -> None:
    axe = (files("axe_playwright_python") / "axe.min.js").read_text()
    with opened(browser, width, scheme, language) as context:
        page = context.new_page()
        errors = complaints(page)
        for status, path in PLACES:
            cluster.status_now = status
            page.goto(address + path)
            page.evaluate(axe)
            assert page.evaluate(AXE) == [], path
            assert page.evaluate("document.documentElement.scrollWidth") <= width, path
            assert page.evaluate(SMALL) == [], path
        assert errors == []


def test_hostile_text_is_escaped(browser: Browser, cluster: StandIn, address: str) -> None:
    """This also holds when the script merges the text into the page."""
    with opened(browser) as context:
        page = context.new_page()
        errors = complaints(page)
        page.goto(address)
        cluster.status_now = replace(samples.hostile(), etag="evil")
        page.wait_for_function("text => document.querySelector('h1').textContent.includes(text)", arg="<img src=x")
        assert page.locator("img").count() == 0
        assert page.evaluate("document.documentElement.scrollWidth") <= 390
        page.locator("#main a[href^='/resources/']").first.click()
        page.wait_for_url("**/resources/**")
        assert page.locator("img").count() == 0
        assert errors == []


def test_all_works_without_javascript(browser: Browser, cluster: StandIn, address: str) -> None:
    cluster.status_now = samples.LOST
    with opened(browser, java_script_enabled=False) as context:
        page = context.new_page()
        page.goto(address)
        page.get_by_role("link", name="Fail over now").click()
        assert page.get_by_role("heading", level=1).inner_text() == "Fail over now?"
        page.get_by_role("button", name="Fail over now").click()
        page.get_by_text("It is done").wait_for()
        assert cluster.done == [(Answer(question="17", word="now"), samples.LOST.etag)]


def test_all_works_by_keyboard(browser: Browser, cluster: StandIn, address: str) -> None:
    focused = "document.activeElement.textContent.trim()"
    with opened(browser, 1100) as context:
        page = context.new_page()
        page.goto(address + paths.node("db1"))
        page.keyboard.press("Tab")
        assert page.evaluate(focused) == "Skip to the content"
        page.keyboard.press("Enter")
        for label in ("Put into standby", "Put db1 into standby"):
            for _ in range(20):
                page.keyboard.press("Tab")
                if page.evaluate(focused) == label:
                    break
            assert page.evaluate(focused) == label
            with page.expect_navigation():
                page.keyboard.press("Enter")
        assert cluster.done == [(Standby(node="db1"), samples.HEALTHY.etag)]


def test_the_page_follows_the_cluster(browser: Browser, cluster: StandIn, address: str) -> None:
    many = tuple(samples.running(f"r{number}", "db1") for number in range(20))
    cluster.status_now = replace(samples.HEALTHY, resources=many)
    with opened(browser) as context:
        page = context.new_page()
        page.goto(address)
        page.evaluate("window.isSame = true")
        page.locator("summary").first.click()
        cluster.status_now = replace(samples.LOST, resources=many)
        page.get_by_role("heading", name="web may be down: db1 is lost").wait_for()
        assert page.title() == "\u2715 shop"
        assert page.evaluate("window.isSame && document.querySelector('details').open")


def test_a_stale_page_says_so_and_links_to_other_nodes(browser: Browser, entrance: Entrance, address: str) -> None:
    """The server has lost power, so connections are neither refused nor closed, and nothing answers."""
    with opened(browser) as context:
        page = context.new_page()
        page.goto(address)
        page.wait_for_load_state()
        entrance.is_hanging = True
        bar = page.get_by_role("alert")
        bar.wait_for()
        assert bar.inner_text().startswith("db2 does not answer. This page shows the cluster as it was at 03:22:09")
        faded = page.locator(".verdict").evaluate("each => Number(getComputedStyle(each).opacity)")
        assert faded < 1, "what was true then does not stand there as if it were"
        assert [link.inner_text() for link in bar.get_by_role("link").all()] == ["db1", "db3"]
        entrance.is_hanging = False
        bar.wait_for(state="hidden")


def test_a_rate_limited_user_keeps_the_page(
    browser: Browser, cluster: StandIn, entrance: Entrance, address: str
) -> None:
    with opened(browser) as context:
        page = context.new_page()
        page.goto(address)
        heading = page.get_by_role("heading", level=1).inner_text()
        entrance.is_busy = True
        page.evaluate(HIDE, False)  # a tab that becomes visible reopens its stream, which is refused
        note = page.get_by_text("You have sent too many requests")
        note.wait_for()
        assert page.get_by_role("heading", level=1).inner_text() == heading
        entrance.is_busy = False
        note.wait_for(state="hidden")


def test_ten_tabs_stay_up_to_date(browser: Browser, cluster: StandIn, address: str) -> None:
    """All tabs of a browser share six connections per host, so background tabs must not hold one."""
    with opened(browser) as context:
        tabs = []
        for _ in range(10):
            if tabs:
                tabs[-1].evaluate(HIDE, True)
            tabs.append(context.new_page())
            tabs[-1].goto(address)
        cluster.status_now = samples.LOST
        for tab in (tabs[-1], tabs[0]):
            tab.evaluate(HIDE, False)
            heading = tab.get_by_role("heading", name="web may be down: db1 is lost")
            heading.wait_for()
            assert heading.is_visible()
            tab.evaluate(HIDE, True)


def test_a_command_and_a_long_node_name_have_room(browser: Browser, tmp_path: Path) -> None:
    note = Text(text="Type `stonith_admin --confirm db1`, but only if you have seen that db1 is switched off.")
    nodes = tuple(replace(node, name="WWWWWWWWWWW") if node.is_here else node for node in samples.LOST.nodes)
    with served(application(StandIn(replace(samples.LOST, notes=(note,), nodes=nodes)))) as url:
        page = browser.new_page(viewport={"width": 390, "height": 800}, locale="zh")
        page.goto(url)
        assert page.locator("main > .note code").first.bounding_box()["width"] > 150
        check_look(page, tmp_path / "phone.png")
        page.set_viewport_size({"width": 1100, "height": 800})
        name, box = (page.locator(f".picture .{part}").first.bounding_box() for part in ("name", "box"))
        assert name["x"] + name["width"] < box["x"] + box["width"] - 5
        page.close()


def test_the_next_step_of_an_outage_is_on_the_first_screen_of_a_phone(
    browser: Browser, cluster: StandIn, address: str
) -> None:
    with opened(browser) as context:
        page = context.new_page()
        for name, reply in OUTAGES.items():
            cluster.status_now = ReplyCluster(reply).status_now
            page.goto(address)
            box = page.locator("main a[href^='/act/']").first.bounding_box()
            assert box["y"] + box["height"] < 640, name  # The browser's own bars take the rest.
