"""Two nodes as they are set up by default, with a power switch that needs its time: when all networks are cut, one is left, and it is
the one that serves.

In turn every cable is pulled, and both switches are dead while the cards still have a carrier. `make soak-pair` does it 100 times.
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack, StackError, web_server_files
from quorate.lab.stacks.configuration import (
    WEB_RESOURCES,
    Configuration,
    fence_device_primitive,
    nginx_primitive,
    virtual_ip_primitive,
)

from .rounds import cuts, tell

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
SWITCH_S = 2.0  # from the order to the confirmation, as a management controller


class Pair:
    """`wait_for_all` and `stonith-action` are what they are where nobody sets them."""

    def __init__(self, stack: QuorateStack) -> None:
        self.stack = stack
        self.silenced_at = 0
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        plan = self.stack.plan(NODES, observe=[VIRTUAL_IP], files=web_server_files(), two_node=True)
        text, mode = plan.files["/etc/quorate/quorate.toml"]
        files = {**plan.files, "/etc/quorate/quorate.toml": (text.replace("wait_for_all = false\n", ""), mode)}
        self.lab = Laboratory(dataclasses.replace(plan, files=files, switch_delay_s=SWITCH_S))
        try:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab, NODES)
            self.stack.configure(
                self.lab,
                "n1",
                Configuration(
                    properties={},
                    resources=(
                        fence_device_primitive(NODES),
                        f'<group id="web">{virtual_ip_primitive()}{nginx_primitive()}</group>',
                    ),
                    defaults={"resource-stickiness": "200"},
                ),
            )
            self.lab.client_start(VIRTUAL_IP)
        except BaseException:
            self.lab.close()
            raise

    def settle(self) -> str:
        """Everything whole again: the node that serves."""
        for node in NODES:
            self.lab.heal(node)
        since, self.silenced_at = self.silenced_at, 0
        rebooted = {each["node"] for each in self.since("power", since)}  # such a node speaks again by itself
        for node in (node for node in NODES if since and node not in rebooted):
            for network in self.lab.plan.networks:
                self.lab.restore_one_way(node, network)
        self.stack.wait_until_settled(self.lab, NODES, ["power", *WEB_RESOURCES])
        return str(self.lab.await_answer(boottime_ns(), 60).answer)

    def cut_all(self, number: int) -> str:
        if number % 2:
            for node in NODES if number % 4 == 1 else reversed(NODES):
                self.lab.cut(node)
            return "every cable pulled"
        self.silenced_at = boottime_ns()
        for network in self.lab.plan.networks:
            for node in NODES:
                self.lab.cut_one_way(node, network)
        return "both switches dead"

    def since(self, event: str, struck: int) -> list[dict[str, object]]:
        return [each for each in self.lab.events() if each["event"] == event and each["t"] >= struck]

    def logs(self) -> str:
        return "\n".join(
            f"--- {node}\n" + "\n".join(self.stack.logs(self.lab, node).splitlines()[-45:]) for node in NODES
        )


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    pair = Pair(QuorateStack())
    yield pair
    holders = pair.lab.overlapping_holdings(VIRTUAL_IP)
    pair.lab.close()
    assert holders == []


def test_after_a_common_power_cut_it_is_told_for_whom_the_cluster_waits_and_one_command_ends_it(pair: Pair) -> None:
    """One of the two does not come back; what it served may be served once a person has said that it is off."""
    lab, stack = pair.lab, pair.stack
    serving = pair.settle()
    left, dead = (node for node in reversed(NODES)) if serving == "n1" else NODES
    for node in NODES:
        lab.power_off(node)
    lab.power_on(left)
    command = f"stonith_admin --confirm {dead}"

    def shows(*argv: str) -> bool:
        return command in lab.run(left, argv, check=False).stdout

    stack.wait_until("crm_mon names it", lambda: shows("crm_mon", "-1"))
    for argv in (("quorate", "explain", "web"), ("quorate", "doctor"), ("quorate", "status")):
        assert shows(*argv), argv
    stack.wait_until("the log names it", lambda: command in stack.logs(lab, left).rpartition("The node started")[2])
    assert not stack.running_resources(lab, left)["address"]
    assert lab.run(left, command.split()).returncode == 0
    assert lab.await_answer(boottime_ns(), 60).answer == left
    assert command not in lab.run(left, ["crm_mon", "-1"]).stdout


@cuts(3)
def test_all_networks_are_cut_and_the_one_that_serves_is_left(pair: Pair, number: int) -> None:
    try:
        serving = pair.settle()
        other = next(node for node in NODES if node != serving)
        struck = boottime_ns()
        how = pair.cut_all(number)
        pair.stack.wait_until("one is switched off", lambda: pair.since("switch-confirmed", struck), timeout=120)
        tell(f"two nodes, {how}: until the other is off", (boottime_ns() - struck) / 1e9)
        time.sleep(2 * SWITCH_S)  # a shot back would have been seen by then
        assert [(each["by"], each["plug"]) for each in pair.since("switch-order", struck)] == [(serving, other)]
        assert pair.settle() == serving
        assert pair.lab.overlapping_holdings(VIRTUAL_IP) == []
        assert {each["plug"] for each in pair.since("switch-order", struck)} == {other}
        assert any(
            each.begin < struck and each.end is None for each in pair.lab.address_holdings(VIRTUAL_IP)[serving]
        ), "it went on serving"
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\n{pair.lab.events()[-12:]}\n{pair.logs()}") from error


def test_on_corosync_the_node_whose_cables_are_out_does_not_win_though_it_serves() -> None:
    """It still reaches the power switch, and could shoot the node that the clients reach."""
    pair = Pair(QuorateCorosyncStack())
    with pair.lab:
        serving = pair.settle()
        struck = boottime_ns()
        pair.lab.cut(serving)
        pair.stack.wait_until("one is switched off", lambda: pair.since("switch-confirmed", struck), timeout=120)
        assert [each["plug"] for each in pair.since("switch-order", struck)] == [serving], pair.logs()
        assert "is its cable plugged in?" in pair.stack.logs(pair.lab, serving)
