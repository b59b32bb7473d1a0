"""What the store must know of the cluster, asked of this node's manager: which boot of the other node is off, and whether this side may
take over. Also what the manager is told of the store.

Off means that the power was cut or the machine was reset, by the word of a fence device or of a person. Devices that only take a disk or a
network port away say nothing about the memory of the node, and do not count. Neither does a lapse.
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

# What the managers are told of the store: attributes of this node for keys that it has won there, such as `service-main-leader` for
# Patroni's `/service/main/leader`.
# A rule of the cluster can ask for them: so an address follows a primary that no agent of the cluster runs. Which of them there are is
# kept in a private attribute, so that the next process deletes those whose keys have gone meanwhile.


KEPT = "#store-shown"
SHOWN_MAX = 10
VALUE = "1"
_READ_BY_THE_CLUSTER = ("fail-count-", "last-failure-", "master-")  # attributes that begin so mean something else to it

Get = Callable[[str], Awaitable[str]]
Set = Callable[[str, str | None], Awaitable[bool]]  # whether it was done; None deletes


def won_here(store: Store) -> tuple[won.Won, list[bytes]] | None:
    """What this node has won, why its store stays closed, and the keys of programs. None: this is not known yet, and what the managers were
    told before still holds."""
    why, table = store.why_not(), store.log.table
    if not store.is_readable and not store.closed:
        return None
    found, keys = (table.won(store.node), table.won_by_programs(store.node)) if store.is_readable else (won.Won(), [])
    return (msgspec.structs.replace(found, why=why, other=store.other) if why in won.LASTING else found), keys


def attribute_names(keys: Iterable[bytes]) -> frozenset[str]:
    """The names of the attributes for keys. Only for keys with two parts at least: an attribute such as `standby` is an order to the
    cluster. If there are many, the leaders' come first."""
    parts = (
        [part for part in key.split(b"/") if part]
        for key in sorted(keys, key=lambda key: (not key.endswith(b"/leader"), key))
    )
    texts = (b"/".join(each).decode(errors="replace") for each in parts if len(each) > 1)
    found = (re.sub(r"[^A-Za-z0-9_.-]+", "-", text).strip("-.") for text in texts)
    return frozenset([name for name in found if "-" in name and not name.startswith(_READ_BY_THE_CLUSTER)][:SHOWN_MAX])


class ShownKeys:
    """Shows keys of the store as attributes of this node. `wanted`: names of the attributes that should be there; None: not known yet."""

    def __init__(self) -> None:
        self.wanted: frozenset[str] | None = None
        self._there: frozenset[str] | None = None

    def forget(self) -> None:
        """Forget which attributes are there: another manager answers, who may know more or less."""
        self._there = None

    async def tell(self, get: Get, set_: Set) -> None:
        if self.wanted is None:
            return
        if self._there is None:
            self._there = frozenset((await get(KEPT)).split())
        there, wanted = self._there, self.wanted
        if there == wanted:
            return
        if not there >= wanted and not await set_(KEPT, " ".join(sorted(there | wanted))):
            return  # it is tried again
        done = [await set_(name, VALUE if name in wanted else None) for name in sorted(there ^ wanted)]
        if all(done) and await set_(KEPT, " ".join(sorted(wanted)) or None):
            self._there = wanted


def holdup(status: protocol.StatusReply, other: str, *, is_off: bool, is_maintenance: bool) -> Sentence | None:
    """The manager's reason why the store has to wait while the other node is away; people are told it with each refusal. `is_off`: as the
    store counts it. `is_maintenance`: the whole cluster is in this mode. None: the manager has no reason."""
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
LOOK_SECONDS = 5.0  # at the latest; a change is told at once
SOON_SECONDS = 0.5  # while a node is away
ANSWER_SECONDS = 10.0
MAINTENANCE_NS = 3 * SECOND  # between two looks at the configuration
WON_DELAY_MS = 500  # so often at most does the manager's log get what this node has won


def known(
    status: protocol.StatusReply, other: str, *, is_power: Callable[[protocol.FenceRecord], bool]
) -> ManagerKnows:
    """What the manager's status says of the other node. `is_power`: whether a fencing has cut the power or reset the machine."""
    node = next((node for node in status.nodes if node.name == other), None)
    if node is None or not status.configuration_synced:
        return ManagerKnows(boot=node.boot_id if node is not None else "")
    is_off = any(map(is_power, fencings(status, other)))
    return ManagerKnows(
        boot=node.boot_id, is_off=is_off, has_left=node.presence == "left", may_take_over="take-over" in status.rights
    )


def fencings(status: protocol.StatusReply, other: str) -> list[protocol.FenceRecord]:
    """The fencings that may have ended the newest boot of the other node."""
    down = {node.boot_id for node in status.nodes if node.name == other and node.presence == "down"}
    done = (
        fence for fence in status.fences if fence.target == other and fence.boot_id in down and fence.state == "success"
    )
    return [fence for fence in done if fence.action != "on" and fence.device]


