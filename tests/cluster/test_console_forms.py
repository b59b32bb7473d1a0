"""In the browser alone, an empty cluster gets a fence device and a web service, which then survives a power cut."""

from __future__ import annotations

import dataclasses
import json
import re
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urljoin

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.configuration import python_server_files
from tests.console import chromium
from tests.console.drafting import commit, follow, open_form, submit
from tests.console.looks import check_look
from tests.waiting import PATIENCE_SECONDS, until

from .console_login import NODES, SETTINGS, STACK, log_in
from .live import LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_idle

if TYPE_CHECKING:
    from playwright.sync_api import Locator, Page

# The relay into the lab exits by itself when the lab does.
pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.filterwarnings("ignore:subprocess .* is still running"),
]

WEB_SERVER = {"binfile": "/usr/bin/python3", "cmdline_options": "-m http.server 80 --directory /var/lib/web"}


@pytest.fixture
def lab() -> LiveLab:
    if problem := STACK.missing_prerequisite() or chromium.problem():
        pytest.skip(problem)
    plan = plan_cluster(STACK, NODES, observe=(VIRTUAL_IP,), files=python_server_files(), token_ms=3000)
    text, mode = plan.files[SETTINGS]
    text = f'log_file = "/var/log/quorate-node.log"\n{text}\n[console]\nlisten = "127.0.0.1:7480"\n'
    instance = start_cluster(dataclasses.replace(plan, files={**plan.files, SETTINGS: (text, mode)}))
    return instance


def visit(page: Page, link: Locator) -> None:
    """Open a link of the overview. A click could miss it, because findings and incidents arrive at any time."""
    page.goto(urljoin(page.url, link.first.get_attribute("href")))


def create(page: Page, title: str, agent: str, fields: dict[str, str], pictures: Path) -> None:
    """Create a resource, beginning on the first page."""
    visit(page, page.get_by_role("link", name="Configuration", exact=True))
    page.get_by_role("link", name=title).click()
    page.get_by_label("Agent", exact=True).fill(agent)
    page.get_by_role("button", name="Continue").click()
    for name, value in fields.items():
        page.locator(f'[name="{name}"]').fill(value)
    page.screenshot(path=pictures / f"form-{agent}.png", full_page=True)
    page.get_by_role("button", name="Preview the change").click()
    assert "/changes/" in page.url, page.inner_text("main")[:500]
    page.screenshot(path=pictures / f"change-{agent}.png", full_page=True)
    page.locator("button[value=commit]").click()
    page.locator(".note.ok").wait_for()


def test_an_empty_cluster_gets_a_web_service_that_survives_a_power_cut(lab: LiveLab, tmp_path: Path) -> None:
    assert STACK.running_resources(lab, "n1") == {}
    with chromium.started() as browser:
        page = browser.new_page(viewport={"width": 1100, "height": 800})
        page.set_default_timeout(PATIENCE_SECONDS * 1000)
        log_in(page, lab, "n1")
        create(page, "New fence device", "fence_laboratory", {"id": "power", "p.pcmk_host_list": "n1 n2"}, tmp_path)
        wait_until_idle(STACK, lab)  # A commit is refused if its effects have changed since the preview.
        address = {"id": "address", "group": "web", "p.ip": VIRTUAL_IP, "p.cidr_netmask": "24"}
        address["m.resource-stickiness"] = "100"  # The fenced node comes back.
        create(page, "New resource", "IPaddr2", address, tmp_path)
        wait_until_idle(STACK, lab)
        page.set_viewport_size({"width": 390, "height": 800})
        server = {"id": "server", "group": "web"} | {f"p.{name}": value for name, value in WEB_SERVER.items()}
        create(page, "New resource", "anything", server, tmp_path)
        wait_until_idle(STACK, lab)
        lab.client_start(VIRTUAL_IP)
        owner = lab.await_answer(boottime_ns(), PATIENCE_SECONDS).answer
        (survivor,) = set(NODES) - {owner}

        if survivor != "n1":
            log_in(page, lab, survivor)
        cut_at = boottime_ns()
        lab.power_off(owner)
        lab.await_answer(cut_at, PATIENCE_SECONDS, [survivor])
        assert lab.overlapping_holdings(VIRTUAL_IP) == []

        base = re.sub(r"(?<=\d)/.*", "", page.url)
        visit(page, page.locator(f'a[href^="/incidents/{owner}"]'))
        page.get_by_role("link", name=f"The log of {survivor}").click()
        assert "view-changed" in page.inner_text("pre")
        check_look(page, tmp_path / "log.png")

        page.goto(f"{base}/history?resource=address")
        assert f"ip={VIRTUAL_IP}" in page.inner_text("main")
        check_look(page, tmp_path / "history.png")

        wait_until_idle(STACK, lab)
        page.set_viewport_size({"width": 1100, "height": 800})
        until(
            retrying(lambda: page.goto(f"{base}/resources/address") and "Last change" in page.inner_text("main")),
            "the page has the last change",
            pause=1,
        )
        assert VIRTUAL_IP in page.inner_text("dl >> nth=0")
        check_look(page, tmp_path / "resource.png")
        page.get_by_role("link", name="Move it away").click()
        assert "unavailable for about" in page.inner_text(".lead"), page.inner_text("main")
        check_look(page, tmp_path / "move.png")
        page.go_back()
        (old_server,) = lab.pids(survivor, "http.server")
        page.get_by_role("link", name="Restart").click()
        assert "server" in page.inner_text(".lead")
        page.get_by_role("button", name="Restart address").click()
        page.locator(".note.ok").wait_for()
        lab.await_answer(boottime_ns(), PATIENCE_SECONDS)
        assert old_server not in lab.pids(survivor, "http.server")

        def is_stop_measured() -> bool:
            """The CIB forgets a stop at the next start, so only the node's recording has its duration."""
            page.goto(f"{base}/act/move?resource=web")
            return "stop" not in page.inner_text(".effects") and "not simulated" not in page.inner_text(".effects")

        until(retrying(is_stop_measured), "the preview knows how long a stop takes", pause=3)


