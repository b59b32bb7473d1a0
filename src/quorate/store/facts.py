"""Connects the two-node replicated key-value store to the manager of its node.

The store may serve from one node alone only when the other node is certain not to serve. So it follows the manager's
status, to learn whether the other node is off and whether this partition may fail over. "Off" means that a fence device
or an operator has confirmed a power cut or a reset. A device that only takes away a disk or a network port says nothing
about the node's memory, and does not count. Neither does the expiry of a watchdog wait.

In the other direction, the store reports this node's *holdings*, which help to decide which node fences first when the
two lose contact. They are its claims (named locks) and its *won* keys. A won (or contested) key has a lease and was
created on the condition that it did not exist, like Patroni's leader key.

In the manager's status, a node's `presence` is "lost" if it must still be fenced, "down" if it was fenced or confirmed
off, and "left" if it has shut down cleanly.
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
from quorate.host import clock
from quorate.host.secrets import SecretError, SecretStore, with_secrets
from quorate.model.agents import AgentError
from quorate.model.cib import Cib, CibError, options_at
from quorate.model.fencing.agents import is_fabric_device
from quorate.model.fencing.configuration import fencing_levels, node_attributes, read_devices
from quorate.model.fencing.devices import FenceDevice, parse_agent_capabilities
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.store import won
from quorate.model.store.won import INDEX_ATTRIBUTE, PUBLISHED_VALUE
from quorate.model.words import in_words
from quorate.store import witness
from quorate.store.core.events import LeaveRequested, ManagerReport
from quorate.store.core.machine import Store
from quorate.store.core.table import may_delete

# The keys that this node has won are published as node attributes, such as `service-main-leader` for Patroni's
# `/service/main/leader`. Rules can refer to them, so a virtual IP can follow a primary that no cluster agent manages. A
# private attribute lists the published names, so that the next process can delete those whose keys have disappeared
# meanwhile.


PUBLISHED_KEYS_MAX = 10
# these prefixes have another meaning to the cluster
_RESERVED_PREFIXES = ("fail-count-", "last-failure-", "master-")
# why a store is closed while its disk fails, and while it rejoins afterwards
_DISK_REASONS = ("disk", "disk-slow", "disk-full", "may-be-old")

GetAttribute = Callable[[str], Awaitable[str]]
SetAttribute = Callable[[str, str | None], Awaitable[bool]]  # returns whether it succeeded; None deletes the attribute


def local_holdings(store: Store, reported_keys: Iterable[bytes] = ()) -> tuple[won.WonKeysReport, list[bytes]] | None:
    """Return the report for the managers, and the keys that this node's programs have won.

    The report lists this node's holdings, or says why its store does not serve requests. Return None if neither is
    known yet. The last report to the managers, which had `reported_keys`, then remains valid.
    """
    reason, table = store.reason_to_refuse_writes(), store.log.table
    if not store.is_readable and not store.closed_reason:
        return None
    holdings, keys = (
        (table.contested_key_counts(store.node), table.contested_keys_without_claims(store.node))
        if store.is_readable
        else (won.WonKeysReport(), _keys_still_held(store, reported_keys) if reason in _DISK_REASONS else [])
    )
    return (
        msgspec.structs.replace(holdings, closed_reason=reason, other_node=store.peer_name)
        if reason in won.PERSISTENT_REASONS
        else holdings
    ), keys


def _keys_still_held(store: Store, keys: Iterable[bytes]) -> list[bytes]:
    """Return the keys that the other node cannot win yet, so that their virtual IPs stay.

    That node commits the entries that this disk could not save, so a key that they give up is gone already.
    """
    lease_ids = {number for number, lease in store.leases.tracked_by_id.items() if not lease.is_ending}
    lease_ids.difference_update(store.leases.expired_leases())
    leased_keys = (key for key in keys if (row := store.log.table.rows.get(key)) is not None and row.lease in lease_ids)
    return [key for key in leased_keys if not any(may_delete(entry, key) for entry in store.log.uncommitted_entries())]


def attribute_names(keys: Iterable[bytes]) -> frozenset[str]:
    """Return the attribute names for these keys.

    Only keys with at least two path segments are published. Otherwise a key such as `/standby` would become the
    attribute `standby`, which the cluster would obey. If there are too many, the leader keys come first.
    """
    split_keys = (
        [part for part in key.split(b"/") if part]
        for key in sorted(keys, key=lambda key: (not key.endswith(b"/leader"), key))
    )
    texts = (b"/".join(segments).decode(errors="replace") for segments in split_keys if len(segments) > 1)
    names = (re.sub(r"[^A-Za-z0-9_.-]+", "-", text).strip("-.") for text in texts)
    return frozenset(
        [name for name in names if "-" in name and not name.startswith(_RESERVED_PREFIXES)][:PUBLISHED_KEYS_MAX]
    )


class PublishedKeys:
    """Publishes keys of the store as attributes of this node."""

    def __init__(self) -> None:
        self.desired_names: frozenset[str] | None = None  # the attributes that should exist; None: not known yet
        self._published_names: frozenset[str] | None = None  # None unless the last update was completed
        self._possible_names: frozenset[str] | None = None  # the attributes that may exist

    def forget(self) -> None:
        """Forget which attributes are published, so that they are read again from a restarted manager."""
        self._published_names = self._possible_names = None

    async def publish(self, get_attribute: GetAttribute, set_attribute: SetAttribute) -> None:
        """Set and delete attributes until they match `desired_names`."""
        desired_names = self.desired_names
        if desired_names is None or desired_names == self._published_names:
            return
        # After an interrupted update, the index may list attributes that do not exist. So each one is written.
        self._published_names = None
        if self._possible_names is None:
            self._possible_names = frozenset((await get_attribute(INDEX_ATTRIBUTE)).split())
        all_names = self._possible_names = self._possible_names | desired_names
        if desired_names and not await set_attribute(INDEX_ATTRIBUTE, " ".join(sorted(all_names))):
            return  # retried in the next call
        results = [
            await set_attribute(name, PUBLISHED_VALUE if name in desired_names else None) for name in sorted(all_names)
        ]
        if all(results) and (
            all_names == desired_names or await set_attribute(INDEX_ATTRIBUTE, " ".join(sorted(desired_names)) or None)
        ):
            self._published_names = self._possible_names = desired_names


def store_wait_reason(
    status: protocol.StatusReply, peer: str, *, is_off: bool, is_maintenance: bool
) -> Sentence | None:
    """Return the manager's reason why the store must wait while the node `peer` is offline, or None if it has none.

    Users see this reason with each refusal.
    `is_off` says whether the store considers the peer off.
    `is_maintenance` says whether the whole cluster is in maintenance mode.
    """
    presence = next((node.presence for node in status.nodes if node.name == peer), "")
    if presence == "lost" and is_maintenance:
        return say("store.unfenced-in-maintenance", node=peer)
    if presence == "down" and not is_off:
        return say("store.fenced-with-power", node=peer)
    if presence == "left":
        return say("store.left-silently", node=peer)
    blockers = (
        item
        for item in status.wait_reasons
        # `blocks_all_starts` means that no resource at all is started meanwhile.
        if item.blocks_all_starts
        or (item.localized_text is not None and item.localized_text.fields.get("node") == peer)
    )
    return next((item.localized_text for item in blockers), None)


CLIENT_NAME = "store"
POLL_SECONDS = 5.0  # the longest interval; a change is notified at once
FAST_POLL_SECONDS = 0.5  # the interval while a node is offline
ANSWER_TIMEOUT_SECONDS = 10.0
MAINTENANCE_QUERY_INTERVAL_NS = 3 * SECOND  # how often the CIB is read to check for maintenance mode
HOLDINGS_DAMPENING_MS = 500  # the holdings are written to the manager's replicated log at most this often


def peer_report(
    status: protocol.StatusReply, peer: str, *, is_power_fencing: Callable[[protocol.FenceRecord], bool]
) -> ManagerReport:
    """Return what the manager's status says about the node `peer`.

    `is_power_fencing` returns whether a fencing has cut the power or reset the machine.
    """
    node = next((node for node in status.nodes if node.name == peer), None)
    if node is None or not status.configuration_synced:
        return ManagerReport(boot=node.boot_id if node is not None else "")
    is_off = any(map(is_power_fencing, successful_fencings(status, peer)))
    return ManagerReport(
        boot=node.boot_id, is_off=is_off, has_left=node.presence == "left", may_fail_over="take-over" in status.rights
    )


def successful_fencings(status: protocol.StatusReply, peer: str) -> list[protocol.FenceRecord]:
    """Return the successful fencing operations that may have ended the newest boot of the other node."""
    down_boot_ids = {node.boot_id for node in status.nodes if node.name == peer and node.presence == "down"}
    successful_records = (
        fence
        for fence in status.fences
        if fence.target == peer and fence.boot_id in down_boot_ids and fence.state == "success"
    )
    return [fence for fence in successful_records if fence.action != "on" and fence.device]


def devices_by_fencing_level(cib: Cib, fence: protocol.FenceRecord, own_node: str) -> list[list[FenceDevice]]:
    """Return the devices of each fencing level that may have performed this fencing.

    The record names only one device, and several levels may contain it. A device that is no longer configured, or
    that leaves the node running, is left out.
    """
    devices = [device for device in read_devices(cib, own_node or None) if not is_fabric_device(device)]
    levels = [
        level
        for level in fencing_levels(cib, fence.target, node_attributes(cib, fence.target))
        if fence.device in level
    ]
    return [[device for device in devices if device.id in level] for level in levels or [(fence.device,)]]


class ManagerStatusFollower:
    """Follows the manager's status for the store, until cancelled.

    `notify` receives each new `ManagerReport`, and `LeaveRequested` once when this node leaves. While there is no
    manager, the last known state remains.
    """

    def __init__(
        self,
        socket: Path,
        peer: str,
        notify: Callable[[ManagerReport | LeaveRequested], None],
        secret_store: SecretStore | None = None,
        state_dir: Path | None = None,
    ) -> None:
        self._socket, self._peer, self._notify, self._secret_store = socket, peer, notify, secret_store
        self._state_dir = state_dir
        self._serial = 0
        self._cuts_power_by_fencing_id: dict[str, bool] = {}
        self._change_event = asyncio.Event()
        self._answers: asyncio.Queue[protocol.Answer | None] = asyncio.Queue()
        self._is_leaving = False
        # This node's holdings. None means that they are not known yet, so the last report remains valid.
        self._holdings: won.WonKeysReport | None = None
        self._reported_holdings_text = ""  # the attribute text that the manager has for them
        self._published_keys = PublishedKeys()
        self.waiting_reason: Sentence | None = None  # the reason why the store waits, if it does
        self._last_maintenance_query: tuple[int, bool] | None = (
            None  # the time of the last query, and whether maintenance mode was on
        )

    def set_holdings(self, holdings: won.WonKeysReport, keys: Iterable[bytes] = ()) -> None:
        """Set this node's holdings in the store. The managers take them into account when both partitions may fence.

        `keys` are the keys that programs have won. They are published as node attributes, for use in rules.
        """
        names = attribute_names(keys)
        if (holdings, names) != (self._holdings, self._published_keys.desired_names):
            self._holdings, self._published_keys.desired_names = holdings, names
            self._change_event.set()

    async def run(self) -> None:
        while True:
            try:
                reader, writer = await asyncio.open_unix_connection(str(self._socket))
            except OSError:
                await asyncio.sleep(FAST_POLL_SECONDS)
                continue
            reader_task = asyncio.create_task(self._read_answers(reader))
            try:
                await self._serve_connection(writer, reader_task)
            except (OSError, TimeoutError, EOFError):
                pass  # the manager is restarting
            finally:
                reader_task.cancel()
                writer.close()
                await asyncio.gather(reader_task, return_exceptions=True)
            await asyncio.sleep(FAST_POLL_SECONDS)

    async def _read_answers(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                answer = protocol.decode_answer(await frames.read(reader, protocol.FRAME_BYTES_MAX))
                if isinstance(answer, protocol.ChangeNotification):
                    self._change_event.set()
                else:
                    self._answers.put_nowait(answer)
        finally:  # wake the waiters at once: the next manager may know more
            self._change_event.set()
            self._answers.put_nowait(None)

    async def _serve_connection(self, writer: asyncio.StreamWriter, reader_task: asyncio.Task[None]) -> None:
        self._answers = asyncio.Queue()
        self._send(writer, protocol.SubscribeRequest(serial=self._next_serial(), user="", client=CLIENT_NAME))
        last_report: ManagerReport | None = None
        self._reported_holdings_text = await self._get_attribute(writer, won.ATTRIBUTE) or won.format_attribute(
            won.WonKeysReport()
        )
        self._published_keys.forget()
        while not reader_task.done():
            self._change_event.clear()
            if not self._is_leaving and await self._is_shutting_down(writer):
                self._is_leaving = True
                self._notify(LeaveRequested())
            status = await self._request(
                writer, protocol.StatusQuery(serial=self._next_serial(), user="", client=CLIENT_NAME, cib=False)
            )
            if isinstance(status, protocol.StatusReply):
                await self._classify_fencings(writer, status)
                report = peer_report(
                    status,
                    self._peer,
                    is_power_fencing=lambda fence: self._cuts_power_by_fencing_id.get(fence.id, False),
                )
                if report != last_report:
                    last_report = report
                    self._notify(report)
                is_maintenance = await self._is_maintenance(writer, status)
                self.waiting_reason = store_wait_reason(
                    status, self._peer, is_off=report.is_off, is_maintenance=is_maintenance
                )
            await self._report_holdings(writer)
            await self._published_keys.publish(
                partial(self._get_attribute, writer), partial(self._set_attribute, writer)
            )
            can_poll_slowly = last_report is not None and last_report.may_fail_over
            try:
                async with asyncio.timeout(POLL_SECONDS if can_poll_slowly else FAST_POLL_SECONDS):
                    await self._change_event.wait()
            except TimeoutError:
                pass

    async def _is_maintenance(self, writer: asyncio.StreamWriter, status: protocol.StatusReply) -> bool:
        """Return whether the cluster is in maintenance mode.

        To spare the manager during a failover, this is queried only when the other node has been lost for a while and
        no fencing is pending.
        """
        is_lost = any(node.name == self._peer and node.presence == "lost" for node in status.nodes)
        if not is_lost or any(fence.state == "pending" for fence in status.fences):
            self._last_maintenance_query = None
            return False
        queried_at, is_on = self._last_maintenance_query = self._last_maintenance_query or (clock.now(), False)
        if clock.now() - queried_at > MAINTENANCE_QUERY_INTERVAL_NS:
            cib = await self._query_cib(writer)
            is_on = cib is not None and options_at(cib, clock.wall()).maintenance_mode
            self._last_maintenance_query = (clock.now(), is_on)
        return is_on

    async def _query_cib(self, writer: asyncio.StreamWriter) -> Cib | None:
        """Query the manager for the CIB. Return None if it cannot be read now."""
        reply = await self._request(writer, protocol.CibQuery(serial=self._next_serial(), user="", client=CLIENT_NAME))
        if not isinstance(reply, protocol.Reply) or not isinstance(reply.data, bytes):
            return None
        try:
            return Cib.parse(reply.data)
        except CibError:
            return None

    async def _is_shutting_down(self, writer: asyncio.StreamWriter) -> bool:
        """Return whether this node was asked to leave the cluster.

        It may still run services then. Its manager exits when they have stopped.
        """
        return await self._get_attribute(writer, "shutdown") not in ("", "0")

    async def _get_attribute(self, writer: asyncio.StreamWriter, name: str) -> str:
        """Return the value of an attribute of this node, or "" if it is not set."""
        reply = await self._request(
            writer, protocol.AttributeQuery(serial=self._next_serial(), user="", client=CLIENT_NAME, name=name)
        )
        values = reply.values if isinstance(reply, protocol.AttributeReply) else ()
        return next((entry.value for entry in values if entry.value), "")

    async def _report_holdings(self, writer: asyncio.StreamWriter) -> None:
        text = self._reported_holdings_text if self._holdings is None else won.format_attribute(self._holdings)
        if text != self._reported_holdings_text and await self._set_attribute(
            writer, won.ATTRIBUTE, text, delay_ms=HOLDINGS_DAMPENING_MS
        ):
            self._reported_holdings_text = text

    async def _set_attribute(
        self, writer: asyncio.StreamWriter, name: str, value: str | None, *, delay_ms: int = 0
    ) -> bool:
        """Set an attribute of this node, or delete it with None. Return whether that succeeded. Names that begin with #
        are private.
        """
        request = protocol.AttributeSet(
            serial=self._next_serial(),
            user="",
            client=CLIENT_NAME,
            request=secrets.token_hex(8),
            name=name,
            value=value,
            private=name.startswith("#"),
            delay_ms=delay_ms,
            wait=False,
        )
        reply = await self._request(writer, request)
        return isinstance(reply, protocol.Reply) and reply.rc == 0

    async def _classify_fencings(self, writer: asyncio.StreamWriter, status: protocol.StatusReply) -> None:
        """Determine whether each new fencing of the other node has cut its power.

        The result is cached, because the device may be given another agent later.
        """
        records = successful_fencings(status, self._peer)
        cached_results = {
            fence.id: self._cuts_power_by_fencing_id[fence.id]
            for fence in records
            if fence.id in self._cuts_power_by_fencing_id
        }
        self._cuts_power_by_fencing_id = cached_results | {
            fence.id: True for fence in records if fence.device == MANUAL_DEVICE
        }
        if any(self._cuts_power_by_fencing_id.values()):
            return  # The node is off. A silent witness would only delay each report and each published key.
        unclassified = [fence for fence in records if fence.id not in self._cuts_power_by_fencing_id]
        if not unclassified or (cib := await self._query_cib(writer)) is None:
            return
        answers: dict[str, bool | None] = {}
        for fence in unclassified:
            verdicts = [
                await self._any_cuts_power(writer, level, answers)
                for level in devices_by_fencing_level(cib, fence, status.node)
            ]
            if False in verdicts or None not in verdicts:  # otherwise it is queried again later
                self._cuts_power_by_fencing_id[fence.id] = all(verdicts)

    async def _any_cuts_power(
        self, writer: asyncio.StreamWriter, devices: list[FenceDevice], answers: dict[str, bool | None]
    ) -> bool | None:
        """Return whether any of these devices cuts the power, or None if that is not known now. The answers are cached
        in `answers`, by device.
        """
        for device in devices:
            if device.id not in answers:
                answers[device.id] = await (
                    self._witness_cuts_power(device)
                    if device.agent == witness.AGENT
                    else self._cuts_power(writer, device.agent)
                )
            if answers[device.id]:
                return True
        return None if any(answers[device.id] is None for device in devices) else False

    async def _witness_cuts_power(self, device: FenceDevice) -> bool | None:
        """Return whether the witness behind this device cuts the power, or None if it cannot be asked now."""
        try:
            parameters = await asyncio.to_thread(with_secrets, self._secret_store, device.id, device.parameters)
        except SecretError:
            return None
        return await witness.cuts_power(parameters, self._peer, self._state_dir)

    async def _cuts_power(self, writer: asyncio.StreamWriter, agent: str) -> bool | None:
        """Return whether a fence agent cuts the power, or None if its metadata cannot be read now."""
        try:
            reply = await self._request(
                writer,
                protocol.Metadata(serial=self._next_serial(), user="", client=CLIENT_NAME, agent=f"stonith:{agent}"),
            )
        except TimeoutError:  # the agent hangs, not the manager
            return None
        if not isinstance(reply, protocol.Reply) or not isinstance(reply.data, bytes):
            return None
        try:
            # An agent with automatic unfencing takes away a disk or a port, not the power.
            return not parse_agent_capabilities(reply.data, agent).unfences_on_join
        except AgentError:
            return None

    async def _request(self, writer: asyncio.StreamWriter, request: protocol.Request) -> protocol.Answer:
        self._send(writer, request)
        async with asyncio.timeout(ANSWER_TIMEOUT_SECONDS):
            while True:
                answer = await self._answers.get()
                if answer is None:
                    raise EOFError("the manager has gone")
                if getattr(answer, "serial", None) == request.serial:
                    return answer

    def _send(self, writer: asyncio.StreamWriter, request: protocol.Request) -> None:
        writer.write(frames.frame(protocol.encode(request)))

    def _next_serial(self) -> int:
        self._serial += 1
        return self._serial


class FaultReporter(ManagerStatusFollower):
    """Tells the local manager that the store is disabled and holds no keys, and raises one alert.

    The report is repeated whenever the manager restarts.
    """

    def __init__(self, socket: Path, node: str, peer: str, cause: str) -> None:
        super().__init__(socket, peer, lambda event: None)
        self._cause = cause
        self._alert = f"{in_words(say('store.failed', node=node, cause=cause))}: {in_words(say('store.disabled'))}"
        self.set_holdings(won.WonKeysReport(closed_reason=won.DISABLED, other_node=peer))

    async def _serve_connection(self, writer: asyncio.StreamWriter, reader_task: asyncio.Task[None]) -> None:
        self._answers = asyncio.Queue()
        while not reader_task.done():
            if await self._get_attribute(writer, won.FAULT_ATTRIBUTE) != self._cause:
                await self._set_attribute(writer, won.FAULT_ATTRIBUTE, self._cause)
            self._reported_holdings_text = await self._get_attribute(writer, won.ATTRIBUTE)
            await self._report_holdings(writer)
            self._published_keys.forget()
            await self._published_keys.publish(
                partial(self._get_attribute, writer), partial(self._set_attribute, writer)
            )
            if self._alert and await self._raise_alert(writer):
                self._alert = ""
            await asyncio.wait([reader_task], timeout=POLL_SECONDS)

    async def _raise_alert(self, writer: asyncio.StreamWriter) -> bool:
        alert = protocol.RaiseAlertRequest(
            serial=self._next_serial(),
            user="",
            client=CLIENT_NAME,
            kind="configuration",
            task="part-disabled",
            text=self._alert,
        )
        reply = await self._request(writer, alert)
        return isinstance(reply, protocol.Reply) and reply.rc == 0
