"""Test units that die soon after their start, in simulated clusters with drawn settings, and catch mutants."""

from __future__ import annotations

import random
from functools import partial
from unittest import mock

import msgspec
import pytest

from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.core import events as ev
from quorate.core.executor.monitors import RecurringMonitors
from quorate.core.executor.watched_starts import WatchedStarts
from quorate.core.manager import ManagerConfiguration
from quorate.core.scheduler.revisions import waived_bans
from quorate.model.cib import crash_loops
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages.protocol import StatusQuery, StatusReply
from quorate.simulation.agent_runner import SimulatedAgentRunner
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import Violation, World
from quorate.tools.invocation import Invocation
from quorate.tools.monitor.text import format_simple_status
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_operation, format_primitive
from tests.campaigns.shell import SimulatedConnection, run_crm

WATCH_NS = 2 * SECOND
NODES = ("n1", "n2", "n3")


class UnitRunner(SimulatedAgentRunner):
    """A driver that watches the start of `app`, which dies after each start on a broken node."""

    is_watched = False

    def _on_action_end(self, effect, action, boot, outcome):
        self.is_watched = crash_loops.WATCH_START_META in effect.meta
        if effect.operation == "start":
            self._cluster.starts.append((effect.resource, self._node_name))
        super()._on_action_end(effect, action, boot, outcome)

    def _exit_event(self, action, rc, timed_out):
        event, site = super()._exit_event(action, rc, timed_out), self._cluster
        if (action.resource, action.operation) != ("app", "start"):
            return event
        is_broken = self._node_name in site.broken_nodes
        if is_broken:
            site.world.after(site.life_ns, self._die)
        if self.is_watched and is_broken and not site.life_ns:  # It is dead when the driver first asks.
            event = msgspec.structs.replace(event, rc=1)
        elif self.is_watched:
            has_died = is_broken and site.life_ns < WATCH_NS
            verdict = msgspec.structs.replace(event, rc=int(has_died))
            site.world.after(site.life_ns + site.lag_ns if has_died else WATCH_NS, partial(self._node.deliver, verdict))
        return msgspec.structs.replace(event, is_watched=self.is_watched)

    def _die(self):
        self._cluster.crash_service(self._node_name, "app")
        self._node.deliver(ev.ServiceStopHint(subject_kind="service", name="app", has_crashed=True))


