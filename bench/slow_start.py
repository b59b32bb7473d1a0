"""Compare how soon a pair recovers a crashed service while an unrelated resource is still starting."""

from __future__ import annotations

import functools
import signal
import time
from collections.abc import Iterator, Sequence

import msgspec

from bench import outages
from bench.nodes import TWO
from bench.patience import DefaultQuorateStack
from bench.results import Row
from bench.turns import Side, restore, start_sides, take_turns
from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import Configuration, StackError
from quorate.lab.stacks.configuration import nvpairs, primitive, web_group_configuration
from tests.machines.peer_stack import DefaultPeerStack

START_S = 60  # A database that replays its log, or an application server, can take this long.
CRASH_AFTER_S = START_S // 2  # This gives the mean wait of a crash at a random time in the start.
CLIENT_LEAD_S = 5
REPEAT_MAX = 3  # One sample of both stacks takes two minutes.
WEB_NODE, SLOW_NODE = TWO
_METHOD = (
    f"Two nodes with IPaddr2 and nginx, shipped timers, a request every {outages.CLIENT_EVERY_MS} ms. On the other node, "
    f"an unrelated `Delay` resource takes {START_S} s to start. All processes of nginx are killed {CRASH_AFTER_S} s into "
    "that start. quorate notices their exit. The peer notices it at the next monitor, which runs every 10 s, so it would "
    f"wait 5 s on average even without a slow start. Here that wait lies within the remaining {START_S - CRASH_AFTER_S} s "
    "of the start, and does not add to them. The peer does not throttle itself under load."
)


def compare_slow_starts(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
    default = _make_configuration()
    unthrottled = msgspec.structs.replace(default, properties={**default.properties, "load-threshold": "10000%"})
    with start_sides((DefaultQuorateStack(), DefaultPeerStack()), TWO, [default, unthrottled]) as sides:
        ours, theirs = take_turns(sides, min(repeat, REPEAT_MAX), _measure_crash, functools.partial(_reset, sides))
    name = f"Outage, nginx killed midway through an unrelated start of {START_S} s; defaults"
    yield [Row(name=name, unit="s", ours=ours, theirs=theirs, method=_METHOD)]


def _make_configuration() -> Configuration:
    web = web_group_configuration(TWO)
    delays = {"startdelay": str(START_S), "stopdelay": "0", "mondelay": "0"}
    slow = primitive("delay", "ocf:heartbeat:Delay", delays, [("start", "0s", f"{3 * START_S}s")])
    stopped = f'<meta_attributes id="slow-meta">{nvpairs("slow-meta", {"target-role": "Stopped"})}</meta_attributes>'
    return msgspec.structs.replace(
        web,
        resources=(*web.resources, f'<group id="slow">{stopped}{slow}</group>'),
        constraints=tuple(
            f'<rsc_location id="{group}-location" rsc="{group}" node="{node}" score="INFINITY"/>'
            for group, node in (("web", WEB_NODE), ("slow", SLOW_NODE))
        ),
    )


def _reset(sides: Sequence[Side]) -> None:
    """Let the slow resource finish its start, stop it, and clear the last crash."""
    restore(sides)
    for _, lab in sides:
        _set_slow_role(lab, "Stopped")
        lab.run(WEB_NODE, ["crm_resource", "--cleanup"])
    restore(sides)


def _set_slow_role(lab: Laboratory, role: str) -> None:
    options = ["--meta", "--set-parameter", "target-role", "--parameter-value", role]
    lab.run(WEB_NODE, ["crm_resource", "--resource", "slow", *options])


def _measure_crash(side: Side) -> float:
    stack, lab = side
    find_start_pids = functools.partial(lab.pids, SLOW_NODE, "heartbeat/Delay", "start")
    _set_slow_role(lab, "Started")
    stack.wait_until("the slow start has begun", find_start_pids)
    crash_at = boottime_ns() + CRASH_AFTER_S * 10**9
    time.sleep(CRASH_AFTER_S - CLIENT_LEAD_S)
    with outages.watch_service(lab) as node:
        time.sleep(max(0, crash_at - boottime_ns()) / 1e9)
        if not find_start_pids():
            raise StackError("the slow start was over before the crash")
        lab.signal(node, signal.SIGKILL, "nginx: ")
        time.sleep(0.2)  # A request that is answered after this has reached a new nginx.
        lab.await_answer(boottime_ns(), 2 * START_S)
        time.sleep(0.2)
        return outages.outage_seconds(lab, crash_at)
