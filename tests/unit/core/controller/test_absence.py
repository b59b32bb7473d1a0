"""Tests for how long the controller waits for absent nodes, and for the fencing that it requests."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.ids import SECOND
from tests.build import device

from .rig import RIGHTS, ControllerRig, active, change, cib_with, fencing, operation, synapse


def test_while_a_manager_is_in_its_grace_nothing_moves() -> None:
    rig = active()
    rig.presence(n3="graced")
    rig.situation()
    rig.foreign(change())
    assert rig.runs() == [1]
    assert not rig.controller.is_idle
    rig.wait(9_000)
    assert rig.logged == []
    rig.wait(2_000)
    expiry = rig.logged[0]
    assert isinstance(expiry, entries.ManagerLapsed) and expiry.node == "n3"
    assert rig.state.presence("n3") is Presence.LOST


def test_who_got_its_quorum_back_gives_the_others_a_moment_to_come_back_too() -> None:
    """After a network switch comes back, links recover one by one. The last node must not be fenced for that."""
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.presence(n3="lost", n2="lost")
    rig.rights = msgspec.structs.replace(RIGHTS, may_fence=False, quorate=False, may_take_over=False)
    rig.situation()
    rig.schedule()
    rig.presence(n2="online")
    rig.rights = msgspec.structs.replace(RIGHTS, may_take_over=False)
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")))
    rig.wait(1_900)
    assert not any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)
    rig.wait(200)
    assert any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)


@pytest.mark.parametrize(("third_node", "wait_ms"), [("online", 2_000), ("down", 2_000), ("lost", 7_500)])
def test_a_long_token_lengthens_that_wait_only_until_all_nodes_have_been_back(third_node: str, wait_ms: int) -> None:
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.controller.token_ms = 6_500
    rig.presence(n3="lost", n2="lost")
    rig.situation(rights=msgspec.structs.replace(RIGHTS, may_fence=False, quorate=False, may_take_over=False))
    rig.schedule()
    rig.presence(n2="online", n3=third_node)
    rig.situation()
    rig.schedule()
    rig.presence(n2="lost", n3="online")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n2")))
    rig.wait(wait_ms - 100)
    assert not any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)
    rig.wait(200)
    assert any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)


def test_a_manager_that_returns_within_its_grace_period_causes_no_recovery() -> None:
    rig = active()
    rig.presence(n3="graced")
    rig.situation()
    rig.wait(5_000)
    rig.presence(n3="online")
    rig.situation()
    rig.wait(10_000)
    assert not any(isinstance(entry, entries.ManagerLapsed) for entry in rig.logged)
    assert rig.runs() == [1, 2]


def test_the_grace_period_of_one_manager_does_not_protect_another_that_is_lost() -> None:
    rig = active()
    rig.presence(n3="graced")
    rig.situation()
    assert rig.runs() == [1]
    rig.presence(n2="lost")
    rig.situation()
    assert rig.runs() == [1, 2]


def test_all_members_count_the_grace_period_so_that_a_new_dc_does_not_extend_it() -> None:
    rig = ControllerRig()
    rig.dc = "n2"
    rig.presence(n1="online", n2="online", n3="graced")
    rig.situation()
    rig.wait(8_000)
    rig.dc = "n1"
    rig.presence(n2="online")
    rig.situation()
    rig.wait(2_500)
    assert any(isinstance(entry, entries.ManagerLapsed) for entry in rig.logged)


def test_nodes_never_seen_are_not_shot_while_they_boot() -> None:
    rig = ControllerRig(cib_with({"dc-deadtime": "20s"}, device("f", pcmk_host_list="n1 n2 n3")))
    rig.presence(n1="online", n2="online")
    rig.rights = msgspec.structs.replace(RIGHTS, may_take_over=False)
    rig.situation()
    starting = operation(3, "start", "a", "n1")
    rig.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "monitor", "a", "n1")), synapse(starting))
    assert [request.operation for request in rig.requests()] == ["monitor"]  # a start would be refused now
    rig.wait(19_000)
    assert not any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)
    rig.wait(2_000)
    assert any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)


def test_the_wait_ends_when_all_nodes_are_online() -> None:
    rig = ControllerRig()
    rig.presence(n1="online", n2="online")
    rig.situation()
    rig.presence(n3="online")
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    assert [request.operation for request in rig.requests()] == ["start"]


def test_without_fencing_the_absent_lapse_with_a_warning() -> None:
    rig = active(cib_with({"stonith-enabled": "false"}))
    rig.presence(n3="lost")
    rig.situation()
    expiry = rig.logged[0]
    assert isinstance(expiry, entries.PeerLeaseExpired)
    assert (expiry.node, expiry.boot_id, expiry.cause) == ("n3", "boot-n3", "stonith-disabled")
    assert "fencing-disabled" in rig.codes()
    assert rig.state.presence("n3") is Presence.PRESUMED_OFF
    assert len(rig.runs()) == 2


def test_without_fencing_no_node_counts_as_off_before_its_rights_have_expired() -> None:
    rig = active(cib_with({"stonith-enabled": "false"}))
    rig.presence(n3="lost")
    rig.situation(self_fence_waits_ms=(("n3", 8_000),), self_fence_deadlines=(("n3", rig.now + 8 * SECOND),))
    rig.wait(7_900)
    assert rig.logged == []
    rig.wait(200)
    assert isinstance(rig.logged[0], entries.PeerLeaseExpired) and rig.logged[0].cause == "lapse"


def test_without_fencing_the_scheduler_waits_until_the_expiry_is_in_the_log() -> None:
    rig = active(cib_with({"stonith-enabled": "false"}))
    rig.hold = True
    rig.presence(n3="lost")
    rig.situation()
    assert len(rig.runs()) == 1
    assert rig.controller.state_name == "S_INTEGRATION"
    rig.deliver()
    assert len(rig.runs()) == 2


def test_without_quorum_no_node_expires() -> None:
    rig = active(cib_with({"stonith-enabled": "false"}))
    rig.rights = msgspec.structs.replace(RIGHTS, may_fence=False, may_take_over=False, quorate=False)
    rig.presence(n2="lost", n3="lost")
    rig.situation()
    assert rig.logged == []


def test_without_fencing_unseen_nodes_are_waited_for() -> None:
    rig = ControllerRig(cib_with({"stonith-enabled": "false"}))
    rig.presence(n1="online", n2="online")
    rig.situation()
    assert rig.runs() == []
    rig.wait(21_000)
    assert isinstance(rig.logged[0], entries.PeerLeaseExpired)
    assert rig.runs() == [1]


def test_starts_wait_for_the_fencing() -> None:
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    request = rig.logged[-1]
    assert isinstance(request, entries.FenceRequest)
    assert (request.target, request.boot_id, request.action, request.executor) == ("n3", "boot-n3", "reboot", "n1")
    assert rig.requests() == []
    rig.agent_exits(rc=0)
    assert rig.state.presence("n3") is Presence.DOWN
    assert [request.operation for request in rig.requests()] == ["start"]


def test_unmanaged_services_of_a_fenced_node_are_started_at_once() -> None:
    """In maintenance, the graph that fences the node does not start its services, so the scheduler must run again."""
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")))
    runs = len(rig.runs())
    rig.agent_exits(rc=0)
    assert len(rig.runs()) == runs + 1
    rig.schedule()
    assert rig.controller.is_idle


def test_a_fencing_that_fails_blocks_what_waits_for_it_and_is_tried_again() -> None:
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3", pcmk_reboot_retries="1")))
    rig.presence(n3="lost")
    rig.situation()
    graph = (synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    for attempt in (1, 2, 3):
        rig.schedule(*graph)
        rig.wait(60_000)
        requests = [entry for entry in rig.logged if isinstance(entry, entries.FenceRequest)]
        assert [request.attempt for request in requests] == list(range(1, attempt + 1))
        if requests[-1].executor == "n1":
            rig.agent_exits(rc=1, errors="no answer")
        else:
            rig.foreign(
                entries.FenceResult(
                    id=requests[-1].id,
                    target="n3",
                    boot_id="boot-n3",
                    action="reboot",
                    executor="n2",
                    device="",
                    confirmed=False,
                    reason="no answer",
                )
            )
        assert rig.requests() == []
        assert rig.state.presence("n3") is Presence.LOST
        assert not rig.controller.is_idle


def test_no_fencing_without_the_right_to_fence() -> None:
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.rights = msgspec.structs.replace(RIGHTS, may_fence=False, may_take_over=False, quorate=False)
    rig.presence(n2="lost", n3="lost")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")))
    assert rig.logged == []


def test_a_confirmation_that_settles_nothing_is_a_failure() -> None:
    """The target has rebooted since, and a success for its previous boot says nothing about the current one."""
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.agent_exits(rc=0)
    assert rig.requests() == []


def test_unfencing_marks_the_node() -> None:
    rig = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.foreign(change())
    rig.schedule(synapse(fencing(1, "n2", "on", CRM_meta_digests_all="f:fence_sim:abc,")))
    rig.agent_exits(rc=0)
    updates = {entry.name: entry.value for entry in rig.logged if isinstance(entry, entries.AttributeUpdate)}
    assert updates["#digests-all"] == "f:fence_sim:abc,"
    assert "#node-unfenced" in updates
