"""A real browser uses the consoles of two live nodes over TLS. It trusts the cluster's authority, and nothing else."""

from __future__ import annotations

import dataclasses
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive
from quorate.lab.stacks.quorate import BIN
from tests.console import chromium
from tests.console.drafting import follow
from tests.console.tabs import open_tab
from tests.machines.parity.workloads import JOURNALD_CONF
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_idle

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

JOURNALD = "/lib/systemd/systemd-journald"
pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(not Path(JOURNALD).exists(), reason="systemd is not installed"),
    pytest.mark.skipif(not shutil.which("certutil"), reason="needs certutil: apt-get install libnss3-tools"),
]

STACK, NODES, SETTINGS = QuorateStack(), ("n1", "n2"), "/etc/quorate/quorate.toml"
CONSOLES = {"n1": "https://10.77.0.1:7480", "n2": "https://10.77.0.2:7480"}
FOREIGN_NAME = "bank.example"  # It leads to the console of n1 too.
TABLES = '\n[console]\nlisten = "0.0.0.0:7480"\n[[arbiters]]\nname = "person"\nkind = "manual"\n'
# journald takes a process's unit from its cgroup, as seen from the node's own cgroup namespace.
ENTER_CGROUP = 'echo 0 >/sys/fs/cgroup/cgroup.procs; exec unshare --cgroup sh -ec "$0"'
BOOT_WITH_JOURNAL = f"""mkdir -p /run/systemd/system /run/systemd/journal /run/log/journal
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
setsid --fork {JOURNALD}
until [ -S /run/systemd/journal/stdout ]; do sleep 0.1; done
mkdir -p /sys/fs/cgroup/system.slice/quorate.service
echo 0 >/sys/fs/cgroup/system.slice/quorate.service/cgroup.procs
exec systemd-cat -t quorate sh -c 'JOURNAL_STREAM=$(stat -Lc %d:%i /proc/self/fd/2) exec {BIN}/quorate run --config {SETTINGS}'"""
ALERT_AGENT = """#!/bin/sh
[ -z "$QUORATE_answer_now" ] || echo "$QUORATE_alert_console $QUORATE_answer_now" >> "$CRM_alert_recipient"
"""
ALERT = "alert duty /etc/tell meta quorate-ask=true quorate-kinds=takeover to /tmp/links"


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    if problem := chromium.problem():
        pytest.skip(problem)
    files = {"/etc/systemd/journald.conf": (JOURNALD_CONF, 0o644), "/etc/tell": (ALERT_AGENT, 0o755)}
    plan = plan_cluster(STACK, NODES, files=files)
    text, mode = plan.files[SETTINGS]
    boot = {"n1": (("sh", "-c", ENTER_CGROUP, BOOT_WITH_JOURNAL),)}
    lab = start_cluster(
        dataclasses.replace(plan, files={**plan.files, SETTINGS: (text + TABLES, mode)}, node_boot=boot)
    )
    configuration = Configuration(
        properties=cluster_properties(NODES) | {"no-quorum-policy": "stop"},
        resources=(
            fence_device_primitive(NODES),
            primitive("shop", "ocf:heartbeat:Dummy", None, [("monitor", "10s", "20s")]),
        ),
        constraints=('<rsc_location id="home" rsc="shop" node="n2" score="100"/>',),
    )
    STACK.configure(lab, "n1", configuration)
    lab.run("n1", ["crm", "configure", *ALERT.split()])
    wait_until_idle(STACK, lab)
    return lab


def login_link(lab: LiveLab, node: str) -> str:
    command = [f"{BIN}/quorate", "console", "open", "--scope", "configure"]
    return until(retrying(lambda: lab.run(node, command)), "the console is open", pause=0.5).stdout.strip()


