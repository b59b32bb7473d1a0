"""Tests for synchronization, commit and merge in `core/replication/machine`, on an ideal group layer."""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.commits import ACK_TIMER
from quorate.core.replication.refuted import refuted_devices
from quorate.core.replication.replica import Phase
from quorate.core.replication.view_change import HELLO_TIMER
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.engine import group
from quorate.model.entries import MAJORITY_STEP, Position
from quorate.model.ids import SECOND, ViewId

from .bus import Bus, change
from .machine_helpers import digests, options, settled_down


def test_members_come_to_one_state_and_one_dc():
    bus = Bus(3)
    bus.views(bus.names)
    assert {m.replica.phase for m in bus.members.values()} == {Phase.SYNCED}
    assert {m.replica.dc for m in bus.members.values()} == {"n1"}
    assert all(m.replica.writable for m in bus.members.values())
    assert len(digests(bus, *bus.names)) == 1


def test_change_is_committed_everywhere():
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n2", change(1))
    bus.run()
    for member in bus.members.values():
        assert change(1) in member.committed
        assert "o1" in options(bus, member.name)


def test_change_waits_for_a_majority_of_disks():
    bus = Bus(3)
    bus.views(bus.names)
    for name in ("n2", "n3"):
        bus.members[name].disk_works = False
    bus.submit("n1", change(1))
    bus.run()
    assert not any(m.committed for m in bus.members.values())
    from quorate.core import events as ev

    bus.carry("n2", bus.members["n2"].replica.handle_saved(ev.SaveFinished(key=bus.members["n2"].unsaved.pop()), 0))
    bus.run()
    assert all(change(1) in m.committed for m in bus.members.values())


def test_a_full_disk_and_its_recovery_are_each_reported_once():
    replica = Bus(1).members["n1"].replica
    report_codes = []
    for shortage in ("", "full", "full", "", ""):
        effects = replica.handle_saved(ev.SaveFinished(key=77, disk_space_warning=shortage), 0)
        report_codes += [effect.code for effect in effects if isinstance(effect, fx.Report)]
    assert report_codes == ["storage-low", "storage-room"]


def test_minority_cannot_change_the_configuration_and_adopts_the_majority():
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    bus.views(["n1"], ["n2", "n3"])
    assert not bus.members["n1"].replica.writable
    bus.submit("n1", change(2))
    bus.submit("n2", change(3))
    bus.run()
    assert change(2) in bus.members["n1"].lost
    assert "o2" not in options(bus, "n1")
    bus.views(bus.names)
    assert len(digests(bus, *bus.names)) == 1
    assert options(bus, "n1") >= {"o1", "o3"}
    assert bus.members["n1"].replica.state.position.lineage == bus.members["n2"].replica.state.position.lineage


def test_minoritys_higher_epoch_does_not_win():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"], ["n2", "n3"])
    for _ in range(5):  # n1 promises epoch after epoch, alone
        bus.views(["n1"])
    bus.submit("n2", change(7))
    bus.run()
    bus.members["n1"].replica._disk_saver.promised_epoch += 5 * MAJORITY_STEP
    bus.views(bus.names)
    assert "o7" in options(bus, "n1")


def test_forced_write_is_a_named_fork_kept_and_told():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"], ["n2", "n3"])
    bus.submit("n1", change(2, forced=True))
    bus.run()
    assert change(2, forced=True) in bus.members["n1"].committed
    assert bus.members["n1"].replica.state.fork_name
    bus.views(bus.names)
    assert bus.members["n1"].forks
    assert any(r.code == "configuration-lost" for r in bus.members["n1"].reports)
    assert "o2" not in options(bus, "n1")


def test_two_nodes_cut_apart_write_only_after_the_other_is_settled():
    bus = Bus(2, two_node=True)
    bus.views(bus.names)
    bus.views(["n1"], ["n2"])
    assert not bus.members["n1"].replica.writable
    bus.submit(
        "n1",
        entries.FenceRequest(
            id="f1",
            target="n2",
            boot_id="boot-n2-1",
            action="off",
            origin="n1",
            client="dc",
            executor="n1",
            devices=("d",),
            timeout_ms=1,
            delay_ms=0,
            cause="lost",
            at=1,
        ),
    )
    bus.submit(
        "n1",
        entries.FenceResult(
            id="f1", target="n2", boot_id="boot-n2-1", action="off", executor="n1", device="d", confirmed=True
        ),
    )
    bus.run()
    assert bus.members["n1"].replica.state.presence("n2") is Presence.DOWN
    assert bus.members["n1"].replica.writable


