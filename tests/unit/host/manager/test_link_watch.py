"""Tests of the diagnosis of silent links: when it probes, what it reports once, and when it stops.

The probes are faked.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from quorate.core.membership.causes import LinkEvidence
from quorate.host.manager import link_watch
from quorate.host.manager.link_watch import LinkDiagnoser
from quorate.host.probes import ProbeError, interface, neighbour
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import Settings
from tests import build
from tests.waiting import async_until

TEXT = (
    build.settings_toml()
    + """
[[links]]
name = "cable"
kind = "serial"
devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" }
"""
)
SILENT = LinkEvidence(is_heard=False, has_carrier=True, peer_macs=frozenset(), answers_ping=False)


class LinkWatchRig:
    """The link diagnosis under a clock that the test controls."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.told: list[tuple[str, dict[str, str]]] = []
        self.sight = SILENT
        self.looks = 0
        self._waiting: list[asyncio.Future[None]] = []
        settings = Settings.parse(TEXT, "quorate.toml")
        self.now = 10**12
        self.watch = LinkDiagnoser(
            settings, lambda severity, code, fields: self.told.append((code, fields)), self._sleep, lambda: self.now
        )

        async def sight(peer: str, link: object, path: object) -> LinkEvidence:
            self.looks += 1
            return self.sight

        monkeypatch.setattr(self.watch, "_collect_evidence", sight)

    async def _sleep(self, seconds: float) -> None:
        waiting: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(waiting)
        await waiting

    async def turn(self) -> None:
        """End all pending sleeps and run the work that follows."""
        await asyncio.sleep(0)
        waiting, self._waiting = self._waiting, []
        for future in waiting:
            if not future.done():
                future.set_result(None)
        for _ in range(5):
            await asyncio.sleep(0)

    def one_way(self) -> None:
        self.watch.on_event(group.Diagnosis(code="one-way", peer=NodeId(2), link="net0", fields={}))

    def link(self, up: bool, link: str = "net0", peer: int = 2) -> None:
        self.watch.on_event(
            group.LinkChanged(peer=peer, link=link, up=up, cause="no heartbeat within the token time-out")
        )


def scenario(monkeypatch: pytest.MonkeyPatch, act: Callable[[LinkWatchRig], Awaitable[None]]) -> LinkWatchRig:
    rig = LinkWatchRig(monkeypatch)

    async def run() -> None:
        await act(rig)
        await rig.watch.close()

    asyncio.run(run())
    return rig


def test_each_cause_is_reported_once(monkeypatch: pytest.MonkeyPatch) -> None:
    async def act(rig: LinkWatchRig) -> None:
        rig.link(True, "cable")  # a serial line is not probed
        rig.link(False)
        rig.link(False)
        assert rig.looks == 0  # not before the token timeout has passed
        for _ in range(3):
            await rig.turn()
        rig.sight = LinkEvidence(is_heard=False, has_carrier=False)
        await rig.turn()

    rig = scenario(monkeypatch, act)
    assert [code for code, _ in rig.told] == ["cause-no-answer", "cause-own-port"]
    assert rig.looks == 4
    assert rig.told[0][1]["address"] == "10.0.0.2" and rig.told[0][1]["port"] == "5405"


def test_a_link_that_is_back_is_left_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    async def act(rig: LinkWatchRig) -> None:
        rig.link(False)
        rig.link(True)
        for _ in range(3):
            await rig.turn()
        assert (rig.looks, rig.told) == (0, [])
        rig.link(False)
        await rig.turn()

    assert [code for code, _ in scenario(monkeypatch, act).told] == ["cause-no-answer"]


def test_a_one_way_link_is_probed_while_it_lasts_and_reported_again_if_it_recurs(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def act(rig: LinkWatchRig) -> None:
        rig.sight = LinkEvidence(is_heard=True, has_carrier=True, answers_ping=False)
        rig.link(True)
        for _ in range(3):  # the engine reports every ten seconds, and a probe runs every minute
            rig.one_way()
            rig.now += 10 * SECOND
        await rig.turn()
        # fixed: nothing is reported, and the link was up throughout.
        rig.sight = LinkEvidence(is_heard=True, has_carrier=True, answers_ping=True)
        rig.now += 60 * SECOND
        for _ in range(3):
            await rig.turn()
        assert (rig.looks, [code for code, _ in rig.told]) == (1, ["cause-one-way-loss"])
        rig.sight = LinkEvidence(is_heard=True, has_carrier=True, answers_ping=False)
        rig.one_way()
        await rig.turn()
        rig.now += 30 * SECOND  # fixed and broken again before the next probe was due
        rig.one_way()
        await rig.turn()

    assert [code for code, _ in scenario(monkeypatch, act).told] == ["cause-one-way-loss"] * 3


def test_unknown_causes_peers_and_links_are_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    async def act(rig: LinkWatchRig) -> None:
        rig.sight = LinkEvidence(is_heard=False, has_carrier=True)
        rig.link(False)
        rig.link(False, peer=9)
        rig.link(False, link="other")
        await rig.turn()

    rig = scenario(monkeypatch, act)
    assert (rig.looks, rig.told) == (1, [])


def test_a_duplicate_local_address_is_reported_once_while_it_lasts(monkeypatch: pytest.MonkeyPatch) -> None:
    found: frozenset[str] | None = frozenset({"52:54:00:00:00:99"})

    async def macs(address: str, card: str) -> frozenset[str] | None:
        return found if address == "10.0.0.1" else None

    monkeypatch.setattr(link_watch, "_probe_macs", macs)
    monkeypatch.setattr(link_watch, "_nic_of", lambda own: "eth0")

    async def act(rig: LinkWatchRig) -> None:
        nonlocal found
        rig.watch.start()
        for _ in range(3):
            await rig.turn()
            await async_until(lambda: rig._waiting)  # the interface is looked up in a thread
        assert [code for code, _ in rig.told] == ["cause-own-address-twice"]
        former, found = found, frozenset()
        await rig.turn()
        await async_until(lambda: len(rig.told) == 2)
        found = former
        await rig.turn()
        await async_until(lambda: len(rig.told) == 3)

    rig = scenario(monkeypatch, act)
    assert [code for code, _ in rig.told] == ["cause-own-address-twice", "address-single", "cause-own-address-twice"]
    assert rig.told[0][1] == {"link": "net0", "own": "10.0.0.1", "macs": "52:54:00:00:00:99"}


def test_a_vanishing_interface_fails_the_probe_and_not_the_manager() -> None:
    """An unexpected exception in a probe would reach the manager's loop and crash it."""
    probe = object.__new__(neighbour._NeighbourDiscoveryProbe)
    probe._address, probe._interface = (
        "fe80::1",
        interface.InterfaceState(name="gone", mac=bytes(6), is_up=True, has_carrier=True),
    )
    with pytest.raises(ProbeError, match="interface gone"):
        probe.send()


def test_no_firewall_is_blamed_after_a_clean_shutdown(monkeypatch: pytest.MonkeyPatch) -> None:
    async def act(rig: LinkWatchRig) -> None:
        rig.sight = LinkEvidence(is_heard=False, has_carrier=True, answers_ping=True)
        rig.watch.on_event(group.LinkChanged(peer=2, link="net0", up=False, cause=group.GOODBYE_CAUSE))
        await rig.turn()
        assert rig.looks and not rig.told
        rig.link(True)
        rig.link(False)
        await rig.turn()

    assert [code for code, _ in scenario(monkeypatch, act).told] == ["cause-blocked"]
