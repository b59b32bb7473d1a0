"""Diagnoses why a heartbeat path (one link to one peer) is silent: probes the network when a link goes down, and logs
the cause. It runs in the manager daemon and decides nothing.

The first probe runs one token timeout after the link went down, because a peer that stops or restarts needs no
diagnosis. The probe is repeated once a minute while the link is down, and only a new cause is logged.

A path may also be one-way: this node hears the peer, but the peer does not hear this node. The engine (the membership
and messaging process) repeats a report while that lasts, and sends nothing when it ends. Probing of a one-way path
therefore starts with such a report, and does not repeat by itself.

This node's own addresses are checked for duplicates after startup and every five minutes, because a duplicate address
can do harm for a long time before it is noticed.

At most four probes run at a time, one per path. Each finishes within two seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

import msgspec

from quorate.core.membership.causes import LinkEvidence, LinkFailureCause, diagnose_link_failure
from quorate.host import clock
from quorate.host.manager.link_faults import DIAGNOSIS_LIFETIME_NS
from quorate.host.probes import ProbeError, echo, interface, neighbour
from quorate.model.engine import group
from quorate.model.settings import NetworkLink, SerialLink, Settings
from quorate.model.settings.token_beyond_pace import pace_ms

PROBE_TIMEOUT_SECONDS = 1.5
PROBE_INTERVAL_SECONDS = 60.0
OWN_ADDRESS_CHECK_SECONDS = 300.0
CONCURRENT_PROBES_MAX = 4

LogCallback = Callable[[str, str, dict[str, str]], None]
Sleep = Callable[[float], Awaitable[None]]


class _PathState(msgspec.Struct):
    """The state of the path to one peer over one link."""

    is_up: bool = False
    one_way_reported_at: int = 0  # when the engine last reported that the peer does not receive from this node
    reported_cause: LinkFailureCause | None = None
    task: asyncio.Task[None] | None = None


class LinkDiagnoser:
    """Finds the cause when a link is down. It runs in the manager's event loop. `on_event` must be called with the
    engine's events.
    """

    def __init__(
        self, settings: Settings, report: LogCallback, sleep: Sleep = asyncio.sleep, now: Callable[[], int] = clock.now
    ) -> None:
        self._settings = settings
        self._report = report
        self._sleep = sleep
        self._now = now
        self._links: Mapping[str, NetworkLink] = {
            link.name: link for link in settings.links if not isinstance(link, SerialLink)
        }
        self._paths: dict[tuple[str, str], _PathState] = {}
        self._probe_semaphore = asyncio.Semaphore(CONCURRENT_PROBES_MAX)
        self._own_address_task: asyncio.Task[None] | None = None
        self._duplicate_addresses: set[str] = set()  # this node's addresses that another machine also uses

    def start(self) -> None:
        self._own_address_task = asyncio.get_running_loop().create_task(self._watch_own_addresses())

    def on_event(self, event: group.EngineEvent) -> None:
        if isinstance(event, group.LinkChanged):
            path = self._path_state(event.peer, event.link)
            if path is not None:
                path.is_up = event.up
                self._stop_probing(path)
                if event.up:
                    path.reported_cause = None
                else:
                    if event.cause == group.GOODBYE_CAUSE:  # It is no news that its machine sends no heartbeats.
                        path.reported_cause = LinkFailureCause.BLOCKED
                    self._start_probing(event.peer, event.link, path)
        elif isinstance(event, group.Diagnosis) and event.code == "one-way" and event.peer is not None and event.link:
            path = self._path_state(event.peer, event.link)
            if path is not None:
                now = self._now()
                if now - path.one_way_reported_at > DIAGNOSIS_LIFETIME_NS:  # the previous fault has ended
                    path.reported_cause = None
                    self._stop_probing(path)
                path.one_way_reported_at = now
                if path.task is None:
                    self._start_probing(event.peer, event.link, path)

    async def close(self) -> None:
        tasks = [path.task for path in self._paths.values() if path.task is not None]
        tasks += [self._own_address_task] if self._own_address_task is not None else []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _path_state(self, peer: int, link: str) -> _PathState | None:
        name = self._settings.name_of(peer)
        if name is None or link not in self._links:
            return None
        return self._paths.setdefault((name, link), _PathState())

    def _stop_probing(self, path: _PathState) -> None:
        if path.task is not None:
            path.task.cancel()
            path.task = None

    def _start_probing(self, peer: int, link: str, path: _PathState) -> None:
        name = self._settings.name_of(peer)
        assert name is not None
        path.task = asyncio.get_running_loop().create_task(self._diagnose(name, self._links[link], path))

    async def _diagnose(self, peer: str, link: NetworkLink, path: _PathState) -> None:
        await self._sleep(pace_ms(self._settings.token_ms) / 1000)
        while True:
            async with self._probe_semaphore:
                evidence = await self._collect_evidence(peer, link, path)
            cause = diagnose_link_failure(evidence)
            if cause is not path.reported_cause and cause is not LinkFailureCause.UNKNOWN:
                path.reported_cause = cause
                self._report("warning", f"cause-{cause.value}", self._log_fields(peer, link, evidence))
            await self._sleep(PROBE_INTERVAL_SECONDS)
            if path.is_up:
                path.task = None
                return

    def _log_fields(self, peer: str, link: NetworkLink, evidence: LinkEvidence) -> dict[str, str]:
        working_links = sorted(
            name for (node, name), path in self._paths.items() if node == peer and path.is_up and name != link.name
        )
        macs = sorted(evidence.macs_claiming_own_address or evidence.peer_macs or ())
        return {
            "peer": peer,
            "link": link.name,
            "address": link.addresses[peer],
            "own": link.addresses[self._settings.node],
            "port": str(link.port),
            "macs": " ".join(macs),
            "elsewhere": " ".join(working_links),
        }

    async def _collect_evidence(self, peer: str, link: NetworkLink, path: _PathState) -> LinkEvidence:
        local_address, peer_address = link.addresses[self._settings.node], link.addresses[peer]
        try:
            # the name of the interface that has this address
            nic = await asyncio.to_thread(interface.card_of, local_address)
            if not nic or interface.state_of(nic).has_carrier is not True:
                return LinkEvidence(is_heard=path.is_up, has_carrier=False)
            route = await asyncio.to_thread(interface.route_to, peer_address)
        except ProbeError:
            return LinkEvidence(is_heard=path.is_up, has_carrier=None)
        is_on_link = route.interface == nic and not route.gateway
        other_nodes = [name for name in link.addresses if name not in (peer, self._settings.node)]
        targets = [peer_address, *(link.addresses[name] for name in other_nodes)]
        responders, claiming_macs, peer_macs = await asyncio.gather(
            _ping(targets),
            _probe_macs(local_address, nic, include_local=True),
            _probe_macs(peer_address, nic if is_on_link else ""),
        )
        try:
            claiming_macs, local_macs = claiming_macs or frozenset(), interface.local_macs()
        except OSError:  # No descriptor is free.
            return LinkEvidence(is_heard=path.is_up, has_carrier=None)
        is_any_other_node_up = any(
            self._paths[name, link.name].is_up for name in other_nodes if (name, link.name) in self._paths
        )
        return LinkEvidence(
            is_heard=path.is_up,
            has_carrier=True,
            macs_claiming_own_address=claiming_macs - local_macs,
            peer_macs=peer_macs,
            nic_count=1 + len(claiming_macs & local_macs),
            answers_ping=None if responders is None else peer_address in responders,
            others_answer=(is_any_other_node_up or bool(responders and responders & set(targets[1:])))
            if other_nodes
            else None,
        )

    async def _watch_own_addresses(self) -> None:
        """Check periodically whether another machine uses one of this node's addresses."""
        await self._sleep(pace_ms(self._settings.token_ms) / 1000)
        while True:
            for link in self._links.values():
                local_address = link.addresses[self._settings.node]
                macs = await _probe_macs(local_address, await asyncio.to_thread(_nic_of, local_address))
                if macs and local_address not in self._duplicate_addresses:
                    fields = {"link": link.name, "own": local_address, "macs": " ".join(sorted(macs))}
                    self._report("warning", f"cause-{LinkFailureCause.OWN_ADDRESS_DUPLICATED.value}", fields)
                elif local_address in self._duplicate_addresses and not macs:
                    self._report("notice", "address-single", {"link": link.name, "own": local_address})
                (self._duplicate_addresses.add if macs else self._duplicate_addresses.discard)(local_address)
            await self._sleep(OWN_ADDRESS_CHECK_SECONDS)


async def _ping(addresses: list[str]) -> set[str] | None:
    """Return the addresses that reply to a ping, or None if no ping could be sent."""
    try:
        results = await echo.ask(addresses, PROBE_TIMEOUT_SECONDS)
    except ProbeError:
        return None
    return {address for address, result in results.items() if result.answered_us is not None}


async def _probe_macs(address: str, nic: str, *, include_local: bool = False) -> frozenset[str] | None:
    """Return the MAC addresses that answer for an IP address on this NIC, or None if no probe could be sent."""
    if not nic:
        return None
    try:
        return await neighbour.holders(address, PROBE_TIMEOUT_SECONDS, interface_name=nic, include_local=include_local)
    except ProbeError:
        return None


def _nic_of(address: str) -> str:
    try:
        return interface.card_of(address)
    except ProbeError:
        return ""