def test_a_fenced_boot_says_nothing_of_the_next():
    bus = Bus(2, two_node=True)
    bus.views(bus.names)
    bus.views(["n1"])
    bus.submit(
        "n1",
        entries.FenceRequest(
            id="f1",
            target="n2",
            boot_id="boot-n2-1",
            action="off",
            origin="n1",
            client="dc",
            executor="n1",
            devices=("d",),
            timeout_ms=1,
            delay_ms=0,
            cause="lost",
            at=1,
        ),
    )
    bus.run()
    bus.boot("n2", 2, incarnation=2, boot_id="boot-n2-2")
    bus.views(bus.names)
    fence = bus.members["n1"].replica.state.fences["f1"]
    assert fence.result is not None and fence.result.is_obsolete
    bus.submit(
        "n1",
        entries.FenceResult(
            id="f1", target="n2", boot_id="boot-n2-1", action="off", executor="n1", device="d", confirmed=True
        ),
    )
    bus.run()
    assert bus.members["n1"].replica.state.presence("n2") is Presence.ONLINE


def test_joiner_with_an_empty_disk_gets_the_state():
    bus = Bus(3)
    bus.views(["n1", "n2"])
    bus.submit("n1", change(1))
    bus.run()
    bus.views(bus.names)
    assert "o1" in options(bus, "n3")
    assert len(digests(bus, *bus.names)) == 1


def test_long_message_travels_in_parts():
    bus = Bus(3)
    bus.views(["n1", "n2"])
    big = change(1)
    xml = (
        b'<cluster_property_set id="cib-bootstrap-options"><nvpair id="big" name="big" value="%s"/>'
        b"</cluster_property_set>" % (b"x" * 300_000)
    )
    big = entries.Change(**{**{f: getattr(big, f) for f in big.__struct_fields__}, "xml": xml})
    bus.submit("n1", big)
    bus.run()
    assert "big" in options(bus, "n2")
    bus.views(bus.names)
    assert "big" in options(bus, "n3")


def test_same_request_twice_is_one_change():
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.submit("n2", change(1))
    bus.run()
    assert bus.members["n3"].replica.state.position == Position(bus.members["n3"].replica.epoch, 1)


def test_an_odd_replica_finds_out_and_takes_the_others_state():
    """One replica differs, here by a stray attribute. At the next comparison it reports that, saves what it had, and
    leaves.
    """
    bus = Bus(3)
    bus.views(bus.names)
    odd = bus.members["n3"]
    options_of_odd = odd.replica.state.cib.configuration.find("crm_config/cluster_property_set")
    assert options_of_odd is not None
    options_of_odd.set("score", "7")
    odd.replica.state.cib.invalidate_caches()
    for number in range(70):
        bus.submit("n1", change(number))
        bus.run()
    assert any(report.code == "replica-differs" for report in odd.reports)
    assert odd.forks
    assert not odd.replica.is_synced
    bus.views(bus.names)
    assert len(digests(bus, *bus.names)) == 1


def test_a_members_own_history_survives_views_that_never_settled():
    """n3 returns from another partition, and the view in which it says so ends at once. In the next view n2 and n3 come
    from the same view, and yet n2 knows nothing of what n3 did alone.
    """
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1", "n2"], ["n3"])
    bus.submit("n3", entries.AttributeUpdate(request_id="a", node="n3", name="alone", value="1"))
    bus.run()
    bus.views(bus.names, settle=False)
    bus.views(["n2", "n3"], ["n1"])
    for name in ("n2", "n3"):
        assert status.get_attribute(bus.members[name].replica.state.cib, "n3", "alone") == "1"


