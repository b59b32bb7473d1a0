"""One connection to systemd over D-Bus for all units: questions, answers, word of ended jobs, and of units that stop by themselves.

An answer is one of systemd's own: what it says, or that it refuses. Everything else is `Unanswered`, which says nothing of any unit:
the bus is not there yet, it was started anew, systemd replaces itself (`daemon-reexec`, in each upgrade of it). The caller asks again.
Source: org.freedesktop.systemd1(5); D-Bus Specification, "Message Bus Messages".
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable
from functools import partial
from typing import Any

SERVICE = "org.freedesktop.systemd1"
MANAGER_PATH = "/org/freedesktop/systemd1"
MANAGER = "org.freedesktop.systemd1.Manager"
UNIT = "org.freedesktop.systemd1.Unit"
SERVICE_UNIT = "org.freedesktop.systemd1.Service"
PROPERTIES = "org.freedesktop.DBus.Properties"
JOB_RESULTS_MAX = 256
OWN_NAME = "quorate.Node"  # under which other users of the machine cannot send anything here (share/dbus-1/system.d/quorate.conf)
_DBUS_ERROR = "org.freedesktop.DBus.Error."
_NOBODY = frozenset(
    _DBUS_ERROR + name
    for name in (
        "NoReply",
        "Timeout",
        "TimedOut",
        "Disconnected",
        "ServiceUnknown",
        "NameHasNoOwner",
        "NoServer",
        "LimitsExceeded",
    )
)
_ENDS = frozenset({"deactivating", "inactive", "failed"})  # states of a unit
_SPAWN = _DBUS_ERROR + "Spawn."  # the bus tries to start a systemd that is just away


class SystemdError(Exception):
    """systemd has refused. `name`: the error's name on the bus."""

    def __init__(self, message: str, name: str = "") -> None:
        super().__init__(message)
        self.name = name


class Unanswered(SystemdError):
    """Nobody has answered on the bus: ask again."""


