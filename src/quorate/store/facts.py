"""Exchange facts between the store and the manager of its node.

From the manager, the store learns which boot of the other node is off, and whether this partition may take over. To the
manager, it reports what this node has "won": the claims and keys that it holds in the store.

"Off" means that a fence device or an operator has confirmed a power cut or a reset. A device that only takes away a
disk or a network port says nothing about the node's memory, and does not count. Neither does the expiry of a watchdog
wait.
"""

from __future__ import annotations

import asyncio
import re
import secrets
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.core.store.events import ManagerKnows, StoreLeaves
from quorate.core.store.machine import Store
from quorate.host import clock
from quorate.model.agents import AgentError
from quorate.model.cib import Cib, CibError, options_at
from quorate.model.fencing.devices import node_attributes, parse_agent, read_devices, topology
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.state.fencings import MANUAL
from quorate.model.store import won
from quorate.model.words import in_words

# The keys that this node has won are published as node attributes, such as `service-main-leader` for Patroni's
# `/service/main/leader`. Rules can refer to them, so a virtual IP can follow a primary that no cluster agent manages. A
# private attribute lists the published names, so that the next process can delete those whose keys have disappeared
# meanwhile.


KEPT = "#store-shown"
SHOWN_MAX = 10
VALUE = "1"
# these prefixes have another meaning to the cluster
_READ_BY_THE_CLUSTER = ("fail-count-", "last-failure-", "master-")

Get = Callable[[str], Awaitable[str]]
Set = Callable[[str, str | None], Awaitable[bool]]  # returns whether it succeeded; None deletes the attribute


def won_here(store: Store) -> tuple[won.Won, list[bytes]] | None:
    """Return what this node has won (or why its store stays closed), and the keys that its programs have won.

    Return None if that is not known yet. The last report to the managers then remains valid.
    """
    why, table = store.why_not(), store.log.table
    if not store.is_readable and not store.closed:
        return None
    found, keys = (table.won(store.node), table.won_by_programs(store.node)) if store.is_readable else (won.Won(), [])
    return (msgspec.structs.replace(found, why=why, other=store.other) if why in won.LASTING else found), keys


def attribute_names(keys: Iterable[bytes]) -> frozenset[str]:
    """Return the attribute names for these keys.

    Only keys with at least two parts are published, because an attribute such as `standby` is an instruction to the
    cluster. If there are too many, the leader keys come first.
    """
    parts = (
        [part for part in key.split(b"/") if part]
        for key in sorted(keys, key=lambda key: (not key.endswith(b"/leader"), key))
    )
    texts = (b"/".join(each).decode(errors="replace") for each in parts if len(each) > 1)
    found = (re.sub(r"[^A-Za-z0-9_.-]+", "-", text).strip("-.") for text in texts)
    return frozenset([name for name in found if "-" in name and not name.startswith(_READ_BY_THE_CLUSTER)][:SHOWN_MAX])


class ShownKeys:
    """Publishes keys of the store as attributes of this node."""

    def __init__(self) -> None:
        self.wanted: frozenset[str] | None = None  # the attributes that should exist; None: not known yet
        self._there: frozenset[str] | None = None

    def forget(self) -> None:
        """Forget which attributes exist, because a new manager may know more or fewer of them."""
        self._there = None

    async def tell(self, get: Get, set_: Set) -> None:
        """Set and delete attributes until they match `desired`."""
        if self.wanted is None:
            return
        if self._there is None:
            self._there = frozenset((await get(KEPT)).split())
        there, wanted = self._there, self.wanted
        if there == wanted:
            return
        if not there >= wanted and not await set_(KEPT, " ".join(sorted(there | wanted))):
            return  # retried in the next call
        done = [await set_(name, VALUE if name in wanted else None) for name in sorted(there ^ wanted)]
        if all(done) and await set_(KEPT, " ".join(sorted(wanted)) or None):
            self._there = wanted


def holdup(status: protocol.StatusReply, other: str, *, is_off: bool, is_maintenance: bool) -> Sentence | None:
    """Return the manager's reason why the store must wait while the other node is offline, or None if it has none.

    Users see this reason with each refusal.
    `is_off` says whether the store considers the other node off.
    `is_maintenance` says whether the whole cluster is in maintenance mode.
    """
    presence = next((node.presence for node in status.nodes if node.name == other), "")
    if presence == "lost" and is_maintenance:
        return say("store.unfenced-in-maintenance", node=other)
    if presence == "down" and not is_off:
        return say("store.fenced-with-power", node=other)
    if presence == "left":
        return say("store.left-silently", node=other)
    waiting = (
        each
        for each in status.waiting
        if each.stops_all or (each.said is not None and each.said.fields.get("node") == other)
    )
    return next((each.said for each in waiting), None)


