"""A storage fence stays closed after a reboot by fencing, is opened on the right node, and stays trusted."""

import pytest
from msgspec.structs import replace

from quorate.core.events import MetadataLoaded
from quorate.core.fencing.metadata import MetadataLoads
from quorate.core.replication import refuted
from quorate.model.fencing.devices import FenceDevice
from quorate.model.ids import SECOND
from quorate.simulation.node import SimulatedNode
from quorate.simulation.observers import Observer
from tests.campaigns.daily.configuration import format_cib
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.daily.scenarios import isolate_node
from tests.campaigns.shell import run_crm
from tests.campaigns.stated_waits import StatedWaitChecker

CLOSED = [("san", "off"), ("power", "off"), ("power", "on")]


class FenceCalls(Observer):
    def __init__(self):
        self.calls = []

    def on_fence_requested(self, requester, effect, target):
        self.calls.append((effect.device, effect.action))


def fence_isolated_node(node):
    """Cut a node off for good, and return the calls that the devices get."""
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [], {"stonith-action": "reboot"}, 100))
    day._start_cluster()
    for line in (
        "primitive san stonith:fence_sim params pcmk_host_list=n1,n2,n3 meta provides=unfencing",
        "fencing_topology san,power",
    ):
        assert run_crm(day.cluster, "n1", f"configure {line}")[0] == 0
    day.wait_idle()
    day.cluster.observers.append(recorder := FenceCalls())
    isolate_node(day, node)
    day.world.run_until(day.world.now + 30 * SECOND)
    return recorder.calls


@pytest.mark.parametrize("node", ["n1", "n3"])
def test_only_the_power_is_restored(node):
    assert fence_isolated_node(node) == CLOSED


def test_the_mutant_that_takes_every_device_for_a_power_device_is_caught(monkeypatch):
    monkeypatch.setattr(FenceDevice, "restores_power", lambda *_: True)
    assert ("san", "on") in fence_isolated_node("n3")


def start_with_san():
    """Add a storage switch to a running cluster as its only level, and return the cluster's day."""
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [], {"stonith-action": "reboot"}, 100))
    day._start_cluster()
    for line in (
        "primitive san stonith:fence_san params pcmk_host_list=n1,n2,n3 meta provides=unfencing",
        "fencing_topology san",
    ):
        assert run_crm(day.cluster, "n1", f"configure {line}")[0] == 0
    day.world.run_until(day.world.now + 15 * SECOND)
    return day


def fence_results(day):
    return [fence.result for fence in day.cluster.nodes["n1"].manager.state.fences.values() if fence.result]


@pytest.mark.parametrize("is_mutant", [False, True])
def test_each_node_unfences_itself_at_the_first_attempt_although_the_metadata_is_slow(monkeypatch, is_mutant):
    deliver_later = SimulatedNode.deliver_later

    def deliver_slowly(node, delay_ns, event):
        if isinstance(event, MetadataLoaded) and event.agent == "stonith:fence_san":
            delay_ns, event = 3 * SECOND, replace(event, xml=event.xml.replace(b'automatic="0"', b'on_target="1"'))
        deliver_later(node, delay_ns, event)

    monkeypatch.setattr(SimulatedNode, "deliver_later", deliver_slowly)
    if is_mutant:
        monkeypatch.setattr(MetadataLoads, "deadlines", lambda *_: {})
    outcomes = {(one.executor, one.target, one.device) for one in fence_results(start_with_san())}
    assert (outcomes == {(node, node, "san") for node in ("n1", "n2", "n3")}) != is_mutant


@pytest.mark.parametrize("is_mutant", [False, True])
def test_a_storage_switch_is_still_used_after_it_has_fenced_a_running_node(monkeypatch, is_mutant):
    if is_mutant:
        monkeypatch.setattr(refuted, "is_fabric_device", lambda _: False)
    day = start_with_san()
    # The other checkers take every device for a power device. This one also polls, so it must keep seeing the requests.
    day.cluster.observers[:] = [one for one in day.cluster.observers if isinstance(one, StatedWaitChecker)]
    day.cluster.devices["san"].always_lies = True  # It leaves its target running.
    run_crm(day.cluster, "n1", "-F node fence n2")
    day.world.run_until(day.world.now + 30 * SECOND)
    day.cluster.nodes["n2"].boot()
    day.world.run_until(day.world.now + 30 * SECOND)
    day.cluster.nodes["n3"].power_off()
    day.world.run_until(day.world.now + 20 * SECOND)
    fenced = [one.target for one in fence_results(day) if one.confirmed and one.action != "on"]
    assert fenced == (["n2"] if is_mutant else ["n2", "n3"])


@pytest.mark.parametrize(
    ("parameter", "is_mutant", "count"), [("devices", False, 3), ("password", False, 1), ("devices", True, 1)]
)
def test_a_further_disk_is_unfenced_on_every_node(monkeypatch, parameter, is_mutant, count):
    """Any change unfences the node on which the device is started."""
    if is_mutant:
        monkeypatch.setattr("quorate.core.scheduler.steps.unfencing._find_outdated_digest", lambda *_: None)
    day = start_with_san()
    assert run_crm(day.cluster, "n1", "configure primitive db ocf:heartbeat:Dummy")[0] == 0
    day.wait_idle()
    earlier_count = len(fence_results(day))
    assert run_crm(day.cluster, "n1", f"resource param san set {parameter} new")[0] == 0
    day.world.run_until(day.world.now + 15 * SECOND)
    targets = [one.target for one in fence_results(day)[earlier_count:]]
    assert len(targets) == len(set(targets)) == count


@pytest.mark.parametrize("is_tracked", [True, False])
def test_a_changed_device_unfences_each_node_with_a_resource_unless_an_earlier_release_wrote_their_digests(is_tracked):
    day = start_with_san()
    for node in () if is_tracked else day.cluster.nodes.values():
        node.set_attribute("test", "#digests-tracked", None)
    day.world.run_until(day.world.now + 5 * SECOND)
    known_count = len(fence_results(day))
    assert run_crm(day.cluster, "n1", "-F resource param san set devices /dev/sdc")[0] == 0
    day.world.run_until(day.world.now + 30 * SECOND)
    assert len({result.target for result in fence_results(day)[known_count:]}) == (2 if is_tracked else 1)