class SystemdBus:
    """The connection to systemd over D-Bus. `address` None: the system's bus. `ended_jobs` grows with each job of which systemd says that
    it has ended."""

    def __init__(self, address: str | None) -> None:
        self.ended_jobs = 0
        self._address = address
        self._bus: Any = None
        self._connecting = asyncio.Lock()
        self._ending: asyncio.Future[None] | None = None
        self._results: OrderedDict[str, str] = OrderedDict()
        self._waiting: set[asyncio.Future[None]] = set()
        self._watched: dict[str, Callable[[str], None]] = {}  # by path of a unit

    async def call(self, path: str, interface: str, member: str, signature: str, arguments: list[str]) -> Any:
        """Call a method of systemd. Raises SystemdError and Unanswered."""
        from dbus_fast import Message, MessageType

        bus = await self._connected()
        message = Message(
            destination=SERVICE, path=path, interface=interface, member=member, signature=signature, body=arguments
        )
        try:
            reply = await bus.call(message)
        except (OSError, EOFError) as error:
            self.close()
            raise Unanswered(f"the connection to systemd is lost: {error}") from error
        if reply is None:
            raise Unanswered("the connection to systemd is lost")
        if reply.message_type == MessageType.ERROR:
            name, text = reply.error_name or "", str(reply.body[0]) if reply.body else "no reason given"
            if name in _NOBODY or name.startswith(_SPAWN):
                raise Unanswered(f"systemd does not answer: {text}", name)
            raise SystemdError(f"systemd refused {member}: {text}", name)
        return reply.body[0] if reply.body else None

    def job_result(self, job: str) -> str:
        """How a job has ended (done, failed, dependency, canceled, timeout, ...), "" when it is not known."""
        return self._results.get(job, "")

    def watch(self, unit: str, ends: Callable[[str], None]) -> None:
        """Have `ends` called whenever the unit of this path ends, until it is forgotten. Its argument is the unit's new state."""
        is_new = unit not in self._watched
        self._watched[unit] = ends
        if is_new:
            self._want(self._bus, "AddMatch", unit)

    def forget(self, unit: str) -> None:
        if self._watched.pop(unit, None) is not None:
            self._want(self._bus, "RemoveMatch", unit)

    async def news(self, since: int, seconds: float) -> None:
        """Wait until another job has ended than the `since` that are known, but no longer than so many seconds."""
        if self.ended_jobs != since:
            return
        waiter = asyncio.get_running_loop().create_future()
        self._waiting.add(waiter)
        try:
            await asyncio.wait((waiter,), timeout=seconds)
        finally:
            self._waiting.discard(waiter)

    def close(self) -> None:
        if self._bus is not None:
            self._bus.disconnect()
            self._bus = None

    async def _connected(self) -> Any:
        """The connection to the bus. It is made at the first need: the library costs time and memory that most nodes never need."""
        async with self._connecting:
            if self._bus is None or not self._bus.connected:
                self._bus = None
                self._bus = await self._connect()
            return self._bus

    async def _connect(self) -> Any:
        from dbus_fast import BusType
        from dbus_fast.aio import MessageBus

        bus: Any
        try:
            if self._address:
                bus = await MessageBus(bus_address=self._address).connect()
            else:
                bus = await MessageBus(bus_type=BusType.SYSTEM).connect()
        except Exception as error:  # the library raises many kinds; all mean that there is no bus to talk to
            raise Unanswered(f"cannot reach systemd over D-Bus: {error}") from error
        self._ending = asyncio.ensure_future(bus.wait_for_disconnect())
        self._ending.add_done_callback(_noted)  # the bus may be restarted: the next call connects anew
        bus.add_message_handler(self._heard)
        self._introduce(bus)
        return bus

    def _introduce(self, bus: Any) -> None:
        """Take a name on the bus, and subscribe to systemd's signals. No answer is waited for: without signals the ends of jobs are seen a
        little later, and the name is for the bus alone."""
        from dbus_fast import Message, MessageFlag

        rule = f"type='signal',sender='{SERVICE}',interface='{MANAGER}',member='JobRemoved'"
        to_bus = partial(
            Message,
            destination="org.freedesktop.DBus",
            path="/org/freedesktop/DBus",
            interface="org.freedesktop.DBus",
            flags=MessageFlag.NO_REPLY_EXPECTED,
        )
        for message in (
            to_bus(member="RequestName", signature="su", body=[OWN_NAME, 0]),
            to_bus(member="AddMatch", signature="s", body=[rule]),
            Message(
                destination=SERVICE,
                path=MANAGER_PATH,
                interface=MANAGER,
                member="Subscribe",
                flags=MessageFlag.NO_REPLY_EXPECTED,
            ),
        ):
            bus.send(message).add_done_callback(_noted)
        for unit in self._watched:
            self._want(bus, "AddMatch", unit)

    def _want(self, bus: Any, how: str, unit: str) -> None:
        from dbus_fast import Message, MessageFlag

        if bus is None or not bus.connected:
            return  # the next connection is told of all that are watched
        rule = f"type='signal',sender='{SERVICE}',interface='{PROPERTIES}',member='PropertiesChanged',path='{unit}',arg0='{UNIT}'"
        message = Message(
            destination="org.freedesktop.DBus",
            path="/org/freedesktop/DBus",
            interface="org.freedesktop.DBus",
            flags=MessageFlag.NO_REPLY_EXPECTED,
            member=how,
            signature="s",
            body=[rule],
        )
        bus.send(message).add_done_callback(_noted)

    def _heard(self, message: Any) -> None:
        if message.member == "PropertiesChanged" and message.path in self._watched and len(message.body) == 3:
            state = message.body[1].get("ActiveState")
            if message.body[0] == UNIT and state is not None and state.value in _ENDS:
                self._watched[message.path](state.value)
            return
        if message.member != "JobRemoved" or message.interface != MANAGER or len(message.body) != 4:
            return
        _, job, _, result = message.body
        self._results[str(job)] = str(result)
        if len(self._results) > JOB_RESULTS_MAX:
            self._results.popitem(last=False)
        self.ended_jobs += 1
        for waiter in self._waiting:
            if not waiter.done():
                waiter.set_result(None)


def _noted(ending: asyncio.Future[None]) -> None:
    """The end has been seen: how it came matters to nobody."""
    if not ending.cancelled():
        ending.exception()