@pytest.mark.parametrize(
    ("policy", "action", "after"),
    [("ignore", "reboot", Presence.LOST), ("ignore", "off", Presence.DOWN), ("stop", "reboot", Presence.DOWN)],
)
def test_a_rebooted_node_may_be_up_on_the_side_of_one_that_is_lost_later(policy: str, action: str, after: Presence):
    """In seed 6995, with the policy `ignore`, both partitions served, and each considered the other's rebooted node
    off.
    """
    bus = Bus(4)
    bus.views(bus.names)
    xml = (
        f'<cluster_property_set id="o"><nvpair id="p" name="no-quorum-policy" value="{policy}"/></cluster_property_set>'
    )
    bus.submit("n1", change(1, xml=xml.encode()))
    bus.run()
    bus.views(["n1", "n2", "n3"])
    settled_down(bus, "n1", "n4", action)
    assert bus.members["n1"].replica.state.presence("n4") is Presence.DOWN
    bus.views(["n1", "n2"], ["n3", "n4"])
    assert bus.members["n1"].replica.state.presence("n4") is after


def test_a_graced_nodes_disk_is_missing_from_a_majority():
    """n2's machine is up but its manager is gone. It is neither a member with the entry on its disk nor
    certainly down.
    """
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1", "n2"])
    settled_down(bus, "n1", "n3")
    bus.counter += 1
    view = group.View(id=ViewId(bus.counter, 1), nodes=(1, 2), members=(1,), transitional=(1,))
    bus.members["n1"].view, bus.members["n2"].view = view, None
    bus.feed("n1", group.ViewChanged(view=view))
    bus.run()
    replica = bus.members["n1"].replica
    assert replica.state.presence("n2") is Presence.IN_GRACE_PERIOD and replica.state.presence("n3") is Presence.DOWN
    assert replica.is_synced and not replica.writable
    bus.submit("n1", change(1))
    bus.run()
    assert change(1) not in bus.members["n1"].committed
    incarnation = replica.state.nodes["n2"].incarnation
    bus.submit("n1", entries.ManagerLapsed(node="n2", incarnation=incarnation))
    settled_down(bus, "n1", "n2")
    assert replica.writable
    bus.submit("n1", change(2))
    bus.run()
    assert change(2) in bus.members["n1"].committed


def test_a_fencing_of_a_node_never_seen_says_nothing_once_it_is_here():
    """Startup fencing names no boot. A node that joins meanwhile is alive, whatever the device reports later."""
    bus = Bus(3)
    bus.views(["n1", "n2"])
    bus.submit(
        "n1",
        entries.FenceRequest(
            id="f",
            target="n3",
            boot_id="",
            action="reboot",
            origin="n1",
            client="dc",
            executor="n1",
            devices=("d",),
            timeout_ms=1,
            delay_ms=0,
            cause="never seen",
            at=1,
        ),
    )
    bus.run()
    bus.members["n1"].replica._running_keys = lambda: ("fence:f",)
    bus.views(bus.names)
    bus.submit(
        "n1",
        entries.FenceResult(
            id="f", target="n3", boot_id="", action="reboot", executor="n1", device="d", confirmed=True
        ),
    )
    bus.run()
    for member in bus.members.values():
        assert member.replica.state.presence("n3") is Presence.ONLINE
        result = member.replica.state.fences["f"].result
        assert result is not None and result.is_obsolete


