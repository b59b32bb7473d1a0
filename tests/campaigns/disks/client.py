"""A client that changes the configuration now and then, and compares each answer with what the disks hold."""

from __future__ import annotations

from functools import partial

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.reply_codes import RC_IO_ERROR
from quorate.simulation import idle
from quorate.simulation.ground_truth import SimulatedDisk
from quorate.simulation.world import Violation
from tests.campaigns.crossed.cluster import CrossedCluster

WRITES_MAX = 6
ANSWER_NS_MAX = 8 * SECOND  # A disk counts as stalled after 5 s, and may have been slow before.


class WritingClient:
    """With `is_quiet`, nothing but the disks is wrong, so the answers must also be prompt and name a node."""

    answer_ns_max = ANSWER_NS_MAX

    def __init__(self, cluster: CrossedCluster, *, is_quiet: bool, must_succeed: bool) -> None:
        self._cluster, self._is_quiet, self._must_succeed = cluster, is_quiet, must_succeed
        self._rng = cluster.world.random_stream("disk-client")
        self._remaining_writes = self._rng.randint(0, WRITES_MAX)
        self._must_exist: dict[str, bool] = {}  # By id: the changes that a majority has stored, and the refused ones.

    def start(self) -> None:
        self._cluster.world.after(self._rng.randint(0, self._rng.choice((1, 8, 20)) * SECOND), self._write)

    def stop(self) -> None:
        self._remaining_writes = 0

    def _write(self) -> None:
        cluster = self._cluster
        if not self._remaining_writes:
            return
        self._remaining_writes -= 1
        self.start()
        if (node := cluster.pick_login_node()) is None:
            return
        serial, name = cluster.new_request("note")
        change = self._build_change(serial, name)
        cluster.world.note("client", f"writes {name} on {node}")
        cluster.ask(node, change, partial(self._on_answer, node, name, cluster.world.now))

    def _build_change(self, serial: int, name: str) -> protocol.CibChange:
        xml = f'<cluster_property_set id="{name}"/>'.encode()
        return protocol.CibChange(
            serial=serial, request=name, client="simulated", kind="create", section="crm_config", xml=xml
        )

    def _on_answer(self, node: str, name: str, asked_at: int, answer: protocol.Answer) -> None:
        cluster = self._cluster
        assert isinstance(answer, protocol.Reply)
        cluster.world.note("client", f"{name} ends with {answer.rc} {answer.message}")
        if answer.rc == 0:
            self._check_stored(node, name)
        elif answer.rc == RC_IO_ERROR:
            self._must_exist[name] = False
        if not self._is_quiet or answer.rc == 0:
            return
        if self._must_succeed:
            raise Violation("needless-failure", f"enough disks work, and {name} fails: {answer.message}")
        if cluster.world.now - asked_at > self.answer_ns_max or not any(
            peer in answer.message for peer in cluster.nodes
        ):
            raise Violation("bad-answer", f"{name} fails late, or without naming a node: {answer.message}")

    def _check_stored(self, node: str, name: str) -> None:
        nodes, manager = self._cluster.nodes, self._cluster.nodes[node].manager
        assert manager is not None
        holders = {peer for peer in nodes if has_change(nodes[peer].machine.disk, name)}
        if 2 * len(holders) > len(nodes):
            self._must_exist[name] = True
        elif not holders >= {node, *manager.situation.online}:
            raise Violation("not-on-disk", f"{name} is acknowledged, and is only on the disks of {sorted(holders)}")

    def check_outcomes(self) -> None:
        dc = idle.find_dc(self._cluster)
        assert dc is not None
        for name, must_exist in self._must_exist.items():
            if (dc.state.cib.find_id(name) is not None) != must_exist:
                raise Violation("lost-write" if must_exist else "false-refusal", f"the answer to {name} was wrong")


def has_change(disk: SimulatedDisk, name: str) -> bool:
    return any(f'id="{name}"'.encode() in data for data in (disk.cib or b"", *(record for _, record in disk.journal)))
