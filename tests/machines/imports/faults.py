"""Lists the faults and repairs that each case goes through."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from quorate.lab import Laboratory
from tests.machines.parity.stacks import START_IN_BACKGROUND, run_script

from .case import Case
from .machines import STOP

SILENT_ADVERTS = 1.7  # At most two advertisements are lost in this time, and keepalived tolerates that.
START_S = 3


@dataclass(frozen=True, slots=True)
class Step:
    """A fault or a repair, and the time in which keepalived has surely reacted to it."""

    name: str
    act: Callable[[], object]
    wait_s: float


def election_seconds(case: Case) -> float:
    return 4 * case.environment.advert_s + 1


def list_steps(case: Case, lab: Laboratory) -> Iterator[Step]:
    """Yield the steps. The nodes take turns, so that each fault also hits the master of a pair with `nopreempt`."""
    environment, (master, backup, *_) = case.environment, case.nodes
    fault_s = election_seconds(case)
    repair_s = fault_s + environment.delay_s
    yield Step(f"silence {master}", partial(_silence, lab, master, SILENT_ADVERTS * environment.advert_s), fault_s)
    yield Step(f"isolate {backup}", partial(_isolate, lab, backup), fault_s)
    yield Step(f"reconnect {backup}", partial(lab.drop_frames, ()), repair_s)
    for node in case.nodes:
        yield Step(f"unplug {node}", partial(lab.cut, node, lab.plan.networks[0]), fault_s)
        yield Step(f"plug {node}", partial(lab.heal, node), repair_s)
    for node in case.nodes:
        yield Step(f"stop {node}", partial(run_script, lab, node, STOP), fault_s)
        yield Step(f"start {node}", partial(run_script, lab, node, START_IN_BACKGROUND), repair_s + START_S)
    for node in case.nodes:
        yield Step(f"power-off {node}", partial(_cut_power, lab, node), fault_s)
        yield Step(f"power-on {node}", partial(lab.power_on, node), repair_s + START_S)
    for name, check in environment.checks.items():
        # The check may have stopped keepalived, which the administrator then starts again.
        scripts = {"fail": check.fail, "repair": f"{check.repair}\n{START_IN_BACKGROUND}"}
        for verb, node, suffix in (
            ("fail", backup, ""),
            ("repair", backup, ""),
            ("fail", master, ""),
            ("fail", backup, " too"),
            ("repair", backup, " first"),
            ("repair", master, ""),
        ):
            act = partial(run_script, lab, node, scripts[verb])
            yield Step(f"{verb} {name} {node}{suffix}", act, repair_s + environment.check_s)


def _cut_power(lab: Laboratory, node: str) -> None:
    """The lab removes the interfaces first, so a node that is not paused would still call its notify scripts."""
    lab.pause(node)
    time.sleep(0.3)
    lab.power_off(node)


def _isolate(lab: Laboratory, node: str) -> None:
    pairs = [pair for peer in lab.plan.nodes if peer != node for pair in ((node, peer), (peer, node))]
    lab.drop_frames((*pair, network) for pair in pairs for network in lab.plan.networks)


def _silence(lab: Laboratory, node: str, seconds: float) -> None:
    _isolate(lab, node)
    time.sleep(seconds)
    lab.drop_frames(())
