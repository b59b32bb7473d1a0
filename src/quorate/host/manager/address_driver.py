"""Drives the address table (`core/addresses`) in the manager's loop, and so executes `ocf:quorate:address`.

The driver sits in front of the agent runner. It takes the actions that the table executes, and passes on all others.
Until a virtual IP is configured it has no table and no socket.

The watch over IPaddr2's addresses is optional. While the cluster has no `ocf:quorate:address`, an internal error
switches that watch off. Otherwise it ends the manager, whose successor adopts the addresses.
"""

from __future__ import annotations

import socket
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Protocol, assert_never

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.addresses import interface as io
from quorate.core.addresses.planner import AddressPlanner
from quorate.core.addresses.table import AddressTable
from quorate.core.manager import Manager
from quorate.host import clock
from quorate.host.addresses.local import AddressError, KernelUnreadable, LocalAddresses, heartbeat_addresses
from quorate.host.addresses.memory_file import MemoryFile
from quorate.host.addresses.wire import GroupNotJoined, PacketListener, PacketSender
from quorate.host.agents.results import reason_fields
from quorate.host.engine.carrier import open_netlink_monitor
from quorate.host.event_loop.optional_parts import OptionalPartGuard
from quorate.host.event_loop.timers import Loop, Timer
from quorate.host.linux import netlink
from quorate.host.places import Places
from quorate.model.addresses.parameters import AddressParameterError, AddressParameters, parse_address_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.bounded import put_bounded
from quorate.model.dates.zones import LocalTime
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_CONFIGURED
from quorate.model.settings import SerialLink, Settings

from .agent_times import AgentRunnerProtocol
from .own_attributes import AttributePublisher

GAP_MIN_NS = 20 * MILLISECOND  # between two plans, and between a tick and one that the kernel's notices cause
_RETRY_NS = 100 * MILLISECOND  # after the kernel's addresses could not be read
_GAP_PER_TICK_TIME = 4  # With thousands of entries that keep changing, the notices must not use up the manager's time.
_DEAF_NS = 30 * SECOND  # how long the driver does without probes after it could not listen
_NOTICES_PER_READ = 64
_DRAIN_NS = 100 * MILLISECOND  # After an overflow, the kernel drops notices until the socket has been emptied.
_ASSUMED_MOVE_GAP_NS = 5 * SECOND  # so that constant overflows do not flood the network with announcements

_LOGGED_FAILURES_MAX = 4096


class PlanSource(Protocol):
    """What the driver needs to know about the cluster."""

    link_ips: tuple[str, ...]  # this node's address on each heartbeat link; "" for a serial one

    def apply_settings(self, settings: Settings) -> None: ...

    def is_up_to_date(self) -> bool:
        """Return whether the last plan is known to hold, which is much quicker than making one."""

    def changed_plan(self) -> io.AddressPlan | None:
        """Return the current plan, or None if it equals the last one."""


class ManagerPlans:
    """The source of the plans in a running manager."""

    def __init__(self, manager: Manager, settings: Settings) -> None:
        self._manager, self._planner = manager, AddressPlanner(settings.node)
        self.apply_settings(settings)

    def apply_settings(self, settings: Settings) -> None:
        self._ids = {node.name: node.id for node in settings.nodes}
        self._token_ms = settings.token_ms
        self.link_ips = tuple(
            "" if isinstance(link, SerialLink) else link.addresses.get(settings.node, "") for link in settings.my_links
        )

    def is_up_to_date(self) -> bool:
        return self._planner.is_up_to_date(self._manager.state, self._manager.situation, self._token_ms, clock.wall())

    def changed_plan(self) -> io.AddressPlan | None:
        manager = self._manager
        now = LocalTime(clock.wall(), manager.local_time.zone)
        return self._planner.changed_plan(manager.state, manager.situation, self._ids, self._token_ms, now)


class _RunningAction(msgspec.Struct):
    started_at: int  # wall-clock seconds
    started_ns: int
    timeout: Timer | None = None
    has_timed_out: bool = False
    read_error: KernelUnreadable | None = None  # why it has not been passed to the table yet


