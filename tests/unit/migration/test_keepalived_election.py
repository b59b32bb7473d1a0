"""The scheduler gives an imported address to the node that keepalived would elect, for every result of the checks."""

from __future__ import annotations

from itertools import product
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest

from quorate.migration.keepalived.placement import expected_moves, failed_checks, forecast_cib
from quorate.model.addresses.reports import TROUBLE_ATTRIBUTE_PREFIX, AddressTrouble
from quorate.model.cib.status import set_attribute
from quorate.model.messages.peer_requests import KeepalivedInspection

from .keepalived_pairs import IP, NODES, instance, plan_of, script, with_status

NOW = 1_800_000_000


class Router(NamedTuple):
    """One node's configuration. A weight is given as in the file."""

    priority: int
    weights: tuple[str, ...] = ()
    preempts: bool = True

    def conf(self) -> str:
        tracks = [f"c{number} weight {weight}" for number, weight in enumerate(self.weights)]
        lines = ["track_script {", *tracks, "}", *([] if self.preempts else ["nopreempt"])]
        return script("c0") + script("c1") + instance(self.priority, *lines)

    def advertised_priority(self, results: tuple[bool, ...]) -> int:
        """Return the effective priority as keepalived.conf(5) defines it, or 0 in the state FAULT."""
        total = self.priority
        for text, passes in zip(self.weights, results, strict=True):
            weight, sign = int(text.split()[0]), -1 if "reverse" in text else 1
            if weight == 0 and passes == (sign < 0):
                return 0
            if (weight > 0 and passes) or (weight < 0 and not passes):
                total += sign * weight
        return 255 if self.priority == 255 else max(1, min(254, total))


@pytest.mark.parametrize(
    "routers",
    [
        (Router(101, ("2",)), Router(100, ("2",))),
        (Router(100, ("-10", "0")), Router(90, ("-10", "0"))),  # A failure makes a tie.
        (Router(100, ("-15", "20")), Router(90, ("-15", "20"))),
        (Router(250, ("20", "-5")), Router(245, ("20", "-5"))),  # Both reach the upper limit.
        (Router(20, ("-50",)), Router(10, ("-50",))),  # Both reach the lower limit.
        (Router(100, ("30 reverse", "0 reverse")), Router(110, ("-30 reverse", "0 reverse"))),
        (Router(255, ("-200", "0")), Router(254, ("-200", "0"))),
        (Router(100, ("-50", "0")), Router(90)),
        (Router(254, ("-253", "0"), False), Router(1, ("253", "0"), False)),
        (Router(100, ("0",), False), Router(90, ("0",))),
        (Router(100, ("0",)), Router(90, ("0",), False)),
        (Router(100), Router(100)),
    ],
)
def test_the_master_is_the_same_as_under_keepalived(tmp_path: Path, routers: tuple[Router, Router]) -> None:
    cib = plan_of(tmp_path, routers[0].conf(), routers[1].conf()).initial_cib
    combinations = [list(product((True, False), repeat=len(router.weights))) for router in routers]
    for results, holder in product(product(*combinations), (0, 1)):
        other = 1 - holder
        priorities = [router.advertised_priority(result) for router, result in zip(routers, results, strict=True)]
        if not any(priorities):
            expected = [f"{IP} is on {NODES[holder]}, and would be on no node"]
        elif not priorities[holder] or (routers[other].preempts and priorities[other] > priorities[holder]):
            expected = [f"{IP} is on {NODES[holder]}, and would be on {NODES[other]}"]
        else:
            expected = []
        status = with_status(cib, NODES[holder], dict(zip(NODES, results, strict=True)))
        assert list(expected_moves(status, NOW)) == expected, (results, priorities)


@pytest.mark.parametrize(
    ("holder", "failing", "target"), [("n1", "n2", ""), ("n2", "n1", ""), ("n2", "", "n1"), ("n1", "n1 n2", "no node")]
)
def test_a_forecast_believes_the_nodes_and_not_the_first_probes(
    tmp_path: Path, holder: str, failing: str, target: str
) -> None:
    cib = plan_of(tmp_path, Router(100, ("0",)).conf(), Router(90, ("0",)).conf()).initial_cib
    inspections = {
        node: KeepalivedInspection(
            active_ids=[f"ip-{IP}"] * (node == holder), check_failures={"check-c0": "failed" * (node in failing)}
        )
        for node in NODES
    }
    forecast = forecast_cib(with_status(cib, "n2", {"n1": (), "n2": ()}), inspections, NOW)
    assert list(expected_moves(forecast, NOW)) == [f"{IP} is on {holder}, and would be on {target}"] * bool(target)


def test_a_move_is_expected_although_its_target_is_still_settling(tmp_path: Path) -> None:
    cib = with_status(plan_of(tmp_path, instance(100), instance(90)).initial_cib, "n2", {"n1": (), "n2": ()})
    verdict = AddressTrouble(ip=IP, nic="eth0", is_settling=True)
    set_attribute(cib, "n1", f"{TROUBLE_ATTRIBUTE_PREFIX}ip-{IP}", msgspec.json.encode([verdict]).decode())
    assert list(expected_moves(cib, NOW)) == [f"{IP} is on n2, and would be on n1"]


@pytest.mark.parametrize("weight", ["0", "-20", "20"])
def test_a_node_does_not_preempt_before_its_checks_have_run(tmp_path: Path, weight: str) -> None:
    cib = plan_of(tmp_path, Router(100, (weight,)).conf(), Router(90, (weight,)).conf()).initial_cib
    assert list(expected_moves(with_status(cib, "n2", {"n1": (), "n2": (True,)}), NOW)) == []
    assert list(failed_checks(with_status(cib, "n2", {"n1": (False,), "n2": (True,)}))) == ["check-c0 fails on n1"]
