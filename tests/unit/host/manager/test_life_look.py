"""Tests of what a manager reports to its peers about signs of life from offline nodes. Ping replies are faked."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from quorate.core import events as ev
from quorate.core.lost_nodes.engine_restarts import HEARTBEAT_REFUSED_CODE
from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, decode_signs
from quorate.host.manager.absent_nodes import (
    PACKET_LIFETIME_NS,
    REPUBLISH_INTERVAL_NS,
    SETTLE_DELAY_NS,
    AbsentNodeWatch,
)
from quorate.model.engine import group
from quorate.model.ids import NodeId, ViewId
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from tests import build

CABLE = """
[[links]]
name = "cable"
kind = "serial"
devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" }
"""


class LifeLookRig:
    def __init__(self) -> None:
        self.said: list[list[SignOfLife]] = []
        self.answering: set[str] = set()
        self.asked: list[str] = []
        self.now = 10**12
        self.settings = Settings.parse(build.settings_toml() + CABLE, "quorate.toml")
        self.look = AbsentNodeWatch(self.settings, self._post, self._ask, lambda: self.now)

    def _post(self, event: ev.Event) -> None:
        assert isinstance(event, ev.Asked) and isinstance(event.request, protocol.AttributeSet)
        assert event.request.name == SIGNS_OF_LIFE_ATTRIBUTE and event.request.private
        self.said.append(list(decode_signs(event.request.value or "")))

    async def _ask(self, addresses: Collection[str]) -> set[str]:
        self.asked = list(addresses)
        return {address for address in addresses if address in self.answering}

    def view(self, *members: int) -> None:
        view = group.View(id=ViewId(1, 1), nodes=members, members=members, transitional=members)
        self.look.on_event(group.ViewChanged(view=view))
        self.now += SETTLE_DELAY_NS

    def kinds(self) -> list[tuple[str, str]]:
        """Probe, and return the kind and node of each entry in the latest report."""
        asyncio.run(self.look.probe())
        return [(entry.kind, entry.node) for entry in self.said[-1]] if self.said else []


def test_only_offline_nodes_are_pinged_and_a_reply_is_reported_until_it_stops() -> None:
    rig = LifeLookRig()
    assert rig.kinds() == [] and rig.asked == []
    rig.view(1, 2)
    assert rig.kinds() == [] and rig.asked == []
    rig.view(1)
    rig.answering = {link.addresses["n2"] for link in rig.look._links.values()}
    assert rig.kinds() == [("answers", "n2")] and set(rig.asked) == rig.answering
    report_count = len(rig.said)
    rig.kinds()
    assert len(rig.said) == report_count, "it is told when it changes"
    rig.now += REPUBLISH_INTERVAL_NS
    rig.kinds()
    assert len(rig.said) == report_count + 1, "the first time it may have been lost"
    rig.answering = set()
    assert rig.kinds() == []


def test_a_serial_cable_has_no_address() -> None:
    rig = LifeLookRig()
    rig.view(1)
    for fields in ({"source": "/dev/ttyS0"}, {}):
        rig.look.on_event(group.Diagnosis(code="wrong-key", peer=NodeId(2), link="cable", fields=fields))
        assert rig.kinds() == [("key", "n2")]


def test_a_local_source_address_is_no_sign_of_life() -> None:
    rig = LifeLookRig()
    rig.view(1)
    link = next(iter(rig.look._links.values()))
    for code in (HEARTBEAT_REFUSED_CODE, "wrong-key"):
        rig.look.on_event(group.Diagnosis(code=code, peer=NodeId(2), link=link.name, fields={"source": "127.0.0.1"}))
    assert rig.kinds() == []


def test_unusable_packets_are_attributed_by_address_for_a_limited_time() -> None:
    rig = LifeLookRig()
    rig.view(1)
    link = next(iter(rig.look._links.values()))
    source = {"source": link.addresses["n2"]}
    rig.look.on_event(group.Diagnosis(code="wrong-key", peer=None, link=link.name, fields=source))
    rig.look.on_event(group.Diagnosis(code="wrong-key", peer=None, link=link.name, fields={"source": "10.9.9.9"}))
    rig.look.on_event(group.Diagnosis(code="send-error", peer=NodeId(2), link=link.name, fields={}))
    assert rig.kinds() == [("key", "n2")]
    rig.now += PACKET_LIFETIME_NS
    assert rig.kinds() == []
    rig.look.on_event(group.Diagnosis(code=HEARTBEAT_REFUSED_CODE, peer=NodeId(2), link=link.name, fields={}))
    rig.look.on_event(group.LinkChanged(peer=NodeId(2), link=link.name, up=True, cause="heard"))
    assert rig.kinds() == [("heard", "n2"), ("refuses", "n2")]