class AddressDriver:
    """Executes what the address table decides. Call `wrap` before any other method.

    `log` gets a severity, a code and fields.
    """

    def __init__(
        self,
        loop: Loop,
        plans: PlanSource,
        paths: Places,
        log: Callable[[str, str, dict[str, str]], None],
        guard: OptionalPartGuard,
    ) -> None:
        self._loop, self._plans, self._log, self._guard = loop, plans, log, guard
        self._memory_file = MemoryFile(paths.state_dir, self._warn_of_memory_file)
        self._memories = self._memory_file.load()
        self._addresses = LocalAddresses()
        self._sender = PacketSender(self._addresses)
        self._listener = PacketListener(loop, self._addresses, partial(self._enter, self._receive_packets))
        self._notices: socket.socket | None = None
        self._table: AddressTable | None = None
        self._plan: io.AddressPlan | None = None
        self._actions: dict[str, _RunningAction] = {}
        self._outputs: deque[Callable[[], None]] = deque()  # results and log entries that wait for the loop
        self._failures: dict[tuple[str, str], str] = {}  # the last logged error, by log code and subject
        self._plan_timer: Timer | None = None
        self._tick_timer: Timer | None = None
        self._tick_timer_at: int | None = None
        self._planned_at = self._ticked_at = self._retry_at = self._deaf_until = 0
        self._notice_gap_ns = GAP_MIN_NS
        self._noticed_tick_at: int | None = None
        self._assume_move_at: int | None = None  # set if the notice of a bond's failover may have been lost
        self._next_assumed_move_at = 0
        self._is_essential = False  # the cluster has an `ocf:quorate:address`
        self._is_closed = False

    def wrap(self, runner: AgentRunnerProtocol, deliver: Callable[[ev.Event], None]) -> AddressDriver:
        """Pass other actions to `runner`, and events for the manager to `deliver`, which must queue them."""
        self._runner, self._deliver = runner, deliver
        return self

    def apply_settings(self, settings: Settings) -> None:
        self._plans.apply_settings(settings)
        self._addresses.protected_ips = heartbeat_addresses(settings)

    def perform(self, effect: fx.RunAgent | fx.RunFenceAgent | fx.KillAgent | fx.LoadMetadata) -> None:
        if isinstance(effect, fx.KillAgent) and effect.key in self._actions:
            self._enter(self._kill, effect.key)
            return
        if (
            isinstance(effect, fx.RunAgent)
            and f"{effect.agent_class}:{effect.provider}:{effect.agent}" == ADDRESS_AGENT
        ):
            self._is_essential = True
            self._enter(self._replan)
            if self._table is not None and self._table.executes(effect):
                self._enter(self._execute, effect)
                return
        self._runner.perform(effect)

    def on_state_changed(self) -> None:
        """Follow the manager's state, now or after a short gap."""
        if self._plan_timer is not None or self._is_closed:
            return
        if not self._guard.is_disabled and self._plans.is_up_to_date():
            return
        wait_ns = self._planned_at + GAP_MIN_NS - clock.now()
        if wait_ns > 0:
            self._plan_timer = self._loop.call_later(wait_ns / SECOND, self._enter, self._replan)
        else:
            self._enter(self._replan)

    def stop(self) -> None:
        """Stop working. The addresses stay as they are."""
        self._is_closed = True
        self._drop_table()
        for timer in (self._plan_timer, *(action.timeout for action in self._actions.values())):
            if timer is not None:
                timer.cancel()

    def close(self) -> None:
        self.stop()
        self._memory_file.close()
        self._runner.close()

    def _enter(self, step: Callable[..., None], *arguments: object) -> None:
        """Run a step from the loop. Afterwards pass on its outputs, and set the timer."""
        if self._is_closed:
            return
        with self._guarded():
            step(*arguments)
            self._listen()
            self._set_tick_timer()
        while self._outputs:
            self._outputs.popleft()()

    @contextmanager
    def _guarded(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            if self._is_essential:
                raise
            self._guard.disable(error)
            self._drop_table()
            for name in self._plan.published if self._plan is not None else ():
                self._perform(io.Publish(name=name, value=None))

    def _drop_table(self) -> None:
        self._table = None
        self._set_tick_timer()
        self._listener.close()
        self._sender.close()
        self._close_notices()

    # Plans and ticks

    def _replan(self) -> None:
        if self._plan_timer is not None:
            self._plan_timer.cancel()
            self._plan_timer = None
        if self._guard.is_disabled and not self._is_essential:
            return
        self._planned_at = clock.now()
        plan = self._plans.changed_plan() or (self._plan if self._table is None else None)
        if plan is None:
            return
        self._plan = plan
        own_addresses = tuple(address for address in plan.addresses if not address.is_stock)
        self._is_essential |= bool(own_addresses)
        if self._guard.is_disabled:
            plan = msgspec.structs.replace(plan, addresses=own_addresses)
        if self._table is not None:
            self._handle(plan)
        elif plan.addresses or plan.published:
            self._table = AddressTable(plan, self._memories, clock.now())
        else:
            return
        self._addresses.virtual_ips = frozenset(parameters.ip for parameters in self._table.watched_addresses.values())
        self._watch_notices(self._table.watched_addresses)
        self._tick()

    def _tick(self) -> None:
        try:
            self._observe_all()
        except KernelUnreadable as error:
            self._on_unreadable(error)

    def _on_unreadable(self, error: KernelUnreadable) -> None:
        self._retry_at = clock.now() + _RETRY_NS
        self._log_failure("addresses-unread", "", {"error": str(error)})

    def _observe_all(self, *wanted: AddressParameters) -> None:
        """Pass the packets that have arrived, and then a tick. Raises KernelUnreadable."""
        assert self._table is not None
        cpu_time_before_ns = time.thread_time_ns()
        self._read_notices()
        if self._assume_move_at is not None and clock.now() >= self._assume_move_at:
            self._assume_move_at, self._next_assumed_move_at = None, clock.now() + _ASSUMED_MOVE_GAP_NS
            self._addresses.on_notices_lost()
        self._addresses.refresh(*self._table.watched_addresses.values(), *wanted)
        self._failures.pop(("addresses-unread", ""), None)
        # The time is taken first, so a round of probes never ends before its replies have been read.
        now = self._ticked_at = clock.now()
        self._noticed_tick_at = None
        self._receive_packets()
        watched = self._table.watched_addresses
        self._handle(io.Tick(observations={resource: self._observe(watched[resource]) for resource in watched}), now)
        self._notice_gap_ns = max(GAP_MIN_NS, _GAP_PER_TICK_TIME * (time.thread_time_ns() - cpu_time_before_ns))

    def _observe(self, parameters: AddressParameters) -> io.Observation:
        observation = self._addresses.observe(parameters, self._plans.link_ips)
        is_deaf = clock.now() < self._deaf_until
        return msgspec.structs.replace(observation, can_probe=False) if is_deaf else observation

    def _next_tick_at(self) -> int | None:
        if self._table is None:
            return None
        times = [at for at in (self._table.deadline, self._noticed_tick_at, self._assume_move_at) if at is not None]
        return max(min(times), self._retry_at) if times else None

    def _set_tick_timer(self) -> None:
        tick_at = self._next_tick_at()
        if tick_at == self._tick_timer_at:
            return
        if self._tick_timer is not None:
            self._tick_timer.cancel()
        self._tick_timer, self._tick_timer_at = None, tick_at
        if tick_at is not None:
            delay_s = max(0, tick_at - clock.now()) / SECOND
            self._tick_timer = self._loop.call_later(delay_s, self._enter, self._on_tick_timer)

    def _on_tick_timer(self) -> None:
        self._tick_timer = self._tick_timer_at = None
        self._tick()

    # The kernel's notices and the network's packets

    def _watch_notices(self, watched: dict[str, AddressParameters]) -> None:
        if not watched:
            self._close_notices()
        elif self._notices is None:
            self._addresses.forget_interfaces()
            self._notices = open_netlink_monitor()
            if self._notices is not None:
                self._loop.add_reader(self._notices.fileno(), self._enter, self._read_notices)

    def _close_notices(self) -> None:
        if self._notices is not None:
            self._loop.remove_reader(self._notices.fileno())
            self._notices.close()
            self._notices = None

    def _read_notices(self) -> None:
        """Ask for a tick if an interface or an address has changed."""
        if self._notices is None or self._table is None:
            return
        for _ in range(_NOTICES_PER_READ):
            try:
                notices = list(netlink.split_messages(self._notices.recv(netlink.DATAGRAM_BYTES_MAX)))
            except BlockingIOError:
                return
            except OSError:  # The socket has overflowed, so anything may have changed.
                notices = [(netlink.RTM_NEWLINK, 0, b"")]
                if self._assume_move_at is None:
                    self._assume_move_at = max(clock.now() + _DRAIN_NS, self._next_assumed_move_at)
            for kind, _, body in notices:
                if kind in (netlink.RTM_NEWLINK, netlink.RTM_DELLINK):
                    self._addresses.on_link_notice(body)
            self._noticed_tick_at = self._ticked_at + self._notice_gap_ns

    def _listen(self) -> None:
        if self._table is None or clock.now() < self._deaf_until:
            return
        try:
            self._listener.listen(self._table.listened_addresses, self._table.neighbour_filter)
        except GroupNotJoined as error:  # Replies are still heard, so probing goes on. The next step tries again.
            self._log_failure("address-group-unjoined", "", {"error": str(error.strerror)})
        except OSError as error:  # Silence would look like a free address, so the table is told that it cannot probe.
            self._listener.close()
            self._deaf_until = clock.now() + _DEAF_NS
            self._log_failure("address-packets-unheard", "", {"error": str(error.strerror)})

    def _receive_packets(self) -> None:
        for packet in self._listener.receive():
            self._handle(packet)

    # Actions

    def _execute(self, action: fx.RunAgent) -> None:
        running = self._actions[action.key] = _RunningAction(started_at=clock.wall(), started_ns=clock.now())
        self._begin(action, running)
        if action.key in self._actions:
            running.timeout = self._loop.call_later(action.timeout_ms / 1000, self._enter, self._time_out, action.key)

    def _begin(self, action: fx.RunAgent, running: _RunningAction) -> None:
        """Pass an action to the table. While the kernel cannot be read, that is tried again until the action times out."""
        assert self._table is not None
        if self._actions.get(action.key) is not running:
            return  # It was killed meanwhile, or has timed out.
        if not self._table.executes(action):  # The resource was deleted meanwhile.
            self._forget_action(action.key)
            self._runner.perform(action)
            return
        if action.operation == "start":
            self._addresses.forget_interfaces()  # The kernel may delay its notice of a lost carrier by a second.
        try:
            parameters = self._action_parameters(action, self._table.watched_addresses[action.resource])
            self._observe_all(parameters)
        except AddressParameterError as error:
            self._perform(ev.AgentExited(key=action.key, rc=OCF_NOT_CONFIGURED, **reason_fields(error)))
            return
        except KernelUnreadable as error:
            running.read_error = error
            self._on_unreadable(error)
            self._loop.call_later(_RETRY_NS / SECOND, self._enter, self._begin, action, running)
            return
        running.read_error = None
        self._handle(io.ActionRequested(action=action, parameters=parameters, observation=self._observe(parameters)))

    def _action_parameters(self, action: fx.RunAgent, known_parameters: AddressParameters) -> AddressParameters:
        """Return an action's parameters. If those of a stop are invalid, it removes the address as it was started."""
        try:
            parameters = parse_address_parameters(action.parameters)
            self._addresses.check_movable(parameters)
        except AddressParameterError:
            if action.operation != "stop":
                raise
            return known_parameters
        return parameters

    def _time_out(self, key: str) -> None:
        if key in self._actions:
            self._actions[key].has_timed_out = True
            self._kill(key)

    def _kill(self, key: str) -> None:
        if (error := self._actions[key].read_error) is not None:
            self._perform(ev.AgentExited(key=key, rc=OCF_ERROR, killed=True, **reason_fields(error)))
        else:
            self._handle(io.ActionKilled(key=key))

    def _forget_action(self, key: str) -> _RunningAction:
        running = self._actions.pop(key)
        if running.timeout is not None:
            running.timeout.cancel()
        return running

    def _finish_action(self, result: ev.AgentExited) -> None:
        running = self._forget_action(result.key)
        result = msgspec.structs.replace(
            result,
            started_at=running.started_at,
            execution_ms=(clock.now() - running.started_ns) // MILLISECOND,
            timed_out=running.has_timed_out,
            killed=result.killed and not running.has_timed_out,
        )
        self._outputs.append(partial(self._deliver, result))

    # Effects

    def _handle(self, event: io.AddressEvent, now: int | None = None) -> None:
        assert self._table is not None
        self._perform_all(self._table.handle(event, clock.now() if now is None else now))

    def _perform_all(self, effects: Iterable[io.AddressEffect]) -> None:
        assert self._table is not None
        pending = deque(effects)
        while pending:
            if (answer := self._perform(pending.popleft())) is not None:
                pending += self._table.handle(answer, clock.now())

    def _perform(self, effect: io.AddressEffect) -> io.ChangeFinished | io.NeighboursListed | None:
        match effect:
            case io.AddAddress() | io.RemoveAddress():
                return self._change(effect)
            case io.SendPacket() | io.AskNeighbour():
                self._send(effect)
            case io.ListNeighbours():
                return self._list_neighbours(effect.network)
            case io.Publish():
                self._outputs.append(partial(AttributePublisher(effect.name, self._deliver).publish, effect.value))
            case io.Remember():
                self._outputs.append(partial(self._memory_file.store, effect.memories))
            case ev.AgentExited():
                self._finish_action(effect)
            case ev.ServiceStopHint() | ev.ClientCarrierChanged():
                self._outputs.append(partial(self._deliver, effect))
            case fx.Report():
                self._outputs.append(partial(self._log, effect.severity, effect.code, effect.fields))
            case _:
                assert_never(effect)
        return None

    def _change(self, effect: io.AddAddress | io.RemoveAddress) -> io.ChangeFinished:
        try:
            if isinstance(effect, io.AddAddress):
                self._addresses.add(effect.parameters)
            else:
                self._addresses.remove(effect.parameters)
        except AddressError as error:
            return io.ChangeFinished(change=effect, error=str(error))
        return io.ChangeFinished(change=effect)

    def _list_neighbours(self, network: io.Network) -> io.NeighboursListed | None:
        try:
            return io.NeighboursListed(network=network, ips=self._addresses.list_neighbours(network))
        except AddressError as error:
            self._log_failure("addresses-unread", network.nic, {"error": str(error)})
            return None

    def _send(self, packet: io.SendPacket | io.AskNeighbour) -> None:
        if isinstance(packet, io.AskNeighbour) or packet.kind == "probe":
            self._listen()
        try:
            self._sender.send(packet)
        except OSError as error:
            self._log_failure("address-packet-unsent", packet.nic, {"nic": packet.nic, "error": str(error.strerror)})

    def _log_failure(self, code: str, subject: str, fields: dict[str, str]) -> None:
        """Log a failure, unless it only repeats the last one."""
        if self._failures.get((code, subject)) != fields["error"]:
            put_bounded(self._failures, (code, subject), fields["error"], _LOGGED_FAILURES_MAX)
            self._outputs.append(partial(self._log, "warning", code, fields))

    def _warn_of_memory_file(self, path: Path, cause: str) -> None:
        try:
            self._loop.call_soon_threadsafe(self._log, "warning", "address-file", {"path": str(path), "error": cause})
        except RuntimeError:
            return  # The loop is closed.
