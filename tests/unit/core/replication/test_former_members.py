"""Tests that data unknown to the previous release is in the state only while no member runs that release.

Otherwise each view would begin with a snapshot, and with probes of everything that runs on remote nodes.
"""

from __future__ import annotations

import zlib
from typing import Any

import msgspec

from quorate.core.replication.machine import ReplicationMachine
from quorate.model import entries
from quorate.model.cib.status_marks import LOGGED_SINCE_BOOT_ATTRIBUTE
from quorate.model.sentences import LocalizedText, say

from .bus import Bus


class Former(ReplicationMachine):
    """Behaves like commit ce95ccd: it knows neither fence device durations nor cause codes, and keeps unknown
    attributes.
    """

    given = b""

    def _send(self, message: Any) -> None:
        if isinstance(message, entries.Hello):
            message = msgspec.structs.replace(message, rules=entries.REFUTED_FENCINGS)
        super()._send(message)

    def _on_snapshot(self, sender: int, message: entries.Snapshot) -> None:
        type(self).given = zlib.decompress(message.state)
        super()._on_snapshot(sender, message)

    def _on_message(self, sender: int, message: Any, *, is_own: bool, now: int) -> None:
        if isinstance(message, entries.FenceResult):
            message = msgspec.structs.replace(message, took_ms=msgspec.UNSET, localized_reason=msgspec.UNSET)
        elif isinstance(message, entries.FenceRequest):
            message = msgspec.structs.replace(message, localized_reason=msgspec.UNSET)
        super()._on_message(sender, message, is_own=is_own, now=now)


GONE = say("reasons.gone")


def fence(bus: Bus, id: str) -> None:
    request = entries.FenceRequest(
        id=id,
        target="n3",
        boot_id="boot-n3-1",
        action="reboot",
        origin="n1",
        client="controller",
        executor="n1",
        devices=("power",),
        timeout_ms=1_000,
        delay_ms=0,
        cause="the node is gone without a word",
        at=1,
        localized_reason=GONE,
    )
    result = entries.FenceResult(
        id=id,
        target="n3",
        boot_id="boot-n3-1",
        action="reboot",
        executor="n1",
        device="power",
        confirmed=True,
        at=2,
        took_ms=400,
        reason="timed out",
        localized_reason=say("reasons.late"),
    )
    for entry in (request, result):
        bus.submit("n1", entry)
        bus.run()


def digests(bus: Bus, *names: str) -> set[str]:
    return {bus.members[name].replica.state.digest() for name in names}


def times(bus: Bus) -> list[object]:
    results = [fence.result for fence in bus.members["n1"].replica.state.fences.values()]
    return [result.took_ms for result in results if result is not None]


def causes(bus: Bus) -> list[LocalizedText]:
    """Return the causes of the completed fencings in the state, from both their requests and their results."""
    fences = bus.members["n1"].replica.state.fences.values()
    return [cause for fence in fences if fence.result is not None for cause in (fence.request.why, fence.result.why)]


def test_members_of_two_releases_hold_the_same_state() -> None:
    bus = Bus(3)
    bus.members["n2"].replica.__class__ = Former
    bus.views(bus.names)
    bus.views(["n1", "n2"])
    fence(bus, "a")
    assert times(bus) == [msgspec.UNSET] and len(digests(bus, "n1", "n2")) == 1
    assert b"took_ms" not in bus.members["n1"].replica.state.encode()
    assert causes(bus) == ["the node is gone without a word", "timed out"]


def test_new_data_is_dropped_when_a_member_of_the_previous_release_joins() -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1", "n2"])
    fence(bus, "a")
    assert times(bus) == [400] and causes(bus) == [GONE, say("reasons.late")]
    bus.boot("n3", 3, incarnation=2).replica.__class__ = Former
    bus.views(bus.names)
    assert times(bus) == [msgspec.UNSET] and len(digests(bus, *bus.names)) == 1
    assert causes(bus) == ["the node is gone without a word", "timed out"]


def test_an_old_member_is_not_sent_which_nodes_the_log_has_followed() -> None:
    bus = Bus(3)
    bus.views(bus.names)
    assert LOGGED_SINCE_BOOT_ATTRIBUTE.encode() in bus.members["n1"].replica.state.encode()
    bus.boot("n3", 3, incarnation=2).replica.__class__ = Former
    bus.views(bus.names)
    assert Former.given and LOGGED_SINCE_BOOT_ATTRIBUTE.encode() not in Former.given
    assert len(digests(bus, *bus.names)) == 1
