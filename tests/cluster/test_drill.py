"""`quorate drill` on live nodes: defects of the other node are named while the service runs, and takeovers are measured from outside."""

from __future__ import annotations

import json
import signal
from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, web_server_files
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.waiting import until

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
DEFECTS = (  # what is typed on the standby, and the code that names it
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
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        self.lab = Laboratory(self.stack.plan(NODES, observe=[VIRTUAL_IP], files=web_server_files()))
        self.lab.power_on()
        for name in NODES:  # the package has enabled it, as on each Debian machine
            self.lab.run(name, ["rm", "-f", "/etc/systemd/system/multi-user.target.wants/nginx.service"])
        self.stack.wait_until_online(self.lab)
        self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
        self.settle()

    def settle(self) -> tuple[str, str]:
        """(where the service runs, the other node)."""
        self.stack.wait_until_settled(self.lab, NODES, ["power", *WEB_RESOURCES])
        home = self.place()
        return home, next(name for name in NODES if name != home)

    def place(self) -> str:
        told = self.lab.run("n1", ["crm_resource", "--resource", "web", "--locate"]).stdout
        return next((name for name in NODES if name in told.split()), "")

    def check(self) -> dict[str, object]:
        done = self.lab.run("n1", ["quorate", "drill", "--check", "--json"], check=False, timeout=300)
        told: dict[str, object] = json.loads(done.stdout)
        return told


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    made = Site()
    try:
        yield made
    finally:
        made.lab.close()


def test_equal_nodes_have_no_lack(site: Site) -> None:
    told = site.check()
    assert told["lacks"] == [] and told["not_checked"] == [] and told["exit_code"] == 0, told


def test_a_defect_of_the_standby_is_named_while_the_service_runs(site: Site) -> None:
    home, other = site.settle()
    for spoil, mend, code in DEFECTS:
        site.lab.run(other, ["sh", "-c", spoil])
        lacks = site.check()["lacks"]
        assert any(lack["code"] == f"drill.{code}" and lack["node"] == other for lack in lacks), (spoil, lacks)  # type: ignore[attr-defined]
        site.lab.run(other, ["sh", "-c", mend])
    assert site.place() == home


def test_the_service_goes_there_and_back(site: Site) -> None:
    home, _ = site.settle()
    said = site.lab.run(
        "n1", ["quorate", "drill", "web", "--yes", "--report", "/var/log/drill.html"], timeout=300
    ).stdout
    assert "Done: web is back on" in said and site.place() == home
    assert "cli-prefer" not in site.lab.run("n1", ["cibadmin", "--query"]).stdout
    assert "<h1>Drill" in site.lab.read("n1", "/var/log/drill.html")
    assert "web  planned move" in site.lab.run("n1", ["quorate", "history", "drills"]).stdout


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_a_drill_that_is_ended_brings_the_service_home(site: Site, number: signal.Signals) -> None:
    home, other = site.settle()
    process = site.lab.popen("n1", ["quorate", "drill", "web", "--yes", "--limit", "30"])
    until(lambda: site.place() == other)
    site.lab.signal("n1", number, "drill", "web")
    process.wait()
    until(lambda: site.place() == home)
    assert site.place() == home, "it stays there"
    site.lab.run("n1", ["crm", "resource", "clear", "web"])
