"""Test the invariants of application groups under random faults, and that they catch mutants."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.groups import machine
from quorate.core.groups.machine import GroupLayer
from quorate.model.engine import applications, group
from quorate.model.ids import SECOND, NodeId
from tests.unit.core.groups.stations import Cluster, Program, Station


class Chaos:
    """Clients that join, send and leave while nodes crash, managers restart and the network partitions."""

    def __init__(self, seed: int) -> None:
        self.cluster = Cluster(f"groups-{seed}", 4)
        self.random = self.cluster.world.random_stream("chaos")
        for station in self.cluster.stations.values():
            station.start()
        self.cluster.run(4)

    def live(self) -> list[Program]:
        return [program for program in self.cluster.programs.values() if not program.ended]

    def once(self) -> None:
        """Inject a few faults in quick succession, and keep sending until their view changes are over."""
        for node, station in self.cluster.stations.items():
            if station.engine.is_up and self.random.random() < 0.9:
                self.cluster.program(node, "g")
        for _ in range(self.random.choice((1, 2, 3))):
            self.fault(
                self.random.choice(("join", "again", "again", "manager", "crash", "part", "part", "heal", "heal"))
            )
            self.talk(self.random.choice((1, 3, 40)))
        self.talk(self.random.choice((10, 150, 400)))

    def talk(self, rounds: int) -> None:
        for number in range(rounds):
            for program in self.live():
                if not program.held and (number + program.number) % 3 == 0:
                    self.cluster.say(program)
            if number % 40 == 7 and self.random.random() < 0.3:
                self.fault("again")
            self.cluster.run(0.004)

    def fault(self, kind: str) -> None:
        cluster, rng = self.cluster, self.random
        node = rng.randint(1, 4)
        station = cluster.stations[node]
        if kind == "join" and station.engine.is_up:
            cluster.program(node, rng.choice(("g", "h")))
        elif kind in ("leave", "again") and self.live():
            program = rng.choice(self.live())
            cluster.leave(program)
            if kind == "again":
                cluster.program(program.node, program.name)
        elif kind == "manager" and station.engine.is_up:
            station.drop_manager()
            cluster.world.after(rng.choice((1, SECOND)), lambda: station.join() if station.engine.is_up else None)
        elif kind == "crash" and station.engine.is_up and rng.random() < 0.5:
            station.crash()
            cluster.world.after(rng.randint(1, SECOND), station.start)
        elif kind == "part":
            partition = tuple(n for n in cluster.ids if rng.random() < 0.5)
            cluster.network.partition(partition, tuple(n for n in cluster.ids if n not in partition))
        elif kind == "heal":
            cluster.network.heal()


def check(programs: list[Program]) -> None:
    contents: dict[tuple[str, applications.GroupViewId], tuple[str, ...]] = {}
    epochs: dict[tuple[str, applications.GroupViewId], dict[str, tuple[list[bytes], applications.GroupView]]] = {}
    for program in programs:
        last = None
        received: list[bytes] = []
        fates: list[int] = []
        for event in program.told:
            if isinstance(event, applications.GroupView):
                assert last is None or event.id > last.id, "views grow"
                me = f"n{program.node}"
                assert event.node == me and me in event.members and me in event.transitional_members
                assert set(event.transitional_members) <= set(event.members)
                assert contents.setdefault((program.name, event.id), event.members) == event.members
                if last is not None:
                    epochs.setdefault((program.name, last.id), {})[me] = (received, event)
                last, received = event, []
            elif isinstance(event, applications.GroupMessage):
                assert last is not None and event.sender in last.members
                received.append(event.payload)
                fates += [event.token] if event.token is not None else []
            elif isinstance(event, applications.GroupMessageLost):
                fates.append(event.token)
        assert len(set(fates)) == len(fates), "one fate for each"
        if not program.ended:
            assert sorted(fates) == list(range(1, program.sent + 1)), "and for all"
        payloads = program.payloads
        assert len(set(payloads)) == len(payloads), "at most once"
        for sender in {payload.split(b"/")[0] for payload in payloads}:
            own = [int(payload.split(b"/")[1]) for payload in payloads if payload.split(b"/")[0] == sender]
            assert own == sorted(own), "first in, first out"
    for members in epochs.values():
        for node, (received, following) in members.items():
            for other, (received_there, following_there) in members.items():
                if following.id == following_there.id and other in following.transitional_members:
                    assert node in following_there.transitional_members and received == received_there


@pytest.mark.parametrize("seed", range(3))
def test_groups_agree_under_faults(seed: int) -> None:
    assert whole_run(seed) == [("n1", "n2", "n3", "n4")] * 4


class Forgetful(GroupLayer):
    """Mutant: a voided message is not sent again."""

    def _requeue(self, submission: machine._Submission) -> None:
        pass


class OutOfOrder(GroupLayer):
    """Mutant: a voided message is requeued behind the waiting ones."""

    def _requeue(self, submission: machine._Submission) -> None:
        super()._requeue(msgspec.structs.replace(submission, message_number=1 << 60))


class Hasty(GroupLayer):
    """Mutant: the first roster already settles a view."""

    def _on_roster(self, sender: NodeId, roster: applications.Roster) -> None:
        self._awaited_rosters &= {sender}
        super()._on_roster(sender, roster)


class Silent(GroupLayer):
    """Mutant: a node that joins a settled view does not learn its existing members."""

    def _on_view_changed(self, view: group.View) -> None:
        if self._roster_view_id is not None:
            view = msgspec.structs.replace(view, transitional=view.members)
        super()._on_view_changed(view)


@pytest.mark.parametrize(("layer", "shown_by"), [(Forgetful, 2), (OutOfOrder, 1), (Hasty, 0), (Silent, 1)])
def test_the_checks_bite(layer: type[GroupLayer], shown_by: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """`shown_by` is a seed that exposes the mutant in the current code. After a change, another seed may be needed."""
    names = {NodeId(n): f"n{n}" for n in range(1, 5)}
    monkeypatch.setattr(Station, "fresh", lambda self: layer(NodeId(self.node), names))
    assert any(notices(seed) for seed in (shown_by, *range(12))), layer.__doc__


def notices(seed: int) -> bool:
    try:
        whole_run(seed)
    except (AssertionError, IndexError, KeyError):
        return True
    return False


def whole_run(seed: int) -> list[tuple[str, ...]]:
    """Run faults and then a quiet phase, and check the invariants. Return each client's final list of members."""
    chaos = Chaos(seed)
    for _ in range(10):
        chaos.once()
    cluster = chaos.cluster
    cluster.network.heal()
    cluster.run(40)
    for node in cluster.ids:
        if not any(program.node == node and program.name == "g" for program in chaos.live()):
            cluster.program(node, "g")
    cluster.run(10)
    rest = [program for program in chaos.live() if program.name == "g"]
    assert [program.members for program in rest] == [("n1", "n2", "n3", "n4")] * 4
    for program in rest:
        cluster.say(program, b"%d/%d" % (program.number, program.sent + 1))
    cluster.run(4)
    assert all(program.payloads[-4:] == rest[0].payloads[-4:] for program in rest)
    check(list(cluster.programs.values()))
    return [program.members for program in rest]
