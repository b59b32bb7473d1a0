"""A node runs two actions per core, yet neither a recovery nor an urgent stop waits behind slow actions."""

from collections import Counter
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.analysis.prediction import EventSimulation
from quorate.core.controller import current_transition, slots, waves
from quorate.diagnosis.prediction import LiveState, NodesStop
from quorate.diagnosis.prediction.estimates import predict_with_estimates
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster, manager_configurations
from quorate.simulation.observers import Observer
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import assert_catches
from tests.unit.tools.served_cluster import format_settings

NODES = ("n1", "n2", "n3")
APPS = [f"app{number}" for number in range(10)]
SETTINGS = Settings.parse(format_settings(Path("/unused"), NODES), "quorate.toml")
NO_LIMIT = mock.patch.object(slots, "SLOTS_PER_CORE", 64)
NO_SPARE_SLOTS = mock.patch.object(waves.Wave, "spare_slots", 0)
NOTHING_URGENT = mock.patch.object(current_transition, "find_urgent_actions", lambda *_: frozenset())


class Site(Observer):
    """The apps run on n1, and need 15 s to start or stop. `web` is quick. All of them fail over to n2."""

    def __init__(self, web_node="n1", cores=(2, 1, 1), web_agent="Service"):
        homes = dict.fromkeys(APPS, "n1") | {"web": web_node}
        pieces = [
            ConfigurationPiece(
                id=name,
                xml=format_primitive(name, web_agent if name == "web" else "Service", monitor_interval_s=3),
                constraints=f'<rsc_location id="{name}-home" rsc="{name}" node="{home}" score="900"/>'
                f'<rsc_location id="{name}-next" rsc="{name}" node="n2" score="500"/>',
            )
            for name, home in homes.items()
        ]
        managers = [
            replace(manager, cores=count)
            for manager, count in zip(manager_configurations(SETTINGS), cores, strict=True)
        ]
        self.cluster = SimulatedCluster(
            World(1), managers, format_cib(NODES, pieces, {"cluster-delay": "5s", "stonith-action": "off"}, 0)
        )
        self.cluster.agents.duration_override = lambda _, run: 15 * SECOND if _is_slow(run) else None
        self.running, self.peaks = Counter(), Counter()
        self.cluster.observers.append(self)
        for node in self.cluster.nodes.values():
            node.boot()
        self.wait(90)
        assert self.count_apps("n1") == len(APPS)
        self.peaks.clear()

    def on_action_started(self, node, effect):
        self.running[node] += _is_slow(effect)
        self.peaks |= self.running

    def on_action_finished(self, node, effect, rc):
        self.running[node] -= _is_slow(effect)

    def on_report(self, node, report):
        assert report.code != "action-lost"

    def wait(self, seconds):
        self.cluster.world.run_until(self.cluster.world.now + seconds * SECOND)

    def crm(self, line):
        code, output = run_crm(self.cluster, "n2", f"-F {line}")
        assert code == 0, output

    def count_apps(self, node):
        return sum(self.cluster.owners(name) == [node] for name in APPS)


def _is_slow(run):
    return run.resource in APPS and run.operation in ("start", "stop")


def test_a_standby_obeys_the_cores_of_each_node():
    def scenario():
        site = Site(web_node="n3")
        site.crm("node standby n1")
        site.wait(100)
        assert site.count_apps("n2") == len(APPS)
        assert site.peaks == {"n1": 4, "n2": 2}, "overloaded"

    assert_catches(NO_LIMIT, scenario, "overloaded")


def test_a_member_that_states_no_cores_keeps_its_former_limit():
    site = Site(cores=(2, 0, 1))
    site.cluster.nodes["n1"].power_off()
    site.wait(30)
    assert site.peaks["n2"] == len(APPS)


def test_a_quick_service_does_not_wait_for_slow_ones_that_fail_over_with_it():
    def scenario():
        site = Site()
        site.cluster.nodes["n1"].power_off()
        site.wait(14)
        assert site.cluster.owners("web") == ["n2"], "held up"
        site.wait(80)
        assert (site.count_apps("n2"), site.peaks["n2"]) == (len(APPS), 2)

    assert_catches(NO_SPARE_SLOTS, scenario, "held up")


@pytest.mark.parametrize(("web_node", "event"), [("n1", "crash"), ("n2", "crash"), ("n3", "loss"), ("n3", "move")])
def test_a_recovery_passes_the_queues_of_a_standby(web_node, event):
    def scenario():
        site = Site(web_node)
        site.crm("node standby n1")
        site.wait(16)
        if event == "crash":
            site.cluster.crash_service(*site.cluster.owners("web"), "web")
        elif event == "loss":
            site.cluster.nodes["n3"].power_off()
        else:
            site.crm("resource move web n2")
        site.wait(12)
        assert site.cluster.owners("web") == ["n2"], "held up"
        assert site.peaks["n2"] == 2

    assert_catches(NO_SPARE_SLOTS, scenario, "held up")


def test_services_that_fail_one_after_another_stay_limited():
    site = Site()
    for name in APPS:
        site.cluster.crash_service("n1", name)
        site.wait(3)
    site.wait(120)
    assert (site.count_apps("n1"), site.peaks["n1"]) == (len(APPS), 5)


@pytest.mark.parametrize("loss", ["quorum", "ticket", "lock"])
def test_stops_after_a_loss_pass_every_limit(loss):
    def scenario():
        site = Site(web_agent="lock")
        site.crm("configure property node-action-limit=1 batch-limit=1")
        if loss == "quorum":
            site.cluster.nodes["n2"].power_off()
            site.cluster.nodes["n3"].power_off()
        elif loss == "ticket":
            site.crm(f"configure rsc_ticket needed site: {' '.join(APPS)} loss-policy=stop")
        else:
            site.crm(f"configure order guarded Mandatory: web ( {' '.join(APPS)} )")
            site.cluster.crash_service("n1", "web")
        site.wait(14)
        assert site.peaks["n1"] == len(APPS), "queued"

    assert_catches(NOTHING_URGENT, scenario, "queued")


def test_stops_beneath_a_lock_that_has_recovered_are_planned_ones():
    site = Site(web_agent="lock")
    site.cluster.crash_service("n1", "web")
    site.wait(10)
    site.crm(f"configure order guarded Mandatory: web ( {' '.join(APPS)} )")
    site.crm("node standby n1")
    site.wait(10)
    assert site.peaks["n1"] == 4


def test_predictions_include_the_wait_for_a_slot():
    """Ten starts of 15 s in two slots take 75 s."""
    node = Site().cluster.nodes["n2"]
    state, event = (
        LiveState(cib=node.manager.state.cib.copy(), now=node.wall_time, settings=SETTINGS),
        NodesStop(nodes=("n1",)),
    )
    estimate = predict_with_estimates(state, event)
    for prediction in (estimate, EventSimulation({}).time_outages(state, event, estimate)):
        assert 55_000 < max(service.outage_ms or 0 for service in prediction.services) < 85_000