CLIENT = "store"
LOOK_SECONDS = 5.0  # the longest interval; a change is notified at once
SOON_SECONDS = 0.5  # the interval while a node is offline
ANSWER_SECONDS = 10.0
MAINTENANCE_NS = 3 * SECOND  # the interval between two reads of the configuration
WON_DELAY_MS = 500  # what this node has won is written to the manager's log at most this often


def known(
    status: protocol.StatusReply, other: str, *, is_power: Callable[[protocol.FenceRecord], bool]
) -> ManagerKnows:
    """Return what the manager's status says about the other node.

    `is_power` returns whether a fencing has cut the power or reset the machine.
    """
    node = next((node for node in status.nodes if node.name == other), None)
    if node is None or not status.configuration_synced:
        return ManagerKnows(boot=node.boot_id if node is not None else "")
    is_off = any(map(is_power, fencings(status, other)))
    return ManagerKnows(
        boot=node.boot_id, is_off=is_off, has_left=node.presence == "left", may_take_over="take-over" in status.rights
    )


def fencings(status: protocol.StatusReply, other: str) -> list[protocol.FenceRecord]:
    """Return the successful fencing operations that may have ended the newest boot of the other node."""
    down = {node.boot_id for node in status.nodes if node.name == other and node.presence == "down"}
    done = (
        fence for fence in status.fences if fence.target == other and fence.boot_id in down and fence.state == "success"
    )
    return [fence for fence in done if fence.action != "on" and fence.device]


def agents_of(cib: Cib, fence: protocol.FenceRecord) -> list[set[str]]:
    """Return the agents of each fencing level that may have performed this fencing.

    The record names only one device, and several levels may contain it. A device that is no longer configured is left
    out.
    """
    agents = {device.id: device.agent for device in read_devices(cib)}
    levels = [
        level for level in topology(cib, fence.target, node_attributes(cib, fence.target)) if fence.device in level
    ]
    return [{agents[device] for device in level if device in agents} for level in levels or [(fence.device,)]]


