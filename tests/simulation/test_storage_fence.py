"""A storage fence stays closed after a reboot by fencing, also on one level with a power device."""

import pytest

from quorate.analysis.shell import run_crm
from quorate.model.fencing.devices import FenceDevice
from quorate.model.ids import SECOND
from quorate.simulation.campaigns.daily.configuration import format_cib
from quorate.simulation.campaigns.daily.run import SimulatedDay
from quorate.simulation.campaigns.daily.scenarios import isolate_node
from quorate.simulation.observers import Observer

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