@pytest.fixture(scope="module")
def browser(lab: LiveLab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    home = tmp_path_factory.mktemp("home")
    database = home / ".pki" / "nssdb"
    database.mkdir(parents=True)
    login_link(lab, "n1")
    authority = lab.run("n1", ["curl", "-ksS", f"{CONSOLES['n1']}/authority.pem"]).stdout
    certutil = ["certutil", "-d", f"sql:{database}"]
    subprocess.run([*certutil, "-N", "--empty-password"], check=True)
    subprocess.run([*certutil, "-A", "-a", "-n", "cluster", "-t", "C,,"], input=authority, text=True, check=True)
    argv = [sys.executable, "-m", "quorate.lab.relay", lab.directory, "n1=0", "n2=0"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as relay:
        try:
            assert relay.stdout is not None
            ports = {node: int(port) for node, port in (word.split("=") for word in relay.stdout.readline().split())}
            hosts = {lab.plan.address(node): ports[node] for node in NODES} | {FOREIGN_NAME: ports["n1"]}
            with chromium.started(hosts, home) as instance:
                yield instance
        finally:
            relay.kill()


@pytest.fixture(scope="module")
def page(lab: LiveLab, browser: Browser) -> Page:
    """A tab that is logged in on both nodes."""
    tab = open_tab(browser)
    for node in NODES:
        tab.goto(login_link(lab, node))
        tab.get_by_role("button").click()
        tab.locator("#visitor").wait_for()
    return tab


def test_one_authority_vouches_for_each_node_and_for_no_other_name(page: Page, browser: Browser) -> None:
    from playwright.sync_api import Error

    for url in CONSOLES.values():
        response = page.goto(url)
        assert response.status == 200 and response.security_details()["protocol"].startswith("TLS 1.")
    cookies = {cookie["name"]: (cookie["secure"], cookie["httpOnly"]) for cookie in page.context.cookies()}
    assert cookies == {f"__Host-quorate-{node}": (True, True) for node in NODES}
    with open_tab(browser) as stranger, pytest.raises(Error, match="ERR_CERT_"):
        stranger.goto(f"https://{FOREIGN_NAME}:7480/")


def test_closing_a_misspelt_user_is_no_success(lab: LiveLab, page: Page) -> None:
    result = lab.run("n1", [f"{BIN}/quorate", "console", "close", "rooot"], check=False)
    assert result.returncode == 105 and "There is no user rooot" in result.stderr
    assert page.goto(CONSOLES["n1"]).status == 200


def test_a_node_is_lost_and_a_person_follows_the_links(lab: LiveLab, page: Page, browser: Browser) -> None:
    wait_until_idle(STACK, lab)
    page.goto(CONSOLES["n2"])
    lab.power_off("n2")
    page.locator("#old").get_by_role("link", name="n1").click()
    page.get_by_role("link", name="Continue").click()
    page.locator(".question").wait_for()
    assert page.url == f"{CONSOLES['n1']}/"

    alert = until(retrying(lambda: lab.run("n1", ["cat", "/tmp/links"]).stdout), "the alert has come")
    incident_link, answer_link = alert.split()[:2]
    with open_tab(browser) as on_call:
        on_call.goto(incident_link)
        on_call.locator(".question").wait_for()
        assert "this incident only" in on_call.inner_text("#visitor")
        incident_url = on_call.url
        assert on_call.goto(f"{CONSOLES['n1']}/configuration").status == 403
        on_call.goto(answer_link)
        assert not any(
            event["event"] == "switch-order" and event["action"] in ("off", "reboot") for event in lab.events()
        )
        follow(on_call, "main button")
        assert "Your answer was accepted" in on_call.inner_text("h1")
    until(retrying(lambda: STACK.running_resources(lab, "n1").get("shop") == {"n1"}), "the service has moved")

    page.goto(incident_url.replace("/incidents/", "/log/"))
    assert re.search(r"(?m)^\S+Z n1 manager \w+ fenced: n2 is fenced", page.inner_text("main")), page.inner_text("main")
    assert "n2" in "".join(page.locator("pre .warned").all_inner_texts()), page.inner_text("main")
