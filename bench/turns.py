"""Run several clusters at once, and measure them in turns, so that a change in the machine's speed affects all alike."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, TypeVar

from quorate.lab import Laboratory
from quorate.lab.stacks import VIRTUAL_IP, ClusterStack, Configuration, web_server_files
from quorate.lab.stacks.configuration import WEB_RESOURCES

T = TypeVar("T")
R = TypeVar("R")
STEADY_S = 7  # After a node has joined, the built-in engine needs this long to reach its usual pace of heartbeats.


class Side(NamedTuple):
    """One of the clusters that are compared."""

    stack: ClusterStack
    lab: Laboratory


def take_turns(
    sides: Sequence[T], repeat: int, measure: Callable[[T], R], prepare: Callable[[], None] = lambda: None
) -> list[tuple[R, ...]]:
    """Measure each side `repeat` times, and return the samples of each. Every second round has the reverse order.

    `prepare` runs before each round, so that no side recovers while another one is measured.
    """
    samples: list[list[R]] = [[] for _ in sides]
    order = list(range(len(sides)))
    for _ in range(repeat):
        prepare()
        for index in order:
            samples[index].append(measure(sides[index]))
        order.reverse()
    return [tuple(values) for values in samples]


@contextlib.contextmanager
def start_sides(
    stacks: Sequence[ClusterStack], nodes: Sequence[str], configurations: Sequence[Configuration] = ()
) -> Iterator[list[Side]]:
    """Boot one cluster for each stack, all at the same time. With `configurations`, each gets its web service."""
    with contextlib.ExitStack() as labs:
        sides = []
        for stack in stacks:
            observed = [VIRTUAL_IP] if configurations else []
            plan = stack.plan(nodes, observe=observed, files=web_server_files(), two_node=len(nodes) == 2)
            sides.append(Side(stack, labs.enter_context(Laboratory(plan))))
            sides[-1].lab.power_on()
        for stack, lab in sides:
            stack.wait_until_online(lab)
        for (stack, lab), configuration in zip(sides, configurations, strict=False):
            stack.configure(lab, nodes[0], configuration)
        yield sides


def restore(sides: Sequence[Side]) -> None:
    """Power on all nodes, and wait until each cluster runs its web service and has nothing left to do."""
    for _, lab in sides:
        lab.power_on()
    for stack, lab in sides:
        stack.wait_until_settled(lab, lab.plan.nodes, ["power", *WEB_RESOURCES])
        wait_until_idle(lab)


def wait_until_idle(lab: Laboratory) -> None:
    lab.run(lab.plan.nodes[0], ["crm_resource", "--wait"], timeout=600)


def find_dc(side: Side) -> str:
    """Return the name of the DC, as soon as the cluster has one."""

    def read_name() -> str:
        element = side.stack.status(side.lab, side.lab.plan.nodes[0]).find("./summary/current_dc")
        return "" if element is None else element.get("name", "")

    return side.stack.wait_until("a DC", read_name)
