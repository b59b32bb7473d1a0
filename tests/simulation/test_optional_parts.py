"""An exception in an optional part of the core, on all nodes at once, stops neither services nor fencing."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.alerts import Alerts
from quorate.core.executor.onset import FailureOnsetTracker
from quorate.core.manager.clients.status_page import StatusReplyBuilder
from quorate.core.manager.updating import RollingUpdateCoordinator
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation, World
from tests.campaigns.daily.checkers import ExclusiveResourceChecker
from tests.campaigns.life.cluster import initial_cib, initial_settings
from tests.messages import has_message

ALERT = (
    b'<alerts><alert id="page" path="/bin/true"><recipient id="duty" value="duty"/></alert></alerts></configuration>'
)
ENTRIES = [
    ("updates", RollingUpdateCoordinator, "handle"), ("updates", RollingUpdateCoordinator, "banner"),
    ("usage", StatusReplyBuilder, "_usage"), ("events", FailureOnsetTracker, "on_event"),
    ("alerts", Alerts, "handle"), ("alerts", Alerts, "on_report"), ("alerts", Alerts, "on_result"),
]  # fmt: skip


class Cluster(Observer):
    def __init__(self):
        self.world = World(1)
        cib = initial_cib().replace(b"</configuration>", ALERT)
        self.cluster = SimulatedCluster.from_settings(
            self.world, initial_settings(["n1", "n2", "n3"]), cib, ViewsEngines
        )
        self.cluster.observers += [ExclusiveResourceChecker(self.cluster), self]
        self.codes, self.alerts = [], []
        observe = self.cluster.observe
        self.cluster.observe = lambda node, effect: (self._note_alert(node, effect), observe(node, effect))
        for node in self.cluster.nodes.values():
            node.boot()
        self.wait(15)

    def _note_alert(self, node, effect):
        if isinstance(effect, fx.RunAlert) and effect.event.values.get("task") == "part-disabled":
            self.alerts.append((node, effect.event.values["node"], effect.event.fields["part"]))

    def on_report(self, node, report):
        self.codes.append(report.code)

    def wait(self, seconds):
        self.world.run_until(self.world.now + seconds * SECOND)

    def ask(self, node, kind, **fields):
        answers = []
        self.cluster.ask(node, kind(serial=self.cluster.new_request("test")[0], **fields), answers.append)
        self.wait(1)
        return answers[0]


def fail(*_):
    raise RuntimeError("secret")


@pytest.mark.parametrize(("part", "kind", "method"), ENTRIES)
def test_services_keep_running_and_a_lost_node_is_fenced(part, kind, method, monkeypatch):
    simulation = Cluster()
    cluster = simulation.cluster
    (owner,) = cluster.owners("vip")
    cluster.broken_parts.add(part)
    monkeypatch.setattr(kind, method, fail)
    for name, node in cluster.nodes.items():
        simulation.ask(name, protocol.StatusQuery)
        for resource in ("vip", "db"):
            node.deliver_later(0, ev.ServiceStopHint(subject_kind="service", name=resource))
    simulation.wait(5)
    assert cluster.owners("vip") == [owner]

    PowerCut(node=owner).inject(cluster)
    simulation.wait(10)
    assert "fenced" in simulation.codes and cluster.owners("vip") not in ([], [owner])
    (new_owner,) = cluster.owners("vip")
    cluster.nodes[new_owner].deliver_later(0, ev.ServiceStopHint(subject_kind="service", name="vip"))
    simulation.wait(1)
    banners = " ".join(simulation.ask(new_owner, protocol.StatusQuery).banners)
    assert f'The part "{part}" of {new_owner} is disabled' in banners and "secret" not in banners
    assert part == "alerts" or (new_owner, new_owner, part) in simulation.alerts


def test_another_node_raises_the_alert_of_a_node_whose_alerts_are_disabled():
    simulation = Cluster()
    for number in range(2):
        simulation.ask(
            "n1",
            protocol.AttributeSet,
            request=f"set-{number}",
            name="#disabled-parts",
            value=f"alerts {number}",
            private=True,
        )
    assert simulation.alerts == [("n2", "n1", "alerts")]
    assert any(
        has_message(banner, "manager.part-disabled", part="alerts", node="n1")
        for banner in simulation.ask("n3", protocol.StatusQuery).banners
    )


def test_requests_to_a_disabled_part_are_refused_but_an_update_can_be_abandoned(monkeypatch):
    simulation = Cluster()
    simulation.cluster.broken_parts |= {"updates", "alerts"}
    monkeypatch.setattr(RollingUpdateCoordinator, "updates", property(fail))
    monkeypatch.setattr(Alerts, "on_alert_raised", fail)
    for answer in (
        simulation.ask("n1", protocol.UpdateChange, request="a", verb="plan"),
        simulation.ask("n1", protocol.RaiseAlertRequest),
    ):
        assert answer.rc != 0 and has_message(answer.message, "manager.part-disabled")
    assert simulation.ask("n1", protocol.UpdateChange, request="b", verb="abandon").rc == 0


def test_the_simulator_fails_when_a_part_is_disabled_unasked(monkeypatch):
    monkeypatch.setattr(RollingUpdateCoordinator, "handle", fail)
    with pytest.raises(Violation, match="disabled its updates: RuntimeError in fail"):
        Cluster()
