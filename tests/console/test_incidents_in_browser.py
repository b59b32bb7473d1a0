"""The console tells an incident as `quorate explain --incident` does, in a real browser."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from quorate.console import manager as live_console
from quorate.console.live import visible_status
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests.console import chromium
from tests.console.outages import ReplyCluster
from tests.console.site import running
from tests.console.standin import application, served
from tests.console.stories import STILL_DOWN
from tests.incident_grid.simulated import SimulatedRig
from tests.unit.console import standing
from tests.waiting import PATIENCE_SECONDS

if TYPE_CHECKING:
    from playwright.sync_api import Page


@pytest.fixture(scope="module")
def page() -> Iterator[Page]:
    if problem := chromium.problem():
        pytest.skip(problem)
    with chromium.started() as browser, browser.new_page(locale="en") as page:
        page.set_default_timeout(PATIENCE_SECONDS * 1000)
        yield page


@contextlib.contextmanager
def showing(page: Page, rig: SimulatedRig, node: str) -> Iterator[str]:
    """Open the page of the latest incident in the console of a simulated node, and yield the console's address."""
    cluster = ReplyCluster(rig.query_status(node))
    with served(application(cluster)) as address:
        assert page.goto(f"{address}/incidents/{cluster.status_now.incidents[0].id}").status == 200
        yield address
        page.goto("about:blank")


def test_a_reboot_that_overtakes_the_answer_of_the_device_is_not_listed_as_running(page: Page) -> None:
    rig = SimulatedRig("three")
    rig.cluster.fence_device.hang_probability = 1.0
    serial, key = rig.cluster.new_request("fence")
    rig.cluster.ask("n1", protocol.FenceNodeRequest(serial=serial, request=key, target="n3", action="reboot"))
    rig.wait(0.5)
    with showing(page, rig, "n1"):
        assert page.inner_text("h1") == "n3 is being fenced"
    rig.cluster.nodes["n3"].power_off()
    rig.cluster.nodes["n3"].boot()
    rig.wait(70)
    with showing(page, rig, "n1") as address:
        assert page.inner_text("h1") == "n3 was to be fenced, and has rebooted"
        page.goto(address)
        assert "is being fenced" not in page.inner_text("main")


def test_the_page_has_the_cause_and_the_times_of_explain(page: Page) -> None:
    rig = SimulatedRig("boards")
    with contextlib.ExitStack() as repairs:
        rig.inject("power-cut", "n1", repairs)
        rig.wait(10)
        report = rig.explain("n2")
        length, downtime = re.search(r"over after (\S+ s)\nUnavailable: web for (\S+ s)", report).groups()
        with showing(page, rig, "n2"):
            text = page.inner_text("main")
    assert "The fence device board-n1 found it already off" in text
    assert f"lasted {length}" in text and f"web was down for {downtime}" in text


def test_a_node_that_is_cut_off_names_its_own_port_and_has_no_button_to_confirm(page: Page) -> None:
    rig = SimulatedRig("virtual-ip")
    with contextlib.ExitStack() as repairs:
        rig.inject("cables-pulled", "n2", repairs)
        rig.wait(15)
        with showing(page, rig, "n2") as address:
            assert page.inner_text("h1") == "n2 lost contact with n1, and could not send on eth0"
            for path in (page.url.removeprefix(address), "/", "/nodes/n1"):
                assert page.goto(address + path).status == 200
                assert "onfirm" not in page.locator("main").text_content(), path
        with showing(page, rig, "n1") as address:
            page.goto(f"{address}/nodes/n2")
            assert "Confirm that it is off" in page.inner_text("main")


def test_an_ongoing_downtime_grows_although_the_cluster_does_not_change(
    page: Page, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    manager = standing.cluster()
    (incident,) = STILL_DOWN.incidents
    monkeypatch.setattr(manager.nodes.managers["n1"].incidents, "list_incidents", lambda now, is_complete: (incident,))
    now = incident.open_interruptions[0].detected_at // SECOND + 19
    for module in (live_console, visible_status):
        monkeypatch.setattr(module, "local_now", lambda: LocalTime(now, UTC))
    with running(tmp_path, manager) as site:
        page.goto(f"{site.url}/incidents/{incident.id}")
        assert "web has been down for 19 s" in page.inner_text("main")
        now += 21
        page.reload()
        assert "web has been down for 40 s" in page.inner_text("main")
        page.goto("about:blank")
