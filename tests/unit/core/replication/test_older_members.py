"""A member of a release that does not know remote nodes is not let in where there are some: as DC it would start their services again."""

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
    """As in commit b1b848a: it says nothing of remote nodes, and shuts nobody out."""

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
    """Who is DC by each member that is at work."""
    return {name: member.replica.dc for name, member in bus.members.items() if member.replica.is_synced}


def without_n1(count: int = 3) -> Bus:
    """n1 was away when the remote node was added; by its id it would be the DC."""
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
    told = [report for report in bus.members["n2"].reports if report.code == "release-too-old"]
    assert [report.fields for report in told] == [{"node": "n1"}]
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


def test_also_with_another_member_that_needs_the_state() -> None:
    """The snapshot is not for the old one."""
    bus = without_n1(4)
    former(bus, "n1", incarnation=2)
    bus.boot("n4", 4, incarnation=2)
    bus.views(bus.names)
    assert set(phases(bus)) == {"n2", "n3", "n4"}


def test_who_is_at_work_when_the_first_new_member_comes_stays() -> None:
    """The configuration has had a remote node all the time, and former releases left it alone."""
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
    """Nothing was changed while the other was away. Who comes back with the old release is not let in; who serves with it stays."""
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
    assert not any(isinstance(each, fx.Report) and each.code == "release-too-old" for each in member.reports)


def test_who_comes_back_with_the_former_release_is_not_let_in_though_nothing_was_changed() -> None:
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


def test_nobody_is_shut_out_while_an_older_member_is_at_work() -> None:
    """It would let the other one in, and the members would part."""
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


def test_a_planted_bug_is_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    """Everybody is let in: the former release decides when the DC is lost."""
    monkeypatch.setattr(machine, "outdated_members", lambda hellos: ())
    bus = without_n1()
    former(bus, "n1", incarnation=2)
    bus.views(bus.names)
    bus.views(["n1", "n3"])
    assert phases(bus) == {"n1": "n1", "n2": "n2", "n3": "n1"}


class BeforeBundles(ReplicationMachine):
    """As in commit 6d994e32: it knows remote nodes, but not those of bundles."""

    def _send(self, message: Any) -> None:
        if isinstance(message, entries.Hello):
            message = msgspec.structs.replace(message, rules=entries.BUNDLES - 1, least_rules=entries.REMOTE_NODES)
        super()._send(message)

    def _exclude_incompatible_members(self) -> bool:
        return False


@pytest.mark.parametrize(("xml", "members"), [(FAR, {"n1", "n2", "n3"}), (BOX, {"n2", "n3"})])
def test_who_knows_only_remote_nodes_is_not_let_in_where_bundles_have_services(xml: bytes, members: set[str]) -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n2", "n3"])
    bus.submit("n2", change(1, section="resources", xml=xml))
    bus.run()
    bus.boot("n1", 1, incarnation=2).replica.__class__ = BeforeBundles
    bus.views(bus.names)
    assert set(phases(bus)) == members
