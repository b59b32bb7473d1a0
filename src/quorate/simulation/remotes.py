"""Simulated remote nodes: a machine that runs `quorate remote`, and the connections over which the members' managers
control it.

This module makes no cluster decisions. `SimulatedRemote` drives `core/remotes/node` as the daemon does, with the agents
of the simulated cluster. `RemoteCalls` carries the messages of both ends, in order and with a delay, as long as the
machine's network cable is plugged in and both processes are alive. The manager's events and effects name a connection a
"call".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.remotes import RemoteNode
from quorate.core.remotes.node import LetRemoteStop, RemoteOutput, SendToHost
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.model.messages import protocol, remote

from .feeder import SimulatedFeeder
from .ground_truth import START_NS, SimulatedMachine, SimulatedProcess
from .node import SimulatedNode, Surroundings

DELAY_NS = 200_000
RETRY_NS = SECOND  # the time after which the kernel retries a connection attempt
CONNECT_NS, SILENCE_NS = 2 * SECOND, 5 * SECOND  # as in `host/remote/link`
RESTART_NS = SECOND  # the restart delay of systemd
_EMPTY_STATE = ev.StoredState(promised=0, position=Position(0, 0), cib=None)


class RemoteSurroundings(Surroundings, Protocol):
    """The interface that remote nodes and their connections need from the simulated cluster."""

    @property
    def nodes(self) -> Mapping[str, SimulatedNode]: ...
    @property
    def remotes(self) -> Mapping[str, SimulatedRemote]: ...
    @property
    def remote_calls(self) -> RemoteCalls: ...


class SimulatedRemote(SimulatedNode):
    """A remote node. It has no engine, and `daemon` takes the place of the manager."""

    def __init__(self, machine: SimulatedMachine, cluster: RemoteSurroundings) -> None:
        self.machine = machine
        self.environment = self.cluster = cluster
        self.runner = cluster.runner_for(self)
        self.manager = None
        self.feeder = SimulatedFeeder(
            cluster.world, self, watchdog_ms=0
        )  # The watchdog feeder never receives instructions here, so it refuses no start.
        self.engine_process, self.manager_process = SimulatedProcess(), SimulatedProcess()
        self.departed = self.gave_up = False
        self.daemon: RemoteNode | None = None
        self.is_plugged = True
        self._off_ns: int | None = (
            0  # how long it stays off once the cluster has released it; None: only the daemon exits
        )
        self._daemon_start_count = 0
        self._wall_reported = 0

    def boot(self) -> None:
        if not self.machine.is_on and not self.is_unplugged:
            self.machine.power_on()
            self.departed = False
            self._start_daemon_later(START_NS)

    def power_off(self) -> None:
        was_on = self.machine.is_on
        self.machine.power_off(self.environment.world.now)
        self._terminate_process(self.manager_process)
        self.daemon = None
        if was_on:
            self.cluster.remote_calls.on_unreachable(self)
            self.environment.notify(lambda observer: observer.on_power_lost(self.name))

    def kill_daemon(self) -> None:
        """Kill the daemon (kill -9) and restart it. Services keep running, and agents become orphans."""
        if self.daemon is not None:
            self._terminate_process(self.manager_process)
            self.daemon = None
            self.cluster.remote_calls.on_process_died(self)
            self._start_daemon_later(RESTART_NS)

    def reboot(self, off_ns: int) -> None:
        """Reboot the machine as its administrator does. The cluster moves the services away first."""
        if self.daemon is not None:
            self._off_ns = off_ns
            self.execute(self.daemon.leave())

    def stop_daemon(self) -> None:
        """Stop the daemon as `systemctl stop` does. The cluster moves the services away first, and the machine stays
        on.
        """
        if self.daemon is not None and not self.daemon.is_leaving:
            self._off_ns = None
            self.execute(self.daemon.leave())

    @property
    def is_leaving(self) -> bool:
        return self.daemon is not None and self.daemon.is_leaving

    def start_software(self) -> None:
        if self.departed:
            self.departed = False
            self._start_daemon_later(START_NS)

    def _start_daemon_later(self, delay: int) -> None:
        boot = self.machine.boot
        self.environment.world.after(delay, lambda: self._start_daemon(boot))

    def _start_daemon(self, boot: int) -> None:
        if not self.machine.is_on or self.machine.boot != boot or self.daemon is not None:
            return
        self.runner.kill_orphans()
        self._daemon_start_count += 1
        process = self.manager_process
        process.run, process.alive = process.run + 1, True
        self.daemon = RemoteNode(self.name, self.machine.boot_id, f"{self.name}-run{self._daemon_start_count}")
        started = ev.Started(boot_id="", incarnation=0, stored=_EMPTY_STATE, wall=self.wall, facts=self.machine.facts)
        self.execute(self.daemon.handle(started, self.environment.world.now))

    def _terminate_process(self, process: SimulatedProcess) -> None:
        process.alive = False
        process.run += 1
        process.timers.clear()

    def deliver(self, event: ev.Outer) -> None:
        """Pass an event from an agent or a timer to the daemon, and execute its outputs."""
        if self.daemon is None or isinstance(event, ev.FeederReported | ev.FileRead | ev.RemoteHeard | ev.RemoteLost):
            return
        now, wall = self.environment.world.now, self.wall
        if wall != self._wall_reported:
            self._wall_reported = wall
            self.execute(self.daemon.handle(ev.WallClock(wall=wall), now))
        self.execute(self.daemon.handle(event, now))

    def execute(self, outputs: Sequence[RemoteOutput]) -> None:
        for output in outputs:
            match output:
                case SendToHost(message=message):
                    self.cluster.remote_calls.send_from_remote(self, message)
                case LetRemoteStop() if self._off_ns is None:
                    self._terminate_process(self.manager_process)
                    self.daemon, self.departed = None, True
                    self.cluster.remote_calls.on_process_died(self)
                    return
                case LetRemoteStop():
                    self.power_off()
                    self.environment.world.after(self._off_ns or 0, self.boot)
                    return
                case fx.Report():
                    self.environment.observe(self.name, output)
                case _:
                    self._execute_effect(output)

    def set_promotion_score(self, effect: fx.RunAgent, score: str | None) -> None:
        machine = (
            effect.meta.get("physical_host", "") if effect.meta.get("container_attribute_target") == "host" else ""
        )
        self.set_attribute("score", "master-" + effect.resource.partition(":")[0], score, machine)

    def set_attribute(self, purpose: str, name: str, value: str | None, node: str = "") -> None:
        """Set an attribute through the connected cluster node, or do nothing if there is none.

        `node` names the owner of the attribute, if that is another node.
        """
        host = self.cluster.nodes.get(self.daemon.host) if self.daemon is not None else None
        if host is not None:
            serial, request = self.environment.new_request(purpose)
            host.ask(
                serial,
                protocol.AttributeSet(serial=serial, request=request, name=name, value=value, node=node or self.name),
            )


class RemoteCall(msgspec.Struct, eq=False):
    """One connection from a manager to a remote node."""

    caller: SimulatedNode
    remote_node: SimulatedRemote = msgspec.field(name="far")
    number: int
    manager_run: int = msgspec.field(
        name="run"
    )  # the run of the caller's manager; a later run knows nothing of this connection
    daemon_run: int  # the run of the remote daemon, likewise
    is_session: bool = False  # this is the connection over which the remote node is controlled
    is_closed: bool = msgspec.field(default=False, name="is_over")


class RemoteCalls:
    """All connections to remote nodes. `execute_effect` executes the managers' effects on them."""

    def __init__(self, cluster: RemoteSurroundings) -> None:
        self._cluster = cluster
        self._calls: list[RemoteCall] = []

    def execute_effect(self, caller: SimulatedNode, effect: fx.CallRemote | fx.ToRemote | fx.HangUp) -> None:
        open_call = next(
            (call for call in self._calls if call.caller is caller and call.remote_node.name == effect.node), None
        )
        match effect:
            case fx.CallRemote():
                if open_call is not None:
                    self._close(open_call)
                self._connect(caller, effect)
            case fx.ToRemote() if open_call is not None:
                self._schedule(open_call, lambda: self._deliver_to_remote(open_call, effect.message))
            case fx.HangUp() if open_call is not None:  # after the messages in flight
                self._schedule(open_call, lambda: self._close(open_call))
            case _:
                pass

    def _schedule(self, call: RemoteCall, action: object) -> None:
        def run() -> None:
            if not call.is_closed and call.remote_node.is_plugged and callable(action):
                action()

        self._cluster.world.after(DELAY_NS, run)

    def _connect(self, caller: SimulatedNode, effect: fx.CallRemote, retry_run: int | None = None) -> None:
        """Open a connection.

        An unreachable node is tried twice. On the second attempt, `retry_run` identifies the run of the manager process
        that made the first.
        """
        run = caller.manager_process.run
        if retry_run not in (None, run):
            return
        remote_node = self._cluster.remotes.get(effect.node)

        def fail(cause: str) -> None:
            if caller.manager_process.run == run:
                caller.deliver(ev.RemoteLost(node=effect.node, call=effect.call, cause=cause))

        if remote_node is None or not remote_node.is_plugged or not remote_node.machine.is_on:
            if retry_run is not None:
                self._cluster.world.after(CONNECT_NS - RETRY_NS, lambda: fail("no answer"))
            else:
                self._cluster.world.after(RETRY_NS, lambda: self._connect(caller, effect, run))
        elif remote_node.daemon is None:
            self._cluster.world.after(DELAY_NS, lambda: fail("Connection refused"))
        else:
            call = RemoteCall(caller, remote_node, effect.call, run, remote_node.manager_process.run)
            self._calls.append(call)
            greeting = remote_node.daemon.greeting
            self._schedule(call, lambda: self._deliver_to_caller(call, greeting))

    def _deliver_to_caller(self, call: RemoteCall, message: remote.FromRemote) -> None:
        if call.caller.manager_process.run == call.manager_run:
            call.caller.deliver(ev.RemoteHeard(node=call.remote_node.name, call=call.number, message=message))

    def _deliver_to_remote(self, call: RemoteCall, message: remote.ToRemote) -> None:
        remote_node, now = call.remote_node, self._cluster.world.now
        if remote_node.daemon is None or remote_node.manager_process.run != call.daemon_run:
            return
        if not isinstance(message, remote.Begin):
            if call.is_session:
                remote_node.execute(remote_node.daemon.on_message(message, now))
            return
        outputs = remote_node.daemon.on_begin(message, now)
        first_output = outputs[0]
        if isinstance(first_output, SendToHost) and isinstance(first_output.message, remote.CallerRefused):
            refusal = first_output.message
            self._schedule(call, lambda: self._deliver_to_caller(call, refusal))
            return
        old_session = self._session_of(remote_node)
        call.is_session = True
        if old_session is not None and old_session is not call:
            old_session.is_session = False
            refusal = remote.CallerRefused(reason="another node serves it")
            self._schedule(old_session, lambda: self._deliver_to_caller(old_session, refusal))
        remote_node.execute(outputs)

    def _session_of(self, remote_node: SimulatedRemote) -> RemoteCall | None:
        return next((call for call in self._calls if call.remote_node is remote_node and call.is_session), None)

    def send_from_remote(self, remote_node: SimulatedRemote, message: remote.FromRemote) -> None:
        call = self._session_of(remote_node)
        if call is not None:
            self._schedule(call, lambda: self._deliver_to_caller(call, message))

    def _close(self, call: RemoteCall, cause: str = "") -> None:
        """Close a connection. `cause` says why the caller loses it, and is "" if the caller closed it."""
        if call.is_closed:
            return
        call.is_closed = True
        self._calls.remove(call)
        remote_node = call.remote_node
        if call.is_session and remote_node.daemon is not None and remote_node.manager_process.run == call.daemon_run:
            remote_node.execute(remote_node.daemon.on_session_lost(self._cluster.world.now))
        if cause and call.caller.manager_process.run == call.manager_run:
            call.caller.deliver(ev.RemoteLost(node=remote_node.name, call=call.number, cause=cause))

    def on_process_died(self, node: SimulatedNode) -> None:
        """Close the connections of a process that has died. Its kernel notifies the other end."""
        for call in [call for call in self._calls if node in (call.caller, call.remote_node)]:
            self._close(call, "the connection was closed")

    def on_unreachable(self, node: SimulatedNode) -> None:
        """Time out the connections of a machine that has lost its power or its cable. The other end notices only the
        silence.
        """
        for call in [call for call in self._calls if node in (call.caller, call.remote_node)]:
            self._cluster.world.after(SILENCE_NS, lambda call=call: self._on_silence_timeout(call, node))  # type: ignore[misc]

    def _on_silence_timeout(self, call: RemoteCall, node: SimulatedNode) -> None:
        is_back = isinstance(node, SimulatedRemote) and node.is_plugged and node.manager_process.run == call.daemon_run
        if not is_back:
            self._close(call, "it is silent")