class Follower:
    """Follows the manager's status for the store, until cancelled.

    `notify` receives each new `ManagerKnows`, and `StoreLeaves` once when this node leaves. While there is no manager,
    the last known state remains.
    """

    def __init__(self, socket: Path, other: str, tell: Callable[[ManagerKnows | StoreLeaves], None]) -> None:
        self._socket, self._other, self._tell = socket, other, tell
        self._serial = 0
        self._power: dict[str, bool] = {}  # fencing id -> whether it has cut the power
        self._changed = asyncio.Event()
        self._answers: asyncio.Queue[protocol.Answer | None] = asyncio.Queue()
        self._is_leaving = False
        self._won: won.Won | None = None  # None: not known yet, so the managers' value remains valid
        self._told_won = ""
        self._shown = ShownKeys()
        self.because: Sentence | None = None  # the reason why the store waits, if it does
        self._maintenance: tuple[int, bool] | None = (
            None  # the time of the last query, and whether maintenance mode was on
        )

    def set_won(self, found: won.Won, keys: Iterable[bytes] = ()) -> None:
        """Set what this node has won in the store. The managers take it into account when both partitions may fence.

        `keys` are the keys that programs have won, which are published for rules.
        """
        shown = attribute_names(keys)
        if (found, shown) != (self._won, self._shown.wanted):
            self._won, self._shown.wanted = found, shown
            self._changed.set()

    async def run(self) -> None:
        while True:
            try:
                reader, writer = await asyncio.open_unix_connection(str(self._socket))
            except OSError:
                await asyncio.sleep(SOON_SECONDS)
                continue
            reading = asyncio.create_task(self._read(reader))
            try:
                await self._follow(writer, reading)
            except (OSError, TimeoutError, EOFError):
                pass  # the manager is restarting
            finally:
                reading.cancel()
                writer.close()
                await asyncio.gather(reading, return_exceptions=True)
            await asyncio.sleep(SOON_SECONDS)

    async def _read(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                answer = protocol.decode_answer(await frames.read(reader, protocol.FRAME_BYTES_MAX))
                if isinstance(answer, protocol.Changed):
                    self._changed.set()
                else:
                    self._answers.put_nowait(answer)
        finally:  # wake the waiters at once: the next manager may know more
            self._changed.set()
            self._answers.put_nowait(None)

    async def _follow(self, writer: asyncio.StreamWriter, reading: asyncio.Task[None]) -> None:
        self._answers = asyncio.Queue()
        self._send(writer, protocol.Subscribe(serial=self._next(), user="", client=CLIENT))
        told: ManagerKnows | None = None
        self._told_won = await self._value(writer, won.ATTRIBUTE) or won.text_of(won.Won())
        self._shown.forget()
        while not reading.done():
            self._changed.clear()
            if not self._is_leaving and await self._leaves(writer):
                self._is_leaving = True
                self._tell(StoreLeaves())
            status = await self._ask(
                writer, protocol.StatusQuery(serial=self._next(), user="", client=CLIENT, cib=False)
            )
            if isinstance(status, protocol.StatusReply):
                await self._learn(writer, status)
                found = known(status, self._other, is_power=lambda fence: self._power.get(fence.id, False))
                if found != told:
                    told = found
                    self._tell(found)
                is_maintenance = await self._is_maintenance(writer, status)
                self.because = holdup(status, self._other, is_off=found.is_off, is_maintenance=is_maintenance)
            await self._tell_won(writer)
            await self._shown.tell(partial(self._value, writer), partial(self._set, writer))
            is_calm = told is not None and told.may_take_over
            try:
                async with asyncio.timeout(LOOK_SECONDS if is_calm else SOON_SECONDS):
                    await self._changed.wait()
            except TimeoutError:
                pass

    async def _is_maintenance(self, writer: asyncio.StreamWriter, status: protocol.StatusReply) -> bool:
        """Return whether the cluster is in maintenance mode.

        To spare the manager during a failover, this is queried only when the other node has been lost for a while and
        no fencing is pending.
        """
        is_lost = any(node.name == self._other and node.presence == "lost" for node in status.nodes)
        if not is_lost or any(fence.state == "pending" for fence in status.fences):
            self._maintenance = None
            return False
        asked_at, is_on = self._maintenance = self._maintenance or (clock.now(), False)
        if clock.now() - asked_at > MAINTENANCE_NS:
            cib = await self._cib(writer)
            is_on = cib is not None and options_at(cib, clock.wall()).maintenance_mode
            self._maintenance = (clock.now(), is_on)
        return is_on

    async def _cib(self, writer: asyncio.StreamWriter) -> Cib | None:
        """Query the manager for the CIB. Return None if it cannot be read now."""
        reply = await self._ask(writer, protocol.CibQuery(serial=self._next(), user="", client=CLIENT))
        if not isinstance(reply, protocol.Reply) or not isinstance(reply.data, bytes):
            return None
        try:
            return Cib.parse(reply.data)
        except CibError:
            return None

    async def _leaves(self, writer: asyncio.StreamWriter) -> bool:
        """Return whether this node was asked to leave the cluster.

        It may still run services then. Its manager exits when they have stopped.
        """
        return await self._value(writer, "shutdown") not in ("", "0")

    async def _value(self, writer: asyncio.StreamWriter, name: str) -> str:
        """Return the value of an attribute of this node, or "" if it is not set."""
        reply = await self._ask(writer, protocol.AttributeQuery(serial=self._next(), user="", client=CLIENT, name=name))
        values = reply.values if isinstance(reply, protocol.AttributeReply) else ()
        return next((each.value for each in values if each.value), "")

    async def _tell_won(self, writer: asyncio.StreamWriter) -> None:
        text = self._told_won if self._won is None else won.text_of(self._won)
        if text != self._told_won and await self._set(writer, won.ATTRIBUTE, text, delay_ms=WON_DELAY_MS):
            self._told_won = text

    async def _set(self, writer: asyncio.StreamWriter, name: str, value: str | None, *, delay_ms: int = 0) -> bool:
        """Set an attribute of this node, or delete it with None. Return whether that succeeded. Names that begin with #
        are private.
        """
        request = protocol.AttributeSet(
            serial=self._next(),
            user="",
            client=CLIENT,
            request=secrets.token_hex(8),
            name=name,
            value=value,
            private=name.startswith("#"),
            delay_ms=delay_ms,
            wait=False,
        )
        reply = await self._ask(writer, request)
        return isinstance(reply, protocol.Reply) and reply.rc == 0

    async def _learn(self, writer: asyncio.StreamWriter, status: protocol.StatusReply) -> None:
        """Determine whether each new fencing of the other node has cut its power.

        The result is cached, because the device may be given another agent later.
        """
        found = fencings(status, self._other)
        known = {fence.id: self._power[fence.id] for fence in found if fence.id in self._power}
        self._power = known | {fence.id: True for fence in found if fence.device == MANUAL}
        unknown = [fence for fence in found if fence.id not in self._power]
        if not unknown or (cib := await self._cib(writer)) is None:
            return
        asked: dict[str, bool | None] = {}
        for fence in unknown:
            found_out = [await self._one_cuts_power(writer, level, asked) for level in agents_of(cib, fence)]
            if False in found_out or None not in found_out:  # otherwise it is queried again later
                self._power[fence.id] = all(found_out)

    async def _one_cuts_power(
        self, writer: asyncio.StreamWriter, agents: set[str], asked: dict[str, bool | None]
    ) -> bool | None:
        """Return whether any of these agents cuts the power, or None if that is not known now. `by_agent` caches the
        answers.
        """
        for agent in sorted(agents):
            if agent not in asked:
                asked[agent] = await self._cuts_power(writer, agent)
            if asked[agent]:
                return True
        return None if any(asked[agent] is None for agent in agents) else False

    async def _cuts_power(self, writer: asyncio.StreamWriter, agent: str) -> bool | None:
        """Return whether a fence agent cuts the power, or None if its metadata cannot be read now."""
        try:
            told = await self._ask(
                writer, protocol.Metadata(serial=self._next(), user="", client=CLIENT, agent=f"stonith:{agent}")
            )
        except TimeoutError:  # the agent hangs, not the manager
            return None
        if not isinstance(told, protocol.Reply) or not isinstance(told.data, bytes):
            return None
        try:
            return not parse_agent(told.data, agent).automatic
        except AgentError:
            return None

    async def _ask(self, writer: asyncio.StreamWriter, request: protocol.Request) -> protocol.Answer:
        self._send(writer, request)
        async with asyncio.timeout(ANSWER_SECONDS):
            while True:
                answer = await self._answers.get()
                if answer is None:
                    raise EOFError("the manager has gone")
                if getattr(answer, "serial", None) == request.serial:
                    return answer

    def _send(self, writer: asyncio.StreamWriter, request: protocol.Request) -> None:
        writer.write(frames.frame(protocol.encode(request)))

    def _next(self) -> int:
        self._serial += 1
        return self._serial


class FaultReporter(Follower):
    """Reports to each manager of this node that its store is disabled and has won nothing, and raises one alert."""

    def __init__(self, socket: Path, node: str, other: str, cause: str) -> None:
        super().__init__(socket, other, lambda event: None)
        self._cause = cause
        self._alert = f"{in_words(say('store.failed', node=node, cause=cause))}: {in_words(say('store.disabled'))}"
        self.set_won(won.Won(why=won.DISABLED, other=other))

    async def _follow(self, writer: asyncio.StreamWriter, reading: asyncio.Task[None]) -> None:
        self._answers = asyncio.Queue()
        while not reading.done():
            if await self._value(writer, won.CAUSE_ATTRIBUTE) != self._cause:
                await self._set(writer, won.CAUSE_ATTRIBUTE, self._cause)
            self._told_won = await self._value(writer, won.ATTRIBUTE)
            await self._tell_won(writer)
            self._shown.forget()
            await self._shown.tell(partial(self._value, writer), partial(self._set, writer))
            if self._alert and await self._raise_alert(writer):
                self._alert = ""
            await asyncio.wait([reading], timeout=LOOK_SECONDS)

    async def _raise_alert(self, writer: asyncio.StreamWriter) -> bool:
        alert = protocol.AlertRaised(
            serial=self._next(), user="", client=CLIENT, kind="configuration", task="part-disabled", text=self._alert
        )
        reply = await self._ask(writer, alert)
        return isinstance(reply, protocol.Reply) and reply.rc == 0
