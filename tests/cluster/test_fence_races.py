"""Split live pairs whose fence devices are slow, fail or are repaired. Exactly one node must survive each split.

`make soak ONLY=splits PART=races` runs ten pairs with a short and a long token timeout, each with seven splits.
"""

import dataclasses
import math
import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

NODES = ("n1", "n2")
PEERS = {"n1": "n2", "n2": "n1"}
SWITCH = "/run/laboratory/power"
PATIENCE_S = 600


class Pair:
    """Each device reaches the lab's power switch through a symbolic link, and fails while that is missing."""

    def __init__(self, lab, stack, device_s, level_counts, delay):
        self.lab, self.stack, self.device_s = lab, stack, device_s
        self.levels = {
            target: [f"level{number}-{target}" for number in range(count)]
            for target, count in zip(NODES, level_counts, strict=True)
        }
        self.devices = [name for names in self.levels.values() for name in names]
        lab.power_on()
        stack.wait_until_online(lab)
        self.connect(self.devices)
        timeout = f"power_timeout={math.ceil(device_s)}" if device_s > 8 else ""
        lines = [
            f"primitive {name} stonith:fence_laboratory params switch=/etc/{name} pcmk_host_list={target} {timeout} "
            + (delay if name == "level0-n2" else "")
            for target, names in self.levels.items()
            for name in names
        ]
        lines += [
            "fencing_topology " + " ".join(f"{target}: {' '.join(names)}" for target, names in self.levels.items()),
            "property stonith-enabled=true stonith-action=off stonith-timeout=120s",
            "primitive db ocf:heartbeat:Dummy meta resource-stickiness=100",
        ]
        lab.run("n1", "crm -F configure load update -".split(), input="\n".join(lines))

    def on_running_nodes(self, script):
        for node in filter(self.lab.is_on, NODES):
            self.lab.run(node, ["sh", "-c", script], check=False)  # The node may be fenced meanwhile.

    def connect(self, names):
        self.on_running_nodes(";".join(f"ln -sf {SWITCH} /etc/{name}" for name in names))

    def disconnect(self, names):
        self.on_running_nodes(";".join(f"rm /etc/{name}" for name in names))

    def repair_both(self):
        for target, names in self.levels.items():
            if all(map(self.lab.is_on, NODES)):
                self.lab.run(PEERS[target], f"crm resource param {names[-1]} set switch {SWITCH}".split(), check=False)

    def split(self, title, broken=(), after_s=0.0, remedy=None, one_way=None):
        lab = self.lab
        for node in NODES:
            if not lab.is_on(node):
                lab.power_on(node)
        self.connect(self.devices)
        self.stack.wait_until_settled(lab, NODES, ["db"])
        self.disconnect(broken)
        lab.expect_fencing(*NODES)
        split_at = boottime_ns()

        def events(kind):
            return lab.events_since(kind, split_at)

        if one_way:
            sender, seconds = one_way
            lab.drop_frames([(sender, PEERS[sender], "net1")])
            time.sleep(seconds)
        lab.drop_frames([(node, PEERS[node], "net1") for node in NODES])
        if remedy:
            time.sleep(after_s)
            remedy()
        until(lambda: events("switch-confirmed"), "one node is off", seconds=PATIENCE_S)
        orders = [(event["by"], round((event["t"] - split_at) / 1e9, 1)) for event in events("switch-order")]
        print(f"split with a device of {self.device_s} s, {title}: commands {orders}")
        assert len({sender for sender, _ in orders}) == 1, orders
        assert [node for node in NODES if lab.is_on(node)] == [orders[0][0]]
        self.stack.wait_until_settled(lab, [orders[0][0]], ["db"])
        lab.drop_frames([])


@pytest.mark.parametrize(
    ("device_s", "level_counts", "delay"),
    [
        (60, (1, 1), ""),
        (30, (1, 2), ""),
        (20, (2, 1), "delay=15"),
        (12, (2, 2), "pcmk_delay_max=10"),
        (8, (1, 1), "delay=10"),
        (8, (2, 1), ""),
        (5, (1, 2), "pcmk_delay_base=15"),
        (3, (1, 1), "delay=5"),
        (1, (3, 1), ""),
        (0.3, (2, 2), ""),
    ],
)
@pytest.mark.parametrize("token_ms", [1_000, 6_500])
def test_one_node_survives_each_split(device_s, level_counts, delay, token_ms):
    stack = QuorateStack()
    plan = plan_cluster(stack, NODES, heartbeat_networks=("net1",), token_ms=token_ms)
    lab = LiveLab(dataclasses.replace(plan, switch_delay_s=device_s))
    pair = Pair(lab, stack, device_s, level_counts, delay)
    pair.split("all devices work")
    for node in NODES:
        pair.split(f"the packets of {node} are lost first", one_way=(node, 0.8 * token_ms / 1_000))
    pair.split("only the last level works", [name for names in pair.levels.values() for name in names[:-1]])
    for seconds in (3.5, 14):
        pair.split(f"all fail for {seconds} s", pair.devices, seconds, lambda: pair.connect(pair.devices))
    pair.split("both nodes repair a device", pair.devices, 8, pair.repair_both)
