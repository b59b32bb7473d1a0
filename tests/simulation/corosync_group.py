"""Nodes, checker and cluster for running `run_group_seed` on simulated Corosync, without real managers."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from quorate.core.corosync import interface
from quorate.core.corosync.machine import CorosyncGroup
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId
from quorate.simulation.engines.corosync import SimulatedCorosync
from quorate.simulation.network import Network
from quorate.simulation.world import Computer, World
from tests.campaigns.group.checkers import GroupChecker, ViewKey, _ManagerRun
from tests.campaigns.group.cluster import SOCKET_DELAY_NS, GroupCluster, Listener, StubManager

MachineFactory = Callable[[NodeId, int], CorosyncGroup]


class CorosyncNode:
    """A computer that runs Corosync and its engine. It is the counterpart of `campaigns.group.cluster.EngineNode`."""

    def __init__(
        self, world: World, corosync: SimulatedCorosync, node: int, token_ms: int, make_machine: MachineFactory
    ) -> None:
        self.world = world
        self.id = node
        self.computer = Computer(world, f"n{node}")
        self.listener: Listener = lambda event: None
        self.engine = None  # this node has no embedded engine
        self.machine: CorosyncGroup | None = None
        self.reports: dict[str, int] = {}
        self._corosync = corosync
        self._token_ms = token_ms
        self._make_machine = make_machine
        self._client = 0
        corosync.add(self)
        corosync.network.attach(node, lambda link, source, data: None)

    @property
    def is_up(self) -> bool:
        return self.computer.is_on

    @property
    def is_corosync_running(self) -> bool:
        return self.computer.is_on and not self.computer.is_paused

    @property
    def engine_run(self) -> int:
        return self.computer.boot_count if self.computer.is_on else 0

    def start(self) -> None:
        self.computer.switch_on()
        self.machine = self._make_machine(NodeId(self.id), self._token_ms)
        self._tick_at = self.world.now
        self._tick()
        self._corosync.on_started(self.id)
        self.handle(interface.CorosyncFound())

    def crash(self) -> None:
        self._end("CRASH", orderly=False)

    def stop(self) -> None:
        self._end("STOP", orderly=True)

    def _end(self, how: str, orderly: bool) -> None:
        self.computer.crash()
        self.machine = None
        self._corosync.on_exited(self.id, orderly)
        self.world.note(self.computer.name, how)

    def send_request(self, request: group.EngineRequest) -> None:
        life = self.computer.boot_count

        def arrive() -> None:
            if self.computer.boot_count == life:
                self.computer.receive(lambda: self.handle(interface.ManagerRequest(request=request)))

        self.world.after(SOCKET_DELAY_NS, arrive)

    def on_manager_gone(self, cause: str) -> None:
        self.computer.receive(lambda: self.handle(interface.ManagerGone(cause=cause)))

    def on_group_event(self, event: interface.Event, client: int) -> None:
        def arrive() -> None:
            if self._client == client:
                self.handle(event)
                self.handle(interface.GroupStreamDrained())

        self.computer.receive(arrive)

    def on_quorum_event(self, event: interface.Event) -> None:
        self.computer.receive(lambda: self.handle(event))

    def _tick(self) -> None:
        """Run the driver's periodic timer, which detects that this computer was paused."""
        gap = self.world.now - self._tick_at
        self._tick_at = self.world.now + 50 * MILLISECOND
        if gap > self._token_ms * MILLISECOND // 2:
            self.handle(interface.ProcessPaused(gap_ms=gap // MILLISECOND))
        self.computer.set_timer("driver", self._tick_at, self._tick)

    def handle(self, event: interface.Event) -> None:
        gap = self.world.now - self._tick_at
        if gap > self._token_ms * MILLISECOND // 2:
            self._tick()  # report the pause before any other event
        events: deque[interface.Event] = deque([event])
        while events and self.machine is not None:
            for effect in self.machine.handle(events.popleft(), self.world.now):
                self._carry_out(effect, events)

    def _carry_out(self, effect: interface.Effect, events: deque[interface.Event]) -> None:
        match effect:
            case interface.SendMulticast(data=data):
                events.append(interface.MulticastResult(accepted=self._corosync.multicast(self.id, data)))
            case interface.ToManager(event=event):
                self.listener(group.decode_event(group.encode(event)))
            case interface.SetTimer(name=name, at=at):
                self.computer.set_timer(name, at, lambda: self.handle(interface.TimerFired(name=name)))
            case interface.CancelTimer(name=name):
                self.computer.cancel_timer(name)
            case interface.JoinGroup():
                self._client += 1
                self._corosync.join(self.id, self._client)
            case interface.LeaveGroup():
                self._client += 1
                self._corosync.leave(self.id)
            case interface.EngineReport(code=code, fields=fields):
                self.reports[code] = self.reports.get(code, 0) + 1
                self.world.note(self.computer.name, code + " " + " ".join(f"{k}={v}" for k, v in fields))


class CorosyncChecker(GroupChecker):
    """The group layer's checker, relaxed for Corosync: the last messages of a view may be ordered differently per
    partition.

    Corosync sends messages that were queued in the old ring in the new one, before it announces that ring. Nodes that
    stay together, or are together at the end, must still have delivered exactly the same messages.
    """

    def __init__(self, world: World, network: Network, token_ns: int) -> None:
        super().__init__(world, network, token_ns)
        self._seen: dict[tuple[ViewKey, int, int], list[str]] = {}

    def _on_view(self, node: int, run: _ManagerRun, view: group.View) -> None:
        former = run.view
        if former is not None and view.id.minor > former.id.minor + 1 and view.transitional == (node,):
            run.view = None  # the others moved on while it was paused, so it has no previous view
        super()._on_view(node, run, view)

    def _check_entry(self, node: int, run: _ManagerRun, key: ViewKey, entry: str) -> None:
        self._seen.setdefault((key, node, run.run_number), []).append(entry)

    def _compare_view_transitions(
        self,
        node: int,
        run: _ManagerRun,
        view: group.View,
        key: ViewKey,
        previous_view: group.View | None,
        position: int | None,
    ) -> None:
        super()._compare_view_transitions(node, run, view, key, previous_view, None)
        mine = self._view_transitions[key][node]
        for other in mine.transitional:
            theirs = self._view_transitions[key].get(int(other))
            if theirs is not None and other != node:
                self._compare(mine.previous_view, (node, run.run_number), (int(other), theirs.run_number))

    def _compare(self, key: ViewKey, one: tuple[int, int], other: tuple[int, int]) -> None:
        """Compare what two nodes saw since the last membership change of a view that both stayed in until its end."""
        ends = [_since_last_change(self._seen.get((key, *each), [])) for each in (one, other)]
        if ends[0] != ends[1]:
            self._fail(one[0], f"{one[0]} and {other[0]} were in view {key} to its end and saw different messages")

    def check_idle(self) -> None:
        super().check_idle()
        runs = [(node, run) for node, run in sorted(self._manager_runs.items()) if run.view is not None]
        for node, run in runs[1:]:
            first, first_run = runs[0]
            assert run.view is not None
            if first_run.view == run.view or first_run.view is None or first_run.view.id == run.view.id:
                key = (run.view.id.counter, run.view.id.coordinator)
                self._compare(key, (node, run.run_number), (first, first_run.run_number))


def _since_last_change(entries: list[str]) -> list[str]:
    changes = [index for index, entry in enumerate(entries) if entry.startswith("view ")]
    return entries[changes[-1] :] if changes else entries


class CorosyncCluster(GroupCluster):
    """A cluster of nodes on simulated Corosync, with stub managers and `CorosyncChecker`."""

    def __init__(
        self,
        seed: int | str,
        nodes: int,
        *,
        token_ms: int = 1000,
        links: tuple[str, ...] = ("lan",),
        make_machine: MachineFactory = CorosyncGroup,
    ) -> None:
        self.world = World(seed)
        self.network = Network(self.world, tuple(link for link in links if not link.startswith("serial")))
        self.token_ns = token_ms * MILLISECOND
        self.checker = CorosyncChecker(self.world, self.network, self.token_ns)
        self.corosync = SimulatedCorosync(self.world, self.network, self.token_ns)
        made = {n: CorosyncNode(self.world, self.corosync, n, token_ms, make_machine) for n in range(1, nodes + 1)}
        self.nodes = made  # type: ignore[assignment]
        self.managers = {n: StubManager(node, self.checker) for n, node in made.items()}  # type: ignore[arg-type]
