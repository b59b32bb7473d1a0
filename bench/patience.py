"""Compare the stacks with their shipped timers: how soon a dead node is replaced, and how long a living one may pause."""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from bench import outages
from bench.nodes import THREE
from bench.results import Row
from bench.turns import STEADY_S, Side, restore, start_sides, take_turns
from quorate.lab import Laboratory, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, StackError
from quorate.lab.stacks.configuration import web_group_configuration
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.machines.nemesis.faults import Injector
from tests.machines.nemesis.steps import Fault, Kind
from tests.machines.peer_stack import DefaultPeerStack

PAUSES_S = (2.0, 4.0, *(halves / 2 for halves in range(10, 25)))
AFTERMATH_S = 10  # After a pause, this covers the peer's token and consensus, and a call of the fence device.
PAUSE_REPEAT_MAX = 3  # A sample takes a minute or two.
_CLUSTER = "Three nodes with IPaddr2 and nginx. Both stacks have their shipped timers."


class DefaultQuorateStack(QuorateStack):
    """quorate with the token timeout of a new cluster."""

    def plan(self, nodes: Sequence[str], **options: Any) -> LabPlan:
        return super().plan(nodes, token_ms=TOKEN_MS_DEFAULT, **options)


def compare_defaults(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
    with start_sides((DefaultQuorateStack(), DefaultPeerStack()), THREE, [web_group_configuration(THREE)] * 2) as sides:

        def prepare() -> None:
            restore(sides)
            time.sleep(STEADY_S)

        def measure_row(measure: Callable[[Side], float], count: int, **fields: Any) -> list[Row]:
            ours, theirs = take_turns(sides, count, measure, prepare)
            return [Row(unit="s", ours=ours, theirs=theirs, **fields)]

        if "power-off" in names:
            yield measure_row(
                measure_power_off,
                repeat,
                name="Outage, a power-off that the device reports; defaults",
                aim=0.15,
                method=f"{_CLUSTER} The active node loses its power, and the fence device answers at once.",
            )
        if "hang" in names:
            yield measure_row(
                measure_hang,
                repeat,
                name="Outage, a silent hang; defaults",
                aim=1.0,
                method=f"{_CLUSTER} The active node stops and answers nothing, while its power and its carrier stay.",
            )
        if "pause" in names:
            yield measure_row(
                lambda side: find_longest_pause(functools.partial(_survives_pause, side.lab)),
                min(repeat, PAUSE_REPEAT_MAX),
                name="Longest survived pause; defaults",
                aim=1.0,
                higher_is_better=True,
                digits=1,
                method=f"{_CLUSTER} The active node stops for 2, 4 and 5 s, and then for 0.5 s more each time, until a "
                f"node is fenced or the address is restarted. There are at most {PAUSE_REPEAT_MAX} samples.",
            )


def find_longest_pause(survives: Callable[[float], bool]) -> float:
    """Return the last of `PAUSES_S` before the first that does harm. Raises StackError if there is no such pair."""
    index = next((index for index, seconds in enumerate(PAUSES_S) if not survives(seconds)), None)
    if not index:
        raise StackError(f"the longest survived pause is not between {PAUSES_S[0]:g} and {PAUSES_S[-1]:g} s")
    return PAUSES_S[index - 1]


def measure_power_off(side: Side) -> float:
    with outages.watch_service(side.lab) as victim:
        return outages.kill_node(side.lab, victim)


def measure_hang(side: Side) -> float:
    with outages.watch_service(side.lab) as victim:
        fault_at = boottime_ns()
        with _pause(side.lab, victim):
            return outages.await_failover(side.lab, fault_at, victim)


def _survives_pause(lab: Laboratory, seconds: float) -> bool:
    (victim,), holdings, began = lab.address_holders(VIRTUAL_IP), lab.address_holdings(VIRTUAL_IP), boottime_ns()
    with _pause(lab, victim):
        time.sleep(seconds)
    time.sleep(AFTERMATH_S)
    is_fenced = any(event["event"] == "switch-order" and event["t"] > began for event in lab.events())
    return not is_fenced and lab.address_holdings(VIRTUAL_IP) == holdings


@contextlib.contextmanager
def _pause(lab: Laboratory, node: str) -> Iterator[None]:
    """Stop the node's processes and drop its frames, so that not even its kernel answers."""
    injector, fault = Injector(lab), Fault(Kind.PAUSE, node)
    injector.inject(fault)
    yield
    injector.repair(fault)
