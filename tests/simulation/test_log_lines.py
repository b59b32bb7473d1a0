"""The log names each failure, plan and result, and a healthy cluster logs nothing."""

from unittest import mock

from quorate.core.controller import entry_reports
from quorate.model.ids import SECOND
from quorate.model.words.reports import format_log_entry
from quorate.simulation.observers import Observer
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


class Logs(Observer):
    def __init__(self):
        self.lines = []

    def on_report(self, node, report):
        if report.severity != "debug":
            self.lines.append((node, f"{report.severity} {format_log_entry(report.code, report.fields)}"))

    def list_nodes(self, text):
        return sorted(node for node, line in self.lines if text in line)


def check_the_log_of_a_crash():
    cluster, logs = form_cluster("remote", "watchdog", "three"), Logs()
    cluster.observers.append(logs)
    assert cluster.crm("configure property cluster-recheck-interval=5s")
    assert cluster.crm("configure primitive shop ocf:heartbeat:Dummy op monitor interval=2s")
    assert cluster.crm("configure location shop-home shop inf: n2")
    cluster.wait(5 * SECOND)
    assert logs.list_nodes("changed the configuration (created shop)") == ["n1", "n2", "n3"], logs.lines
    logs.lines.clear()
    cluster.wait(12 * SECOND)
    assert logs.lines == []
    cluster.crash_service("n2", "shop")
    cluster.wait(5 * SECOND)
    assert len(logs.list_nodes("warning monitor of shop on n2 failed (not running; fail count 1)")) == 3, "no failure"
    assert len(logs.list_nodes("restart shop on n2. Cause: monitor of shop on n2 failed")) == 1
    assert "n2" in logs.list_nodes("notice start of shop on n2 succeeded")


def test_a_crash_is_logged_and_health_is_not():
    assert_catches(
        mock.patch.object(entry_reports, "report_result", lambda *_, **__: []), check_the_log_of_a_crash, "no failure"
    )


def test_the_role_of_dc_is_logged_once_and_the_loss_of_quorum_in_words():
    cluster, logs = form_cluster("remote", "watchdog", "three"), Logs()
    cluster.observers.append(logs)
    assert cluster.crm("configure op_defaults timeout=30s")
    cluster.wait(SECOND)
    assert logs.list_nodes("(created op_defaults)"), logs.lines
    dc = cluster.nodes["n1"].manager.situation.dc
    first, second = sorted({"n1", "n2", "n3"} - {dc})
    cluster.allow_fencing("n1", "n2", "n3")
    cluster.nodes[first].power_off()
    cluster.wait(3 * SECOND)
    assert logs.list_nodes("The membership is now") and not logs.list_nodes("This node is the DC")
    cluster.nodes[dc].power_off()
    cluster.wait(3 * SECOND)
    assert logs.list_nodes("This node is the DC") == logs.list_nodes("has no quorum: too few votes") == [second]
