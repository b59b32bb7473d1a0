"""What a new user finds in the console after `quorate demo --console`, in a real browser."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING
from urllib.parse import urljoin

import pytest

from quorate.lab import demonstration
from quorate.lab.stacks import QuorateStack
from tests.console.drafting import commit, follow, submit
from tests.console.tabs import browser_or_skip, open_tab
from tests.waiting import until

from .live import LiveLab
from .settling import wait_until_idle

if TYPE_CHECKING:
    from playwright.sync_api import Page, Response

# The relay into the lab exits by itself when the lab does.
pytestmark = [pytest.mark.namespaces, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]
STACK = QuorateStack()


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    if problem := STACK.missing_prerequisite() or demonstration.missing_agents_message():
        pytest.skip(problem)
    return LiveLab(demonstration.plan_demo(STACK, keep=True, console=True))


@pytest.fixture(scope="module")
def page(lab: LiveLab) -> Iterator[Page]:
    with browser_or_skip() as browser:
        lab.expect_fencing(*demonstration.NODES)
        _, survivor = demonstration.show_failover(STACK, lab, console=True)
        lab.forbid_fencing(*demonstration.NODES)
        tab = open_tab(browser)
        tab.goto(demonstration.console_link(STACK, lab, survivor))
        follow(tab, "button")
        yield tab


def visit(page: Page, path: str) -> Response | None:
    return page.goto(urljoin(page.url, path))


def test_the_overview_is_green(page: Page) -> None:
    until(
        lambda: visit(page, "/") and page.locator(".verdict.ok").count(),
        lambda: page.inner_text("main") + (visit(page, "/doctor") and page.inner_text("main")),
        pause=2,
    )
    assert page.inner_text("h1") == "All is well: 1 service is running, 3 nodes are online"


def test_the_failover_has_a_log(page: Page) -> None:
    visit(page, "/")
    visit(page, page.get_by_role("link", name="was lost").first.get_attribute("href"))
    visit(page, page.get_by_role("link", name="The log of").get_attribute("href"))
    assert re.search(r" fenced: n\d is fenced \(off", page.inner_text("pre"))


def test_a_standby_has_one_outage_for_each_service(lab: LiveLab, page: Page) -> None:
    (node,) = STACK.running_resources(lab, "n1")["server"]
    visit(page, f"/act/standby?node={node}")
    (outage,) = re.findall(r"about ([\d.]+) s", page.inner_text(".effects"))
    assert float(outage) == max(float(text.removesuffix(" s")) for text in page.locator("dd").all_text_contents())


def test_the_top_restore_undoes_a_change_of_the_quorum_policy(lab: LiveLab, page: Page) -> None:
    visit(page, "/configuration/edit/cib-bootstrap-options")
    submit(page, {}, {"p.no-quorum-policy": "ignore"})
    commit(page)
    until(
        lambda: visit(page, "/history") and "the cluster by itself" in page.inner_text(".history li >> nth=0"),
        lambda: "the cluster has not adjusted its own property: " + page.inner_text(".history li >> nth=0"),
        pause=1,
    )
    wait_until_idle(STACK, lab)
    follow(page, ".history button >> nth=0")
    assert "also of cluster properties" in page.inner_text("main")
    commit(page)
    assert lab.run("n1", ["crm_attribute", "-q", "-n", "no-quorum-policy"]).stdout.strip() == "stop"
