"""Simulation scenarios in which the DLM asks for a node to be fenced. They run only when they are requested by name.

All nodes have lockspaces. After a fault, a model of `dlm_stonith` asks until it is told that the failed node is off.
That answer must be true, it must come, and it must cost no other node or later boot. See `fencing_scenarios` for the
form of a scenario.
"""

from __future__ import annotations

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.storage import dlm
from quorate.simulation.faults.nodes import KillEngine
from quorate.simulation.faults.surroundings import Partition

from .run import SimulatedDay
from .scenarios import DailyScenario, lose_power

POLL_NS = 250 * MILLISECOND
ANSWER_TIMEOUT_NS = 90 * SECOND
AFTERMATH_MS = 30_000  # How long to watch for a second fencing after the answer.


class SimulatedDlmStonith:
    """The DLM on `node`, which has just seen `target` fail. It asks from `start` on, for as long as its node is up."""

    def __init__(self, day: SimulatedDay, node: str, target: str) -> None:
        self._day, self._node, self._target = day, node, target
        self._failed_at = day.world.now
        self._boots = {name: day.cluster.nodes[name].machine.boot_count for name in (node, target)}
        self._is_answered = False

    def has_ended(self, name: str) -> bool:
        """Return whether the boot that this node had at the time of the failure has ended."""
        machine = self._day.cluster.nodes[name].machine
        return not machine.is_on or machine.boot_count != self._boots[name]

    @property
    def is_waiting(self) -> bool:
        return not self._is_answered and not self.has_ended(self._node)

    def start(self) -> None:
        if not self.is_waiting:
            return
        cluster, world = self._day.cluster, self._day.world
        request = protocol.DlmFenceRequest(
            serial=cluster.new_request("dlm")[0],
            node_id=cluster.nodes[self._target].id,
            failed_ago_ms=(world.now - self._failed_at) // MILLISECOND,
        )
        cluster.ask(self._node, request, self._on_answer)
        world.after(POLL_NS, self.start)

    def _on_answer(self, answer: protocol.Answer) -> None:
        if not isinstance(answer, protocol.Reply) or answer.rc:
            return
        self._is_answered = True
        if not self.has_ended(self._target):
            self._day.fail(f"the DLM was told that {self._target} is off", "it still holds its locks", "two-owners")


def _create_lockspaces(day: SimulatedDay) -> tuple[str, str] | None:
    """Give all nodes lockspaces, and return two of them. Return None if the cluster is not fit for a scenario."""
    if day.cluster.remotes or not day.wait_healthy():
        return None
    for name in day.node_names:
        serial, request = day.cluster.new_request("lockspaces")
        attribute = dlm.LOCKSPACES_ATTRIBUTE
        day.cluster.ask(
            name, protocol.AttributeSet(serial=serial, request=request, name=attribute, value="1", private=True)
        )
    day.wait(1_000, 1_000)
    node, target = day.rng.sample(day.node_names, 2)
    return node, target


def _wait_for_answers(day: SimulatedDay, *programs: SimulatedDlmStonith) -> None:
    deadline = day.world.now + ANSWER_TIMEOUT_NS
    for program in programs:
        day.world.after(day.rng.randint(0, 1_500) * MILLISECOND if len(programs) == 1 else 0, program.start)
    while any(program.is_waiting for program in programs):
        if day.world.now > deadline:
            day.fail("the DLM has asked for a fencing", "its locks are still blocked", "dlm-blocked")
        day.wait(100, 100)
    day.wait(AFTERMATH_MS, AFTERMATH_MS)


def kill_dlm_daemon(day: SimulatedDay) -> str:
    """Kill dlm_controld on a node that stays a member. That node must be fenced, and no other."""
    if (nodes := _create_lockspaces(day)) is None:
        return ""
    node, target = nodes
    day.fencing_checker.forbid_fencing()
    day.fencing_checker.allow_fencing(target)
    _wait_for_answers(day, SimulatedDlmStonith(day, node, target))
    return f"dlm_controld is killed on {target}"


def kill_engine_under_lockspaces(day: SimulatedDay) -> str:
    """Kill a node's engine, and dlm_controld with it. The node must not be waited for, and is fenced even if it rejoins."""
    if (nodes := _create_lockspaces(day)) is None:
        return ""
    node, target = nodes
    day.fencing_checker.allow_fencing(target)
    program, manager = SimulatedDlmStonith(day, node, target), day.cluster.nodes[node].manager
    KillEngine(node=target).inject(day.cluster)
    for _ in range(60):
        day.wait(50, 50)
        if manager is not None and target in manager.situation.postponed_nodes:
            day.fail(f"{target} has lockspaces", "the cluster waits for its engine", "dlm-blocked")
    _wait_for_answers(day, program)
    return f"the engine of {target} is killed under its lockspaces"


def ask_after_reboot(day: SimulatedDay) -> str:
    """Cut a node's power, and let the DLM ask only when the node is back. Its new boot must not be fenced."""
    if (nodes := _create_lockspaces(day)) is None:
        return ""
    node, target = nodes
    program = SimulatedDlmStonith(day, node, target)
    lose_power(day, target, 3, 10)
    day.wait(40_000, 40_000)
    if day.wait_healthy():
        day.fencing_checker.forbid_fencing()
    _wait_for_answers(day, program)
    return f"{target} loses power, and the DLM asks late"


def split_pair(day: SimulatedDay) -> str:
    """Cut all cables between two nodes, whose DLMs then both ask. Exactly one node must survive.

    In half of the runs the cables are back before the cluster has fenced, because the fence device refuses until then.
    """
    if len(day.node_names) != 2 or (nodes := _create_lockspaces(day)) is None:
        return ""
    first, second = nodes
    programs = SimulatedDlmStonith(day, first, second), SimulatedDlmStonith(day, second, first)
    partition, device = Partition.isolating_all(day.cluster), day.cluster.fence_device
    day.fencing_checker.allow_fencing()
    partition.inject(day.cluster)
    heals_early = day.rng.random() < 0.5
    device.fail_probability = float(heals_early)
    day.wait(1_000, 1_500)
    if heals_early:
        day.wait(500, 1_000)
        partition.repair(day.cluster)
        day.wait(5_000, 5_000)
        device.fail_probability = 0.0
    _wait_for_answers(day, *programs)
    if programs[0].has_ended(first) and programs[0].has_ended(second):
        day.fail("the DLMs of both nodes asked for a fencing", "both nodes were fenced", "both-fenced")
    if not heals_early:
        partition.repair(day.cluster)
    return f"the cables are cut under the lockspaces{', and are soon back' if heals_early else ''}"


SCENARIOS: dict[str, DailyScenario] = {
    "dlm-killed": kill_dlm_daemon,
    "dlm-engine-killed": kill_engine_under_lockspaces,
    "dlm-asks-late": ask_after_reboot,
    "dlm-split": split_pair,
}
