"""Every node's status shows the failed checks that any member has published, and no other."""

import pytest

from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.state.arbiter_checks import ATTRIBUTE, FailedCheck, encode_failures
from tests.simulation.watchdog_cluster import LOCK, WatchdogCluster

SILENT = FailedCheck(arbiter="office", reason="no route")


class CheckedCluster(WatchdogCluster):
    def __init__(self):
        self.reports, self._serial = [], 9_000
        super().__init__(3, settings=LOCK)

    def on_report(self, node, report):
        if report.code.startswith("arbiter-check"):
            self.reports.append((node, report.code, report.fields["node"]))

    def ask(self, node, request_type, **fields):
        answers, self._serial = [], self._serial + 1
        self.cluster.ask(node, request_type(serial=self._serial, **fields), answers.append)
        self.wait(0.5)
        return answers[0]

    def publish(self, node, *failures):
        value, request = encode_failures(failures), f"check-{self._serial}"
        self.ask(node, protocol.AttributeSet, request=request, name=ATTRIBUTE, value=value, private=True)

    def banners(self, node):
        return [text for text in self.ask(node, protocol.StatusQuery).banners if text.startswith("ARBITER")]

    def warnings(self, node):
        reply = self.ask(node, protocol.StatusQuery)
        return [point.code for point in summarize_health(Cib.parse(reply.cib), 0, reply) if point.level == "warning"]


@pytest.mark.parametrize(
    ("failure", "text", "point"),
    [
        (SILENT, "ARBITER office DOES NOT ANSWER n2 n3: no route", "arbiter"),
        (
            FailedCheck(arbiter="office", reason="old", is_refusal=True),
            "ARBITER office REFUSES ITS VOTE TO n2 n3: old",
            "warned",
        ),
    ],
)
def test_a_failed_check_shows_on_every_node_until_it_passes(failure, text, point):
    cluster = CheckedCluster()
    for node in ("n2", "n3"):
        cluster.publish(node, failure)
    for node in cluster.nodes:
        assert [banner.partition(" (")[0] for banner in cluster.banners(node)] == [text]
        assert point in cluster.warnings(node)
    for node in ("n2", "n3"):
        cluster.publish(node)
    assert [cluster.banners(node) for node in cluster.nodes] == [[], [], []]
    assert [report[1:] for report in cluster.reports if report[0] == "n1"] == [
        (code, node) for code in ("arbiter-check-failed", "arbiter-checks-pass") for node in ("n2", "n3")
    ]
    assert (cluster.owners("db"), cluster.stopped) == (["n1"], [])


def test_a_lost_node_and_an_unknown_arbiter_have_no_banner():
    cluster = CheckedCluster()
    cluster.publish("n2", FailedCheck(arbiter="removed", reason="no route"))
    cluster.publish("n3", SILENT)
    cluster.nodes["n3"].power_off()
    cluster.wait(5)
    assert cluster.banners("n1") == []
