"""Tests that a member of a release without remote node support is not admitted to a cluster that has remote nodes. As
DC, it would start their services a second time.
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.core.replication import machine
from quorate.core.replication.machine import ReplicationMachine
from quorate.model import entries

from .bus import Bus, change

FAR = b'<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
BOX = b'<bundle id="b"><podman image="x"/><network control-port="3124"/><primitive id="web" class="lsb" type="web"/></bundle>'


class Former(ReplicationMachine):
    """Behaves like commit b1b848a: it announces no support for remote nodes, and rejects no member."""

    def _send(self, message: Any) -> None:
        if isinstance(message, entries.Hello):
            message = msgspec.structs.replace(message, rules=0, admits=())
        super()._send(message)

    def _exclude_incompatible_members(self) -> bool:
        return False


def former(bus: Bus, name: str, incarnation: int = 1) -> None:
    member = bus.boot(name, int(name[1:]), incarnation=incarnation)
    member.replica.__class__ = Former


def add_remote(bus: Bus, by: str) -> None:
    bus.submit(by, change(1, section="resources", xml=FAR))
    bus.run()


def phases(bus: Bus) -> dict[str, str | None]:
    """Return the DC according to each synchronized member."""
    return {name: member.replica.dc for name, member in bus.members.items() if member.replica.is_synced}


def without_n1(count: int = 3) -> Bus:
    """Return a cluster in which n1 was offline when the remote node was added. By its id, n1 would be the DC."""
    bus = Bus(count)
    bus.views(bus.names)
    bus.views([name for name in bus.names if name != "n1"])
    add_remote(bus, "n2")
    return bus


@pytest.mark.parametrize("is_alone_first", [False, True])
def test_it_gets_nothing_and_is_never_dc(is_alone_first: bool) -> None:
    bus = without_n1()
    former(bus, "n1", incarnation=2)
    if is_alone_first:
        bus.views(["n1"])
    bus.views(bus.names)
    assert "n1" not in bus.members["n2"].replica.synced_names
    assert "n1" not in {dc for name, dc in phases(bus).items() if name != "n1"} and phases(bus).get("n1") is None
    reports = [report for report in bus.members["n2"].reports if report.code == "release-too-old"]
    assert [report.fields for report in reports] == [{"node": "n1"}]
    bus.submit("n2", change(2))
    bus.run()
    assert change(2) in bus.members["n3"].committed and change(2) not in bus.members["n1"].committed
    bus.views(["n1", "n3"])  # the DC is lost
    assert phases(bus)["n3"] == "n3" and "n1" not in phases(bus)
    bus.boot("n1", 1, incarnation=3)  # upgraded
    bus.views(bus.names)
    assert (
        set(phases(bus)) == {"n1", "n2", "n3"}
        and len({member.replica.state.digest() for member in bus.members.values()}) == 1
    )


def test_an_old_member_is_excluded_also_when_another_member_needs_the_state() -> None:
    """The snapshot is not meant for the old member."""
    bus = without_n1(4)
    former(bus, "n1", incarnation=2)
    bus.boot("n4", 4, incarnation=2)
    bus.views(bus.names)
    assert set(phases(bus)) == {"n2", "n3", "n4"}


def test_old_members_that_are_active_when_the_first_new_member_joins_stay() -> None:
    """The configuration has always had a remote node, which earlier releases ignored."""
    bus = Bus(3)
    for name in bus.names:
        former(bus, name)
    bus.views(bus.names)
    add_remote(bus, "n1")
    for upgraded in ("n3", "n2"):
        bus.views([name for name in bus.names if name != upgraded])
        state = bus.members[upgraded].replica.state
        member = bus.boot(upgraded, int(upgraded[1:]), incarnation=2)
        member.replica.state.cib, member.replica.state.position = state.cib, state.position  # from its disk
        bus.views(bus.names)
        assert set(phases(bus)) == {"n1", "n2", "n3"}
        assert member.replica.members_older_than(entries.REMOTE_NODES)[0] == "n1"
    bus.views(["n2", "n3"])  # for a moment
    assert bus.members["n2"].replica.state.presence("n1") is Presence.LOST
    bus.views(bus.names)
    assert set(phases(bus)) == {"n1", "n2", "n3"}


def test_two_nodes_one_of_them_upgraded() -> None:
    """Nothing changed while the other node was offline. A node that already serves with the old release stays a
    member.
    """
    bus = Bus(2)
    former(bus, "n1")
    former(bus, "n2")
    bus.views(bus.names)
    add_remote(bus, "n1")
    bus.submit("n1", entries.ShutdownDone(node="n2"))
    bus.run()
    bus.views(["n1"])
    state = bus.members["n2"].replica.state
    member = bus.boot("n2", 2, incarnation=2)
    member.replica.state.cib, member.replica.state.position = state.cib, state.position
    bus.views(bus.names)
    assert set(phases(bus)) == {"n1", "n2"}
    assert not any(isinstance(report, fx.Report) and report.code == "release-too-old" for report in member.reports)


def test_a_node_that_returns_with_the_old_release_is_not_admitted_although_nothing_changed() -> None:
    bus = Bus(2)
    former(bus, "n2")
    bus.views(bus.names)
    add_remote(bus, "n1")
    bus.submit("n1", entries.ShutdownDone(node="n2"))
    bus.run()
    bus.views(["n1"])
    state = bus.members["n2"].replica.state
    former(bus, "n2", incarnation=2)
    again = bus.members["n2"].replica.state
    again.cib, again.position = state.cib, state.position
    bus.views(bus.names)
    assert phases(bus) == {"n1": "n1"}


def test_no_node_is_excluded_while_an_older_member_is_active() -> None:
    """The older member would admit the other one, and the members would disagree."""
    bus = Bus(3)
    for name in bus.names:
        former(bus, name)
    bus.views(bus.names)
    add_remote(bus, "n1")
    bus.views(["n1", "n2"])
    state = bus.members["n3"].replica.state
    upgraded = bus.boot("n3", 3, incarnation=2)
    upgraded.replica.state.cib, upgraded.replica.state.position = state.cib, state.position  # from its disk
    bus.views(bus.names)
    bus.submit("n1", entries.ShutdownDone(node="n2"))
    bus.run()
    bus.views(["n1", "n3"])
    former(bus, "n2", incarnation=2)
    bus.views(bus.names)
    assert set(phases(bus)) == {"n1", "n2", "n3"} and len({dc for dc in phases(bus).values()}) == 1
    bus.submit("n3", change(2))
    bus.run()
    assert all(change(2) in member.committed for member in bus.members.values())


def test_a_mutant_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    """The mutant admits every node, so the old release becomes DC when the DC is lost."""
    monkeypatch.setattr(machine, "outdated_members", lambda hellos: ())
    bus = without_n1()
    former(bus, "n1", incarnation=2)
    bus.views(bus.names)
    bus.views(["n1", "n3"])
    assert phases(bus) == {"n1": "n1", "n2": "n2", "n3": "n1"}


class BeforeBundles(ReplicationMachine):
    """Behaves like commit 6d994e32: it supports remote nodes, but not those of bundles."""

    def _send(self, message: Any) -> None:
        if isinstance(message, entries.Hello):
            message = msgspec.structs.replace(message, rules=entries.BUNDLES - 1, least_rules=entries.REMOTE_NODES)
        super()._send(message)

    def _exclude_incompatible_members(self) -> bool:
        return False


@pytest.mark.parametrize(("xml", "members"), [(FAR, {"n1", "n2", "n3"}), (BOX, {"n2", "n3"})])
def test_a_member_that_knows_only_remote_nodes_is_not_admitted_where_bundles_have_services(
    xml: bytes, members: set[str]
) -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n2", "n3"])
    bus.submit("n2", change(1, section="resources", xml=xml))
    bus.run()
    bus.boot("n1", 1, incarnation=2).replica.__class__ = BeforeBundles
    bus.views(bus.names)
    assert set(phases(bus)) == members
