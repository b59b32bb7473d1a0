"""Test `quorate drill` on live nodes: it names the standby node's defects, and measures failovers from outside."""

from __future__ import annotations

import json
import signal

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.waiting import until

from .live import LiveLab, plan_web_cluster
from .settling import wait_until_recovered

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
DEFECTS = (  # (command that breaks the standby node, command that fixes it, expected code)
    ("mv /etc/nginx /etc/nginx.away", "mv /etc/nginx.away /etc/nginx", "no-path"),
    ("chmod 700 /etc/nginx", "chmod 755 /etc/nginx", "mode"),
    (
        "cp -p /etc/nginx/nginx.conf /run/n; echo 'pcre_jit on;' >> /etc/nginx/nginx.conf",
        "cp -p /run/n /etc/nginx/nginx.conf",
        "content",
    ),
)


class Site:
    def __init__(self) -> None:
        self.stack = QuorateStack()
        self.lab = LiveLab(plan_web_cluster(self.stack, NODES, two_node=False))
        self.lab.power_on()
        for name in NODES:  # Debian's package enables the unit on every machine
            self.lab.run(name, ["rm", "-f", "/etc/systemd/system/multi-user.target.wants/nginx.service"])
        self.stack.wait_until_online(self.lab)
        self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
        self.settle()

    def settle(self) -> tuple[str, str]:
        """Wait until the cluster has settled, and return the active node and the other one."""
        wait_until_recovered(self.stack, self.lab, NODES, ["power", *WEB_RESOURCES])
        home = self.place()
        return home, next(name for name in NODES if name != home)

    def place(self) -> str:
        output = self.lab.run("n1", ["crm_resource", "--resource", "web", "--locate"]).stdout
        return next((name for name in NODES if name in output.split()), "")

    def check(self) -> dict[str, object]:
        result = self.lab.run("n1", ["quorate", "drill", "--check", "--json"], check=False, timeout=300)
        report: dict[str, object] = json.loads(result.stdout)
        return report


@pytest.fixture(scope="module")
def site() -> Site:
    return Site()


def test_identical_nodes_have_no_findings(site: Site) -> None:
    report = site.check()
    assert report["lacks"] == [] and report["not_checked"] == [], report
    # The fence device was never tested, which is a doubt but no finding of the comparison.
    assert report["exit_code"] == 0 and str(report["verdict"]).startswith("UNKNOWN: nothing was found"), report


def test_a_defect_of_the_standby_is_named_while_the_service_runs(site: Site) -> None:
    home, other = site.settle()
    for breaks, fix_command, code in DEFECTS:
        site.lab.run(other, ["sh", "-c", breaks])
        lacks = site.check()["lacks"]
        assert any(lack["code"] == f"drill.{code}" and lack["node"] == other for lack in lacks), (breaks, lacks)  # type: ignore[attr-defined]
        site.lab.run(other, ["sh", "-c", fix_command])
    assert site.place() == home


def test_the_doctor_reports_a_defect_until_the_services_test_passes_again(site: Site) -> None:
    def is_reported(*options: str) -> bool:
        output = site.lab.run("n1", ["quorate", "doctor", *options], check=False, timeout=300).stdout
        assert "fencing-untested" in output
        return "cannot-take-over" in output

    _, other = site.settle()
    breaks, fix_command, _ = DEFECTS[0]
    site.lab.run(other, ["sh", "-c", breaks])
    assert is_reported()
    assert "could not start" in str(site.check()["verdict"]) and is_reported("--brief")
    site.lab.run(other, ["sh", "-c", fix_command])
    assert not is_reported("--brief")


def test_the_service_moves_to_the_other_node_and_back(site: Site) -> None:
    home, _ = site.settle()
    output = site.lab.run(
        "n1", ["quorate", "drill", "web", "--yes", "--report", "/var/log/drill.html"], timeout=300
    ).stdout
    assert "Done: web is back on" in output and site.place() == home
    assert "cli-prefer" not in site.lab.run("n1", ["cibadmin", "--query"]).stdout
    assert "<h1>Failover drill" in site.lab.read("n1", "/var/log/drill.html")
    assert "web  planned move" in site.lab.run("n1", ["quorate", "history", "drills"]).stdout


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_an_interrupted_drill_moves_the_service_back(site: Site, number: signal.Signals) -> None:
    home, other = site.settle()
    process = site.lab.popen("n1", ["quorate", "drill", "web", "--yes", "--limit", "30"])
    until(lambda: site.place() == other)
    site.lab.signal("n1", number, "drill", "web")
    process.wait()
    until(lambda: site.place() == home)
    assert site.settle()[0] == home, "it stays there"
    site.lab.run("n1", ["crm", "resource", "clear", "web"])
