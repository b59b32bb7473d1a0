"""Tests for how managers state their promises to self-fence, and which promise sets the wait for a lost node."""

from quorate.core import effects as fx
from quorate.core.promises.table import decode_table
from quorate.model.ids import MILLISECOND
from quorate.model.self_fencing.promises import wait_ms
from tests.messages import has_message

from .arbitration_inputs_helpers import LOCK, WithArbiters
from .requests_helpers import change


def cluster(reset_ms=5_000):
    nodes = WithArbiters(count=3, watchdog_ms=15_000)
    nodes.feeders = dict.fromkeys(nodes.managers, reset_ms)
    nodes.views((1, 2, 3))
    assert set_option(nodes, "stonith-enabled", "false").rc == 0
    return nodes


def set_option(nodes, name, value):
    pair = f'<nvpair id="cib-bootstrap-options-{name}" name="{name}" value="{value}"/>'
    xml = f'<crm_config><cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set></crm_config>'
    nodes.now += MILLISECOND
    return nodes.ask("n1", change(nodes.now, xml.encode()))


def saved(nodes, name):
    return [effect for effect in nodes.effects[name] if isinstance(effect, fx.SaveSelfFencePromises)][-1]


def waits(nodes):
    return dict(nodes.managers["n1"].situation.self_fence_waits_ms)


def test_the_wait_follows_the_promise_of_the_lost_node_and_not_the_options_of_the_others():
    nodes = cluster()
    assert set_option(nodes, "failover-time", "60s").rc == 0
    nodes.views((1, 2), (3,))
    before = waits(nodes)
    assert set_option(nodes, "failover-time", "10s").rc == 0
    assert waits(nodes) == before and before["n3"] > 55_000


def test_nobody_waits_for_a_node_that_was_lost_in_maintenance():
    nodes = cluster()
    assert set_option(nodes, "maintenance-mode", "true").rc == 0
    nodes.views((1, 2), (3,))
    assert set_option(nodes, "maintenance-mode", "false").rc == 0
    assert waits(nodes) == {}


def test_a_lone_node_with_the_grant_says_why_it_may_not_end_the_maintenance():
    nodes = WithArbiters(LOCK, watchdog_ms=15_000)
    nodes.feeders = dict.fromkeys(nodes.managers, 5_000)
    nodes.views((1, 2))
    assert set_option(nodes, "maintenance-mode", "true").rc == 0
    nodes.words = {("n2", "lock"): None}
    nodes.views((1,), (2,))
    nodes.later(2_000)
    assert set_option(nodes, "maintenance-mode", "false").rc == 106
    assert has_message(nodes.answers["n1"][-1].message, "refusals.node-not-off", node="n2")


def test_a_slow_watchdog_makes_the_promise_longer():
    nodes = cluster(reset_ms=30_000)
    nodes.views((1, 2), (3,))
    assert waits(nodes) == {"n3": wait_ms(32_000)}


def test_a_weaker_promise_is_kept_only_when_a_majority_has_it_on_disk():
    nodes = cluster()
    nodes.disk_hangs = {"n2", "n3"}
    assert set_option(nodes, "maintenance-mode", "true") is None
    assert decode_table(saved(nodes, "n1").data).binding_promise.off_ms == 7_000


def test_a_failover_time_that_cannot_be_kept_is_refused():
    nodes = cluster()
    answer = set_option(nodes, "failover-time", "3s")
    assert answer.rc != 0 and "10 s" in answer.message
    assert decode_table(saved(nodes, "n1").data).binding_promise.off_ms == 7_000


def test_the_promises_stay_stated_when_the_failover_time_is_compatible():
    nodes = cluster()
    assert all(saved(nodes, name).refuses_older_versions for name in nodes.managers)
    assert set_option(nodes, "failover-time", "compatible").rc == 0
    assert all(saved(nodes, name).refuses_older_versions for name in nodes.managers)