class Site(SimulatedCluster):
    """Three nodes with the group of `data`, the unit `app` and `front`, which prefers n1.

    With `is_cloned`, the unit runs on every node instead, and the group needs an instance beside it.
    """

    def __init__(self, seed, broken_nodes, *, life_ms=None, on_fail=None, constraints="", is_cloned=False, remotes=()):
        rng = random.Random(seed)
        self.broken_nodes, self.starts = set(broken_nodes), []
        self.life_ns = (life_ms or rng.choice((1, 20, rng.randint(1, 1999)))) * MILLISECOND
        self.lag_ns = rng.choice((0, 30, 1500)) * MILLISECOND
        on_fail = on_fail or rng.choice(("restart", "fence", "block", "no monitor"))
        monitor = format_operation("app", "monitor", rng.choice((1, 10, 60)), 20, on_fail=on_fail)
        operations = "" if on_fail == "no monitor" else f"<operations>{monitor}</operations>"
        unit = f'<primitive id="app" class="systemd" type="Service">{operations}</primitive>'
        self.single_names = ("data", "front") if is_cloned else ("data", "app", "front")
        clone = ""
        if is_cloned:
            clone, unit = f'<clone id="apps">{unit}</clone>', ""
            constraints += '<rsc_colocation id="beside" rsc="site" with-rsc="apps" score="INFINITY"/>'
        connections = "".join(
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote"/>' for name in remotes
        )
        group = ConfigurationPiece(
            id="site",
            xml=f'<group id="site">{format_primitive("data", "Service")}{unit}{format_primitive("front", "Service")}</group>{clone}'
            + connections,
            constraints=f'<rsc_location id="home" rsc="site" node="n1" score="50"/>{constraints}',
        )
        nodes = tuple((name, number, 1) for number, name in enumerate(NODES, 1))
        settings = [
            ManagerConfiguration(cluster="daily", node=name, nodes=nodes, settings_digest="d") for name in NODES
        ]
        cib = format_cib(NODES, [group], {"stonith-enabled": "true"}, rng.choice((0, 100)), remotes)
        super().__init__(World(seed), settings, cib)
        for node in (*self.nodes.values(), *map(self.add_remote, remotes)):
            self.world.after(0, node.boot)
        while ("app", "n1") not in self.starts:
            assert self.world.now < 120 * SECOND
            self.wait(1)

    def runner_for(self, node):
        return UnitRunner(node, self)

    def wait(self, seconds):
        for _ in range(seconds * 4):
            self.world.run_until(self.world.now + SECOND // 4)
            assert all(len(self.owners(name)) <= 1 for name in self.single_names)

    def hosts_of(self, resource):
        return [node for name, node in self.starts if name == resource]

    def read_status(self):
        return SimulatedConnection(self, "n2").ask(StatusQuery(serial=1), StatusReply)

    def read_snapshot(self):
        return build_snapshot(self.read_status(), LocalTime(self.nodes["n2"].wall_time, UTC))

    def find_loops(self):
        node = self.nodes["n2"]
        return crash_loops.find_crash_loops(node.manager.state.cib.root, node.wall_time)


def move_to_the_healthy_node(seed):
    site = Site(seed, ["n1", "n2"])
    site.wait(25)
    assert site.owners("front") == site.owners("app") == ["n3"]
    site.wait(60)
    assert len(site.hosts_of("app")) == len(set(site.hosts_of("app")))
    assert len({site.boot_count_of(node) for node in NODES}) == 1


def retry_when_all_nodes_are_broken(seed):
    site = Site(seed, NODES)
    site.wait(150)
    # There is a start every 5 s, after one on each node and the first quick retries.
    assert set(site.hosts_of("app")) == set(NODES) and 30 < len(site.hosts_of("app")) < 40
    assert len(site.hosts_of("data")) <= 4 and site.owners("data") and site.find_loops()
    site.broken_nodes.clear()
    site.wait(150)
    (owner,) = site.owners("app")
    starts = list(site.starts)
    for name in sorted(set(NODES) - {owner}):  # A node without a ban must not draw the recovered unit away.
        if name != "n1":
            site.allow_fencing(name)
            site.nodes[name].power_off()
            site.wait(40)
    assert site.owners("app") == [owner] and site.hosts_of("app") == [node for name, node in starts if name == "app"]
    assert not site.find_loops()


def retry_where_the_data_is(seed):
    bans = "".join(f'<rsc_location id="not-{node}" rsc="data" node="{node}" score="-INFINITY"/>' for node in NODES[1:])
    site = Site(seed, ["n1"], constraints=bans)
    site.wait(20)
    site.broken_nodes.clear()
    site.wait(40)
    assert site.owners("front") == site.hosts_of("data") == ["n1"]


def retry_after_an_instant_death(seed):
    site = Site(seed, NODES)
    site.life_ns = 0
    site.wait(20)
    site.broken_nodes.clear()
    site.wait(40)
    assert site.owners("front") and site.owners("app")


def leave_a_broken_instance(seed):
    site = Site(seed, NODES, is_cloned=True)
    site.wait(10)
    site.broken_nodes.remove("n3")
    site.wait(40)
    starts = list(site.starts)
    site.wait(70)
    assert site.owners("front") == site.owners("app") == ["n3"] and site.starts == starts


STORIES = (
    move_to_the_healthy_node,
    retry_when_all_nodes_are_broken,
    retry_where_the_data_is,
    retry_after_an_instant_death,
    leave_a_broken_instance,
)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("story", STORIES)
def test_a_unit_that_dies_after_its_start(story, seed):
    story(seed)


@pytest.mark.parametrize("life_ms", [3_000, 25_000])
def test_a_slower_loop_stays_on_its_node_and_is_always_visible(life_ms):
    site = Site(0, ["n1"], life_ms=life_ms, on_fail="restart")
    site.wait(90)
    first_times = set()
    for _ in range(150):
        (loop,) = site.find_loops()
        first_times.add(loop.first_at)
        site.wait(1)
    assert len(first_times) == 1 and set(site.hosts_of("app")) == {"n1"}


@pytest.mark.parametrize("is_cloned", [False, True])
@pytest.mark.parametrize("life_ms", [1_500, 4_000])
def test_a_loop_on_all_nodes_is_reported_in_its_runs_and_its_pauses(life_ms, is_cloned):
    site = Site(0, NODES, life_ms=life_ms, on_fail="restart", is_cloned=is_cloned)
    site.wait(30)
    for _ in range(16):
        snapshot = site.read_snapshot()
        assert "app keeps crashing" in format_simple_status(snapshot.status)
        cards = {card.id: card for card in build_console_status(snapshot, {}).resources}
        card = cards["apps" if is_cloned else "site"]
        assert card.state != "running" and "app keeps crashing" in card.text.text
        site.wait(1)


def test_the_advice_for_a_looping_instance_moves_what_depends_on_it():
    site = Site(0, ["n1"], life_ms=4_000, on_fail="restart", is_cloned=True)
    site.wait(30)
    assert site.owners("front") == ["n1"]
    assert "`crm resource ban apps n1`" in format_simple_status(site.read_snapshot().status)
    assert run_crm(site, "n2", "resource ban apps n1")[0] == 0
    site.wait(10)
    assert site.owners("front") in (["n2"], ["n3"])
    assert format_simple_status(site.read_snapshot().status).startswith("CLUSTER OK")


def run_timed(site, command):
    """Return the exit code, the output and the simulated seconds of a command of the shell."""
    began = site.world.now
    return *run_crm(site, "n2", command), (site.world.now - began) / SECOND


def test_a_wait_ends_with_the_loop_that_keeps_the_cluster_busy():
    site = Site(0, NODES, on_fail="restart")
    site.life_ns = 0
    site.wait(20)
    exit_code, output, seconds = run_timed(site, "--wait resource meta data set priority 1")
    assert exit_code == 0 and seconds < 30 and output.count("app keeps crashing on n") == 1 and "INFO" not in output


def test_a_wait_after_a_repair_does_not_report_the_old_loop():
    site = Site(0, NODES, life_ms=500, on_fail="restart")
    site.wait(20)
    site.broken_nodes.clear()
    exit_code, output, _ = run_timed(site, "--wait resource cleanup site")
    assert exit_code == 0 and f"site runs on {site.owners('front')[0]}" in output and "WARNING" not in output


def test_a_wait_outlasts_a_unit_that_dies_after_its_start():
    site = Site(0, ["n2"], life_ms=1500, on_fail="restart")
    site.wait(10)
    exit_code, output, _ = run_timed(site, "--wait resource move site n2")
    site.wait(10)
    assert exit_code == 0 and f"site runs on {site.owners('front')[0]}" in output and "does not run on n2" in output


def test_a_standby_in_a_loop_waits_until_the_node_is_empty():
    site = Site(0, NODES, life_ms=500, on_fail="restart")
    site.wait(20)
    (node,) = site.owners("data")
    assert run_timed(site, f"--wait node standby {node}")[0] == 0
    assert not any(node in site.owners(name) for name in site.single_names)


def test_a_wait_names_the_fencing_that_it_waits_for():
    site = Site(0, [], on_fail="restart")
    site.wait(10)
    site.allow_fencing("n1")
    site.fence_device.fail_probability = 1.0
    site.nodes["n1"].pause(3600 * SECOND, with_watchdog=False)
    site.wait(10)
    site.world.after(100 * SECOND, partial(setattr, site.fence_device, "fail_probability", 0.0))
    exit_code, output, seconds = run_timed(site, "--wait resource meta data set priority 1")
    assert exit_code == 0 and seconds > 100 and output.count("must first fence n1") == 1 and "site runs on n" in output


@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_wait_names_a_slow_action_only_at_a_terminal(monkeypatch, is_terminal):
    def end_late(runner, effect, *details):
        delay = 18 * SECOND if (effect.resource, effect.operation) == ("front", "stop") else 0
        site.world.after(delay, partial(SimulatedAgentRunner._on_action_end, runner, effect, *details))

    site = Site(0, [], on_fail="restart")
    site.wait(10)
    monkeypatch.setattr(UnitRunner, "_on_action_end", end_late)
    monkeypatch.setattr("tests.campaigns.shell.Invocation", partial(Invocation, out_is_tty=is_terminal))
    exit_code, output, _ = run_timed(site, "--wait resource stop site")
    assert exit_code == 0 and output.count("still waiting for the stop of front on n1") == is_terminal


@pytest.mark.parametrize(("threshold", "report"), [("INFINITY", "Start failed on n1"), ("15", "site runs on n")])
def test_a_wait_gives_up_only_on_a_start_that_is_retried_for_ever(monkeypatch, threshold, report):
    def fail_on_n1(runner, action, rc, timed_out):
        is_failing = (action.resource, action.operation, runner._node_name) == ("app", "start", "n1")
        return SimulatedAgentRunner._exit_event(runner, action, 1 if is_failing else rc, timed_out)

    site = Site(0, [], on_fail="restart")
    run_crm(site, "n2", "configure property start-failure-is-fatal=false")
    run_crm(site, "n2", f"resource meta app set migration-threshold {threshold}")
    run_crm(site, "n2", "--wait resource stop site")
    monkeypatch.setattr(UnitRunner, "_exit_event", fail_on_n1)
    exit_code, output, seconds = run_timed(site, "--wait resource start site")
    assert exit_code == 0 and seconds < 120 and report in output


def test_the_explanation_says_that_the_ban_of_a_dead_unit_yields():
    site = Site(0, ["n1"], life_ms=500, on_fail="restart")
    site.wait(15)
    exit_code, output = run_crm(site, "n2", "app", "explain")
    assert exit_code == 0 and "or no other node can run it" in output


def test_a_verdict_that_a_stall_delays_still_moves_the_unit():
    site = Site(0, [], life_ms=500, on_fail="fence")
    site.wait(10)
    site.broken_nodes, site.lag_ns = {"n1"}, 15 * SECOND
    for command in ("stop", "start"):
        assert run_crm(site, "n2", f"resource {command} app")[0] == 0
        site.wait(30)
    assert site.owners("front") in (["n2"], ["n3"]) and len({site.boot_count_of(node) for node in NODES}) == 1


def test_a_unit_that_dies_on_a_remote_node_moves():
    preference = '<rsc_location id="next" rsc="site" node="r1" score="20"/>'
    site = Site(0, ["n1", "r1"], life_ms=500, on_fail="fence", constraints=preference, remotes=("r1",))
    site.wait(30)
    assert site.hosts_of("app") == ["n1", "r1", *site.owners("front")] and site.owners("front") in (["n2"], ["n3"])


def _keep_ban(cib, start, update=crash_loops.update_waivable_ban):
    if start.rc:
        update(cib, start)


@pytest.mark.parametrize(
    ("owner", "name", "mutant", "story"),
    [
        (WatchedStarts, "begin", lambda *_: None, move_to_the_healthy_node),
        (RecurringMonitors, "withdraw", lambda *_: None, move_to_the_healthy_node),
        (waived_bans, "_find_stranded", lambda *_: frozenset(), retry_where_the_data_is),
        (crash_loops, "update_waivable_ban", _keep_ban, retry_when_all_nodes_are_broken),
    ],
)
def test_a_mutant_is_caught(owner, name, mutant, story):
    with mock.patch.object(owner, name, mutant), pytest.raises((AssertionError, Violation)):
        for seed in range(30):
            story(seed)
