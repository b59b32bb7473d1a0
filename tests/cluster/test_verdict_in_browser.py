"""The console, the status and the checks agree about the failover of a real nginx, and the cluster renews the answer."""

from __future__ import annotations

import dataclasses
import json
from urllib.parse import urljoin

import pytest

from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.console import chromium
from tests.waiting import PATIENCE_SECONDS, until

from .console_login import NODES, SETTINGS, STACK, log_in
from .live import LiveLab, plan_web_cluster, start_cluster
from .settling import wait_until_recovered

pytestmark = [pytest.mark.namespaces, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]

BREAK = "echo 'bogus_directive on;' >> /etc/nginx/nginx.conf"
REPAIR = "sed -i /bogus_directive/d /etc/nginx/nginx.conf"
ADDED_SETTINGS = '[console]\nlisten = "127.0.0.1:7480"\n[doctor.accepted]\nfencing-untested = "a test"\n'


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    if problem := STACK.missing_prerequisite() or chromium.problem():
        pytest.skip(problem)
    plan = plan_web_cluster(STACK, NODES, token_ms=10_000)
    text, mode = plan.files[SETTINGS]
    lab = start_cluster(dataclasses.replace(plan, files={**plan.files, SETTINGS: (f"{text}\n{ADDED_SETTINGS}", mode)}))
    run_on(lab, NODES, "rm -f /etc/systemd/system/multi-user.target.wants/nginx.service")
    STACK.configure(lab, "n1", web_group_configuration(NODES))
    wait_until_recovered(STACK, lab, NODES, ["power", *WEB_RESOURCES])
    return lab


def run_on(lab: LiveLab, nodes: tuple[str, ...], command: str) -> None:
    for node in nodes:
        lab.run(node, ["sh", "-c", command])


def output_of(lab: LiveLab, command: str) -> str:
    return lab.run("n1", ["sh", "-c", f"{command} 2>&1"], check=False, timeout=300).stdout


def answer(lab: LiveLab) -> str:
    return json.loads(output_of(lab, "quorate status --json"))["failover"]["answer"]


def active_and_standby(lab: LiveLab) -> tuple[str, ...]:
    return NODES if "n1" in output_of(lab, "crm_resource --resource web --locate").split() else NODES[::-1]


def test_check_now_finds_a_broken_configuration_and_its_repair(lab: LiveLab) -> None:
    def text_of(path: str, selector: str) -> str:
        page.goto(urljoin(page.url, path))
        return page.inner_text(selector)

    def check_now() -> str:
        text_of("/doctor", "main")
        page.get_by_role("button", name="Check now").click()
        return " ".join(page.inner_text("main").split())

    active, standby = active_and_standby(lab)
    with chromium.started() as browser:
        page = browser.new_page()
        page.set_default_timeout(3 * PATIENCE_SECONDS * 1000)
        log_in(page, lab, "n1")
        assert "Ready web" in check_now() and "Compared: " in page.inner_text("main")
        run_on(lab, NODES, BREAK)
        assert "Not ready web" in check_now() and answer(lab) == "not-ready"
        assert "NOT READY for web" in text_of("/", ".verdict h1") and not page.locator(".verdict.ok").count()
        assert f"{standby} could not start server" in text_of(f"/act/standby?node={active}", "main")
        assert "no node starts" in page.inner_text("main")
        run_on(lab, NODES, REPAIR)
        assert "Ready web" in check_now() and answer(lab) == "ready"

        run_on(lab, (standby,), BREAK)
        assert "FAILOVER      web: NOT READY" in output_of(lab, "quorate drill --check")
        assert "NOT READY for web" in text_of("/", "#failover") and "NOT READY" in output_of(lab, "crm_mon -1V")
        assert "CLUSTER OK" in output_of(lab, "crm_mon -s")
        run_on(lab, (standby,), REPAIR)
        assert "Ready web" in check_now()


def test_a_cycle_of_orders_is_refused_and_named(lab: LiveLab) -> None:
    active, _ = active_and_standby(lab)
    order = f"order back Mandatory: {WEB_RESOURCES[-1]} {WEB_RESOURCES[0]}"
    cycle = f"{WEB_RESOURCES[0]} after {WEB_RESOURCES[-1]} (back)"
    assert cycle in output_of(lab, f"crm configure {order}") and "order back" not in output_of(
        lab, "crm configure show"
    )
    output_of(lab, f"crm --force configure {order}")
    try:
        assert cycle in output_of(lab, "quorate status")
        with chromium.started() as browser:
            page = browser.new_page()
            page.set_default_timeout(PATIENCE_SECONDS * 1000)
            log_in(page, lab, "n1")
            assert cycle in page.inner_text(".verdict.warning") and "NOT READY" in page.inner_text("#failover")
            page.goto(urljoin(page.url, f"/act/standby?node={active}"))
            assert cycle in page.inner_text("main") and "No service is interrupted" not in page.inner_text("main")
            output_of(lab, "crm configure delete back")
            page.goto(urljoin(page.url, "/configuration/new/order"))
            page.locator('[name="id"]').fill("back")
            page.locator('[name="a.first"]').select_option(WEB_RESOURCES[-1])
            page.locator('[name="a.then"]').select_option(WEB_RESOURCES[0])
            page.get_by_role("button", name="Preview the change").click()
            assert "form a cycle" in page.inner_text("main") and "/changes/" not in page.url
    finally:
        output_of(lab, "crm configure delete back")


def test_a_ban_from_the_standby_warns(lab: LiveLab) -> None:
    warning = output_of(lab, f"crm configure location ban web -inf: {active_and_standby(lab)[1]}")
    output_of(lab, "crm configure delete ban")
    assert "web could no longer fail over" in warning


def test_the_answer_returns_by_itself_after_a_move(lab: LiveLab) -> None:
    output_of(lab, "quorate doctor")
    active, _ = active_and_standby(lab)
    output_of(lab, f"crm --wait node standby {active}")
    assert answer(lab) == "not-ready"
    output_of(lab, f"crm --wait node online {active}")
    until(lambda: answer(lab) == "ready", lambda: output_of(lab, "quorate status"), pause=5, seconds=300)