def agents_of(cib: Cib, fence: protocol.FenceRecord) -> list[set[str]]:
    """The agents of the level that has fenced. The record names one device of it. Where several levels have this device, it may have been
    each of them. Of a device that is not there (any more), nothing is known."""
    agents = {device.id: device.agent for device in read_devices(cib)}
    levels = [
        level for level in topology(cib, fence.target, node_attributes(cib, fence.target)) if fence.device in level
    ]
    return [{agents[device] for device in level if device in agents} for level in levels or [(fence.device,)]]


class Follower:
    """Follows the manager's status for the store. `tell` gets each new state of what is known, and once that this node leaves. Runs until
    cancelled; without a manager, what was known stays. `because`: what holds the store up, if it waits."""

    def __init__(self, socket: Path, other: str, tell: Callable[[ManagerKnows | StoreLeaves], None]) -> None:
        self._socket, self._other, self._tell = socket, other, tell
        self._serial = 0
        self._power: dict[str, bool] = {}  # by the id of a fencing: whether it has cut the power
        self._changed = asyncio.Event()
        self._answers: asyncio.Queue[protocol.Answer | None] = asyncio.Queue()
        self._is_leaving = False
        self._won: won.Won | None = None  # not known yet: what the managers have still holds
        self._told_won = ""
        self._shown = ShownKeys()
        self.because: Sentence | None = None
        self._maintenance: tuple[int, bool] | None = (
            None  # when it was asked for, and whether the cluster is in this mode
        )

    def set_won(self, found: won.Won, keys: Iterable[bytes] = ()) -> None:
        """What this node has won in the store: the managers count it when both sides may fence. `keys`: those of programs, for rules."""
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
                pass  # the manager is started again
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
        finally:  # who waits is told at once: the next manager may know more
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
        """Whether the cluster is in maintenance mode. Asked for only when the other node has been lost for a while and nobody fences it:
        the manager has better things to do then."""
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
        """Ask the manager for the CIB. None: it cannot be read now."""
        reply = await self._ask(writer, protocol.CibQuery(serial=self._next(), user="", client=CLIENT))
        if not isinstance(reply, protocol.Reply) or not isinstance(reply.data, bytes):
            return None
        try:
            return Cib.parse(reply.data)
        except CibError:
            return None

    async def _leaves(self, writer: asyncio.StreamWriter) -> bool:
        """Whether the cluster was asked to let this node go. It still runs services then, and its manager goes when they have stopped."""
        return await self._value(writer, "shutdown") not in ("", "0")

    async def _value(self, writer: asyncio.StreamWriter, name: str) -> str:
        """The value of an attribute of this node; "": it has none."""
        reply = await self._ask(writer, protocol.AttributeQuery(serial=self._next(), user="", client=CLIENT, name=name))
        values = reply.values if isinstance(reply, protocol.AttributeReply) else ()
        return next((each.value for each in values if each.value), "")

    async def _tell_won(self, writer: asyncio.StreamWriter) -> None:
        text = self._told_won if self._won is None else won.text_of(self._won)
        if text != self._told_won and await self._set(writer, won.ATTRIBUTE, text, delay_ms=WON_DELAY_MS):
            self._told_won = text

    async def _set(self, writer: asyncio.StreamWriter, name: str, value: str | None, *, delay_ms: int = 0) -> bool:
        """An attribute of this node; None deletes it. Those that begin with # are private."""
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
        """What has fenced the other node, by the configuration of that time: a device may get another agent later."""
        found = fencings(status, self._other)
        known = {fence.id: self._power[fence.id] for fence in found if fence.id in self._power}
        self._power = known | {fence.id: True for fence in found if fence.device == MANUAL}
        unknown = [fence for fence in found if fence.id not in self._power]
        if not unknown or (cib := await self._cib(writer)) is None:
            return
        asked: dict[str, bool | None] = {}
        for fence in unknown:
            found_out = [await self._one_cuts_power(writer, level, asked) for level in agents_of(cib, fence)]
            if False in found_out or None not in found_out:  # else it is asked again
                self._power[fence.id] = all(found_out)

    async def _one_cuts_power(
        self, writer: asyncio.StreamWriter, agents: set[str], asked: dict[str, bool | None]
    ) -> bool | None:
        """One is enough, whatever the others are. None: not known now. `asked`: what agents have told already."""
        for agent in sorted(agents):
            if agent not in asked:
                asked[agent] = await self._cuts_power(writer, agent)
            if asked[agent]:
                return True
        return None if any(asked[agent] is None for agent in agents) else False

    async def _cuts_power(self, writer: asyncio.StreamWriter, agent: str) -> bool | None:
        """Whether a fence agent cuts the power. None: its metadata cannot be read now."""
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
    """Tells each manager of this node that its store is disabled and has won nothing, and raises one alert."""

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