def test_a_change_that_a_forced_fork_overtakes_is_reported_as_lost():
    """Two forced writes of a lone node get ahead of the majority's last change, which is saved and reported as lost."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.members["n2"].view = None  # n2 does not receive the change
    bus.submit("n1", change(1))
    bus.run()
    assert change(1) in bus.members["n1"].committed
    bus.views(["n2"])
    for number in (2, 3):
        bus.submit("n2", change(number, forced=True))
    bus.run()
    bus.views(bus.names)
    assert any(report.code == "configuration-lost" for report in bus.members["n1"].reports)
    assert bus.members["n1"].forks


@pytest.mark.parametrize("writes", [False, True])
def test_being_left_alone_does_not_outrank_what_a_later_majority_writes(writes: bool):
    """Neither the epochs that a sole survivor went through nor its changes in them win (seed 8890). They are saved as a
    fork.
    """
    bus = Bus(3)
    bus.views(bus.names)
    settled_down(bus, "n1", "n2")
    settled_down(bus, "n1", "n3")
    for _ in range(5):
        bus.views(["n1"])
        assert bus.members["n1"].replica.writable
    if writes:
        bus.submit("n1", change(1))
        bus.run()
    before = bus.members["n1"].replica.state.position
    for node_id, name in ((2, "n2"), (3, "n3")):
        former = bus.members[name].replica
        again = bus.boot(name, node_id, incarnation=2).replica
        again.state.position, again._disk_saver.promised_epoch = former.state.position, former.promised_epoch
    bus.views(["n2", "n3"])
    bus.submit("n2", change(7))
    bus.run()
    assert bus.members["n2"].committed, "a majority"
    bus.views(bus.names)
    assert bus.members["n1"].replica.state.position > before
    assert "o7" in options(bus, "n1") and "o1" not in options(bus, "n1")
    assert bus.members["n1"].forks


def test_the_survivors_own_change_begins_its_lineage():
    bus = Bus(3)
    bus.views(bus.names)
    settled_down(bus, "n1", "n2")
    settled_down(bus, "n1", "n3")
    bus.views(["n1"])
    replica = bus.members["n1"].replica
    assert replica.state.position.lineage < replica.epoch
    bus.submit("n1", change(3))
    bus.run()
    assert replica.state.position == Position(replica.epoch, 1)


def acks(bus: Bus) -> list[entries.Ack]:
    """Return the acknowledgements that are in transit."""
    messages = [entries.decode(submit.payload).message for _, submit in bus.wire]
    return [message for message in messages if isinstance(message, entries.Ack)]


def acks_while_running(bus: Bus) -> int:
    """Deliver all messages, and return the number of acknowledgements that were sent."""
    count = 0
    while bus.wire:
        count += isinstance(entries.decode(bus.wire[0][1].payload).message, entries.Ack)
        bus.step()
    return count


def test_a_change_is_acknowledged_once_and_after_the_disk():
    bus = Bus(3)
    bus.views(bus.names)
    for member in bus.members.values():
        member.disk_works = False
    bus.submit("n1", change(1))
    assert acks_while_running(bus) == 0 and not bus.members["n1"].committed
    for name, member in bus.members.items():
        bus.carry(name, member.replica.handle_saved(ev.SaveFinished(key=member.unsaved.pop()), 0))
    assert [ack.durable for ack in acks(bus)] == [ack.received for ack in acks(bus)] and len(acks(bus)) == 3
    bus.run()
    assert bus.members["n1"].committed == [change(1)]


def test_the_acknowledgement_timer_is_cancelled_when_the_last_change_is_on_disk():
    bus = Bus(3)
    bus.views(bus.names)
    member = bus.members["n3"]
    member.disk_works = False
    for number in (1, 2):
        bus.submit("n1", change(number))
    bus.run()
    cancellations = []
    for key in member.unsaved:
        outputs = member.replica.handle_saved(ev.SaveFinished(key=key), 0)
        cancellations.append(fx.CancelTimer(name=ACK_TIMER) in outputs)
        bus.carry("n3", outputs)
        bus.run()
    assert cancellations == [False, True]


def test_receipt_is_acknowledged_when_the_disk_is_slow():
    """The others' answers wait for every member to have the change, not for every disk."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.members["n3"].disk_works = False
    bus.submit("n1", change(1))
    bus.run()
    replica = bus.members["n1"].replica
    assert bus.members["n1"].committed == [change(1)] and not replica.is_applied_everywhere(replica.applied_index)
    bus.carry("n3", bus.members["n3"].replica.handle_timer(ACK_TIMER, 10**9))
    (ack,) = acks(bus)
    assert ack.received > ack.durable
    bus.run()
    assert replica.is_applied_everywhere(replica.applied_index)