@pytest.mark.soak
def test_a_draft_the_doctor_and_a_restore(lab: LiveLab, tmp_path: Path) -> None:
    with chromium.started() as browser:
        page = browser.new_page(viewport={"width": 1100, "height": 800}, java_script_enabled=False)
        page.set_default_timeout(PATIENCE_SECONDS * 1000)
        log_in(page, lab, "n1")
        base = re.sub(r"(?<=\d)/.*", "", page.url)
        page.goto(f"{base}/configuration/new/fence-device?agent=stonith:fence_laboratory")
        submit(page, {"id": "power", "p.pcmk_host_list": "n1 n2"})
        open_form(page, "edit/fencing_topology")
        submit(page, {"level.+0.target": "n2", "level.+0.devices": "power"}, {"level.+0.index": "1"})
        open_form(page, "edit/rsc-options")
        submit(page, {"m.resource-stickiness": "100"})
        open_form(page, "new/resource")
        submit(page, {"agent": "ocf:heartbeat:IPaddr2"})
        assert page.get_attribute('[name="m.resource-stickiness"]', "placeholder") == "Default: 100"
        submit(page, {"id": "address", "p.ip": VIRTUAL_IP, "p.cidr_netmask": "24"})
        lab.run("n1", ["crm", "configure", "op_defaults", "timeout=90s"])
        follow(page, "button[value=commit]")
        follow(page, "button[value=rebase]")
        page.screenshot(path=tmp_path / "draft.png", full_page=True)
        commit(page)
        until(retrying(lambda: len(STACK.running_resources(lab, "n1")) == 2), "both resources run")
        configuration = lab.run("n1", ["crm", "configure", "show"]).stdout
        assert "timeout=90s" in configuration and "n2: power" in configuration

        findings = json.loads(lab.run("n1", ["quorate", "doctor", "--json"], check=False).stdout)["findings"]
        page.goto(f"{base}/doctor")
        page.screenshot(path=tmp_path / "doctor.png", full_page=True)
        assert page.locator("h2 code").all_inner_texts() == [row["code"] for row in findings if not row["caused_by"]]
        page.goto(base)
        page.screenshot(path=tmp_path / "overview.png", full_page=True)
        assert "The doctor has found" in page.inner_text("h1")

        page.goto(f"{base}/configuration/edit/op-options")
        submit(page, {"m.timeout": "45s"})
        commit(page)
        until(retrying(lambda: "timeout=45s" in page.goto(f"{base}/history").text()), "the history has it")
        page.screenshot(path=tmp_path / "history.png", full_page=True)
        follow(page, ".history button >> nth=0")
        commit(page)
        assert lab.run("n1", ["crm", "configure", "show"]).stdout == configuration
        assert "web console, restore of #" in lab.run("n1", ["quorate", "history"]).stdout