def test_an_acknowledgement_that_the_engine_lost_is_resent_after_a_while():
    """An engine that has left loses everything that it is given, so an immediate retry would loop."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    while not acks(bus):
        bus.step()
    lost = [(sender, submit) for sender, submit in bus.wire if sender == "n2"]
    bus.wire.remove(lost[0])
    bus.feed("n2", group.SubmissionLost(token=lost[0][1].token, cause="left"))
    assert not [sender for sender, _ in bus.wire if sender == "n2"]
    bus.carry("n2", bus.members["n2"].replica.handle_timer(ACK_TIMER, 10**9))
    assert [sender for sender, _ in bus.wire if sender == "n2"]
    bus.run()
    replica = bus.members["n1"].replica
    assert bus.members["n1"].committed == [change(1)] and replica.is_applied_everywhere(replica.applied_index)


def test_changes_one_after_the_other_are_acknowledged_once_each():
    """The timer of an earlier change, whose disk write was quick, must not cause an early acknowledgement of a later
    one.
    """
    bus = Bus(3)
    bus.views(bus.names)
    for number in (1, 2):
        for member in bus.members.values():
            member.disk_works = False
        bus.submit("n1", change(number))
        assert acks_while_running(bus) == 0
        for name, member in bus.members.items():
            bus.carry(name, member.replica.handle_saved(ev.SaveFinished(key=member.unsaved.pop()), 0))
        assert acks_while_running(bus) == 3
        for name, member in bus.members.items():
            bus.carry(name, member.replica.handle_timer(ACK_TIMER, 10**9))
    assert bus.members["n1"].committed == [change(1), change(2)]


def test_a_forced_write_stays_a_fork_until_the_survivors_lineage_begins():
    """The other nodes are settled, so the forced write is in effect. But a majority that returns without it takes
    precedence, so it is marked as a fork and its loss is reported.
    """
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"])
    bus.submit("n1", change(2, forced=True))
    bus.run()
    settled_down(bus, "n1", "n2")
    settled_down(bus, "n1", "n3")
    survivor = bus.members["n1"]
    assert survivor.replica.writable and survivor.replica.state.fork_name
    bus.views(["n2", "n3"])
    bus.submit("n2", change(7))
    bus.run()
    bus.views(bus.names)
    assert survivor.forks and any(report.code == "configuration-lost" for report in survivor.reports)
    assert "o7" in options(bus, "n1") and not survivor.replica.state.fork_name


def test_the_survivors_own_change_makes_its_fork_the_configuration():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"])
    bus.submit("n1", change(2, forced=True))
    bus.run()
    settled_down(bus, "n1", "n2")
    settled_down(bus, "n1", "n3")
    bus.submit("n1", change(3))
    bus.run()
    replica = bus.members["n1"].replica
    assert not replica.state.fork_name and replica.state.position == Position(replica.epoch, 1)


@pytest.mark.parametrize("snapshot", [True, False])
def test_a_node_that_was_taken_for_off_while_it_was_away_goes_down_when_it_is_back(snapshot: bool):
    """The device or the operator who confirmed it was wrong, and the others have been free to start its
    services since.
    """
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1", "n2"], ["n3"])
    settled_down(bus, "n1", "n3")
    if snapshot:
        bus.submit("n1", change(1))
        bus.run()
    bus.views(bus.names)
    assert bus.members["n3"].stops == ["off"], "as was asked of the device"
    assert "fenced-and-alive" in [report.code for report in bus.members["n3"].reports]
    assert not bus.members["n1"].stops and not bus.members["n2"].stops
    for name in ("n1", "n2"):  # they know that the device is unreliable
        assert refuted_devices(bus.members[name].replica.state) == {"d": "n3"}


def test_the_next_boot_of_a_fenced_node_stays_up():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1", "n2"])
    settled_down(bus, "n1", "n3")
    bus.boot("n3", 3, incarnation=2)
    bus.views(bus.names)
    assert not bus.members["n3"].stops and bus.members["n1"].replica.state.presence("n3") is Presence.ONLINE


def marks(outputs: list[Any]) -> list[tuple[bool, bool]]:
    return [(effect.is_dirty, bool(effect.fork_name)) for effect in outputs if isinstance(effect, fx.SavePromisedEpoch)]


def test_a_fork_is_on_disk_before_the_change_that_makes_it_one_and_until_it_is_none():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"])
    replica = bus.members["n1"].replica
    outputs = replica.submit(change(2, forced=True))
    sent = next(effect.request for effect in outputs if isinstance(effect, fx.ToEngine))
    assert isinstance(sent, group.SubmitRequest) and replica.view is not None
    delivery = group.MessageDelivered(view=replica.view.id, sender=1, payload=sent.payload, token=sent.token)
    outputs = replica.handle_engine(delivery, 0)
    kinds = [type(effect) for effect in outputs if isinstance(effect, (fx.SavePromisedEpoch, fx.SaveState))]
    assert kinds == [fx.SavePromisedEpoch, fx.SaveState] and marks(outputs) == [(False, True)]
    bus.carry("n1", outputs)
    bus.views(bus.names)
    assert not replica.state.fork_name
    assert marks(replica.handle_timer("replication-hello", 0)) == [], "what the disk knows is not told twice"
    assert replica._disk_saver.saved_marks == (False, "")


def test_uncommitted_changes_are_marked_on_disk_when_the_view_ends():
    bus = Bus(3)
    bus.views(bus.names)
    replica = bus.members["n1"].replica
    bus.submit("n1", change(1))
    bus.step()  # applied by all; nobody has heard of the others' disks
    view = group.View(id=ViewId(9, 1), nodes=(1,), members=(1,), transitional=(1,))
    assert marks(replica.handle_engine(group.ViewChanged(view=view), 0)) == [(True, False)]


def test_a_manager_that_was_restarted_knows_its_fork():
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"], ["n2", "n3"])
    bus.submit("n1", change(2, forced=True))
    bus.run()
    before = bus.members["n1"].replica
    again = bus.boot("n1", 1, incarnation=2, boot_id="boot-n1-1").replica
    again.state.cib, again.state.position = before.state.cib, before.state.position
    again.restore(dirty=before._disk_saver.dirty, forked=before.state.fork_name)
    bus.views(bus.names)
    reports = [report for report in bus.members["n1"].reports if report.code == "configuration-lost"]
    assert len(reports) == 1 and reports[0].fields["forked"].startswith("n1 by root at ")


@pytest.mark.parametrize(
    ("boot_id", "kept"), [("boot-n2-1", {"pingd": "100", "fail-count-a#start_0": "INFINITY"}), ("another", {})]
)
def test_node_attributes_outlive_the_manager_but_not_the_boot(boot_id: str, kept: dict[str, str]):
    """Otherwise a service that needs the attribute would move away from a node whose manager was restarted."""
    bus = Bus(3)
    bus.views(bus.names)
    for name, value in {"pingd": "100", "fail-count-a#start_0": "INFINITY", "shutdown": "1700000000"}.items():
        bus.submit("n1", entries.AttributeUpdate(request_id=name, node="n2", name=name, value=value))
    bus.run()
    bus.views(["n1", "n3"])
    bus.boot("n2", 2, incarnation=2, boot_id=boot_id)
    bus.views(bus.names)
    assert [status.transient_attributes(bus.members[name].replica.state.cib, "n2") for name in bus.names] == [kept] * 3


def test_entries_wait_while_the_engine_has_no_room():
    bus = Bus(3)
    bus.views(bus.names)
    replica = bus.members["n1"].replica
    assert replica.handle_engine(group.FlowControl(room_bytes=0), 0) == []
    assert replica.submit(change(1)) == [] and replica.submit(change(2)) == []
    assert not replica.is_stable()
    first = replica.handle_engine(group.FlowControl(room_bytes=1), 0)
    sent = [effect for effect in first if isinstance(effect, fx.ToEngine)]
    assert len(sent) == 1, "no more than there is room for, and one at least"
    assert [effect.name for effect in first if isinstance(effect, fx.SetTimer)] == ["replication-flow"]
    assert replica.submit(change(3)) == [], "in their order"
    bus.carry("n1", first)
    replica.handle_engine(group.FlowControl(room_bytes=100_000), 0)
    for _ in range(3):
        bus.carry("n1", replica.handle_timer("replication-flow", 0))
    bus.run()
    assert "o1" in options(bus, "n2")


def test_a_long_hello_on_a_slow_line_is_waited_for_as_long_as_it_comes():
    bus = Bus(2)
    bus.views(bus.names)
    replica = bus.members["n1"].replica
    view = group.View(id=ViewId(99, 1), nodes=(1, 2), members=(1, 2), transitional=(1, 2))
    view_effects = replica.handle_engine(group.ViewChanged(view=view), 0)
    own = next(effect.request for effect in view_effects if isinstance(effect, fx.ToEngine))
    replica.handle_engine(group.MessageDelivered(view=view.id, sender=1, payload=own.payload, token=own.token), 0)
    part = entries.encode(view.id, entries.MessageFragment(message=1, number=0, count=9, data=b"x"))
    replica.handle_engine(group.MessageDelivered(view=view.id, sender=2, payload=part, token=None), 2 * SECOND)

    def at_the_timer(now: int) -> list[Any]:
        return [type(effect).__name__ for effect in replica.handle_timer(HELLO_TIMER, now)]

    assert at_the_timer(3 * SECOND) == ["SetTimer"]
    assert "ToEngine" in at_the_timer(5 * SECOND), "it goes on without who has stopped talking"


def test_what_a_view_decided_and_could_not_send_is_void_with_it():
    bus = Bus(3)
    bus.views(bus.names)
    replica = bus.members["n1"].replica
    replica.handle_engine(group.FlowControl(room_bytes=0), 0)
    decided, decided_entry, forced = entries.ShutdownDone(node="n2"), change(1), change(2, forced=True)
    assert replica.submit(decided) == replica.submit(decided_entry) == replica.submit(forced) == []
    view = group.View(id=ViewId(99, 1), nodes=(1, 2), members=(1, 2), transitional=(1, 2))
    lost = [
        effect for effect in replica.handle_engine(group.ViewChanged(view=view), 0) if isinstance(effect, ev.EntryLost)
    ]
    assert [effect.entry for effect in lost] == [decided, forced], (
        "who may force it with quorum may not make a fork of it without"
    )
    assert replica._outbox.queued_entries == [decided_entry]


_DIGITS = b"9" * 5_000
_ODD_PLACE = (
    '<diff format="2"><change operation="create" path="/cib/configuration/nodes" '
    'position="²"><node id="7" uname="q"/></change></diff>'
)


@pytest.mark.parametrize(
    "odd",
    [
        change(1, kind="create", xpath="//comment()", xml=b'<nvpair id="q" name="a" value="1"/>'),
        change(1, kind="delete", xpath="//a\x01"),
        change(1, client="\x01"),
        change(
            1,
            xml=b'<cluster_property_set id="s"><nvpair id="a" name="a" value="value+=%s"/></cluster_property_set>'
            % _DIGITS,
        ),
        change(1, kind="patch", xml=_ODD_PLACE.encode()),
        change(1, kind="patch", xml=b'<diff format="2"><version><target epoch="2147483647"/></version></diff>'),
        entries.AttributeUpdate(request_id="1", node="n1", name="f", value="+=" + "9" * 5_000),
        entries.AttributeUpdate(request_id="1", node="n1\x01", name="f", value="1"),
    ],
)
def test_no_entry_ends_the_managers(odd: entries.Entry):
    bus = Bus(3)
    bus.views(bus.names)
    comment = change(8, xml=b"<crm_config><!-- ours --></crm_config>")
    for entry in (comment, odd, change(9)):
        bus.carry("n1", bus.members["n1"].replica.submit(entry))
        bus.run()
    assert all("o9" in options(bus, name) for name in bus.names) or "2147483647" in repr(odd)
    assert len({bus.members[name].replica.state.cib.digest() for name in bus.names}) == 1


def falsely_fenced(bus: Bus, side: str, victim: str) -> None:
    """Make only the partition of `side` believe that `victim` is off."""
    settled_down(bus, side, victim)


def test_a_node_that_was_falsely_fenced_goes_down_also_when_the_view_begins_with_its_own_state():
    """Its configuration is newer, so the others start from its state, which does not record that it is off."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.views(["n1"], ["n2", "n3"])
    falsely_fenced(bus, "n2", "n1")
    bus.submit("n1", change(1, forced=True))
    bus.run()
    bus.members["n1"].replica.state.position = Position(99 * MAJORITY_STEP, 1)
    bus.views(bus.names)
    assert bus.members["n1"].stops == ["reboot"]
    assert not bus.members["n2"].stops and not bus.members["n3"].stops


def test_of_two_that_hold_each_other_for_off_one_stays():
    bus = Bus(2)
    bus.views(bus.names)
    bus.views(["n1"], ["n2"])
    falsely_fenced(bus, "n1", "n2")
    falsely_fenced(bus, "n2", "n1")
    bus.views(bus.names)
    assert [bool(bus.members[name].stops) for name in ("n1", "n2")] == [False, True]
