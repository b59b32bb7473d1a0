"""The controller's patience with those who are away, and the fencing that it asks for."""

from __future__ import annotations

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.ids import SECOND

from .bench import (
    RIGHTS,
    Bench,
    active,
    change,
    cib_with,
    device,
    fencing,
    operation,
    synapse,
)

# ---- patience -------------------------------------------------------------------------------------------------------


def test_while_a_manager_is_in_its_grace_nothing_moves() -> None:
    bench = active()
    bench.presence(n3="graced")
    bench.situation()
    bench.foreign(change())
    assert bench.runs() == [1]
    assert not bench.controller.is_idle
    bench.wait(9_000)
    assert bench.logged == []
    bench.wait(2_000)
    lapsed = bench.logged[0]
    assert isinstance(lapsed, entries.ManagerLapsed) and lapsed.node == "n3"
    assert bench.state.presence("n3") is Presence.LOST


def test_who_got_its_quorum_back_gives_the_others_a_moment_to_come_back_too() -> None:
    """A switch is on again: links prove themselves one after the other, and the last one is not shot for it."""
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.presence(n3="lost", n2="lost")
    bench.rights = msgspec.structs.replace(RIGHTS, fence=False, quorate=False, take_over=False)
    bench.situation()
    bench.schedule()
    bench.presence(n2="online")
    bench.rights = msgspec.structs.replace(RIGHTS, take_over=False)
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")))
    bench.wait(1_900)
    assert not any(isinstance(entry, entries.FenceRequest) for entry in bench.logged)
    bench.wait(200)
    assert any(isinstance(entry, entries.FenceRequest) for entry in bench.logged)


def test_a_manager_back_within_its_grace_costs_nothing() -> None:
    bench = active()
    bench.presence(n3="graced")
    bench.situation()
    bench.wait(5_000)
    bench.presence(n3="online")
    bench.situation()
    bench.wait(10_000)
    assert not any(isinstance(entry, entries.ManagerLapsed) for entry in bench.logged)
    assert bench.runs() == [1, 2]


def test_a_graced_manager_does_not_protect_another_that_is_lost() -> None:
    bench = active()
    bench.presence(n3="graced")
    bench.situation()
    assert bench.runs() == [1]
    bench.presence(n2="lost")
    bench.situation()
    assert bench.runs() == [1, 2]


def test_the_grace_is_counted_by_all_so_that_a_new_dc_does_not_prolong_it() -> None:
    bench = Bench()
    bench.dc = "n2"
    bench.presence(n1="online", n2="online", n3="graced")
    bench.situation()
    bench.wait(8_000)
    bench.dc = "n1"
    bench.presence(n2="online")
    bench.situation()
    bench.wait(2_500)
    assert any(isinstance(entry, entries.ManagerLapsed) for entry in bench.logged)


def test_nodes_never_seen_are_not_shot_while_they_boot() -> None:
    bench = Bench(cib_with({"dc-deadtime": "20s"}, device("f", pcmk_host_list="n1 n2 n3")))
    bench.presence(n1="online", n2="online")
    bench.rights = msgspec.structs.replace(RIGHTS, take_over=False)
    bench.situation()
    starting = operation(3, "start", "a", "n1")
    bench.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "monitor", "a", "n1")), synapse(starting))
    assert [request.operation for request in bench.requests()] == ["monitor"]  # a start would be refused now
    bench.wait(19_000)
    assert not any(isinstance(entry, entries.FenceRequest) for entry in bench.logged)
    bench.wait(2_000)
    assert any(isinstance(entry, entries.FenceRequest) for entry in bench.logged)


def test_patience_ends_when_all_are_there() -> None:
    bench = Bench()
    bench.presence(n1="online", n2="online")
    bench.situation()
    bench.presence(n3="online")
    bench.situation()
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    assert [request.operation for request in bench.requests()] == ["start"]


# ---- fencing switched off -------------------------------------------------------------------------------------------


def test_without_fencing_the_absent_lapse_with_a_warning() -> None:
    bench = active(cib_with({"stonith-enabled": "false"}))
    bench.presence(n3="lost")
    bench.situation()
    lapsed = bench.logged[0]
    assert isinstance(lapsed, entries.PeerLapsed)
    assert (lapsed.node, lapsed.boot_id, lapsed.cause) == ("n3", "boot-n3", "stonith-disabled")
    assert "fencing-disabled" in bench.codes()
    assert bench.state.presence("n3") is Presence.LAPSED
    assert len(bench.runs()) == 2


def test_without_fencing_nobody_is_taken_for_off_before_its_right_has_lapsed() -> None:
    bench = active(cib_with({"stonith-enabled": "false"}))
    bench.presence(n3="lost")
    bench.situation(lapses=(("n3", 8_000),), lapsed_at=(("n3", bench.now + 8 * SECOND),))
    bench.wait(7_900)
    assert bench.logged == []
    bench.wait(200)
    assert isinstance(bench.logged[0], entries.PeerLapsed) and bench.logged[0].cause == "lapse"


def test_without_fencing_nothing_is_computed_before_the_lapse_is_in_the_log() -> None:
    bench = active(cib_with({"stonith-enabled": "false"}))
    bench.hold = True
    bench.presence(n3="lost")
    bench.situation()
    assert len(bench.runs()) == 1
    assert bench.controller.state_name == "S_INTEGRATION"
    bench.deliver()
    assert len(bench.runs()) == 2


def test_without_quorum_nobody_lapses() -> None:
    bench = active(cib_with({"stonith-enabled": "false"}))
    bench.rights = msgspec.structs.replace(RIGHTS, fence=False, take_over=False, quorate=False)
    bench.presence(n2="lost", n3="lost")
    bench.situation()
    assert bench.logged == []


def test_without_fencing_unseen_nodes_get_their_time() -> None:
    bench = Bench(cib_with({"stonith-enabled": "false"}))
    bench.presence(n1="online", n2="online")
    bench.situation()
    assert bench.runs() == []
    bench.wait(21_000)
    assert isinstance(bench.logged[0], entries.PeerLapsed)
    assert bench.runs() == [1]


# ---- fencing --------------------------------------------------------------------------------------------------------


def test_starts_wait_for_the_fencing() -> None:
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    request = bench.logged[-1]
    assert isinstance(request, entries.FenceRequest)
    assert (request.target, request.boot_id, request.action, request.executor) == ("n3", "boot-n3", "reboot", "n1")
    assert bench.requests() == []
    bench.agent_exits(rc=0)
    assert bench.state.presence("n3") is Presence.DOWN
    assert [request.operation for request in bench.requests()] == ["start"]


def test_what_was_left_alone_on_a_fenced_node_is_started_at_once() -> None:
    """In maintenance the graph that fences the node has no start of what ran there: that needs another look."""
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")))
    runs = len(bench.runs())
    bench.agent_exits(rc=0)
    assert len(bench.runs()) == runs + 1
    bench.schedule()
    assert bench.controller.is_idle


def test_a_fencing_that_fails_blocks_what_waits_for_it_and_is_tried_again() -> None:
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3", pcmk_reboot_retries="1")))
    bench.presence(n3="lost")
    bench.situation()
    graph = (synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    for attempt in (1, 2, 3):
        bench.schedule(*graph)
        bench.wait(60_000)
        requests = [entry for entry in bench.logged if isinstance(entry, entries.FenceRequest)]
        assert [request.attempt for request in requests] == list(range(1, attempt + 1))
        if requests[-1].executor == "n1":
            bench.agent_exits(rc=1, errors="no answer")
        else:
            bench.foreign(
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
        assert bench.requests() == []
        assert bench.state.presence("n3") is Presence.LOST
        assert not bench.controller.is_idle


def test_no_right_no_fencing() -> None:
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.rights = msgspec.structs.replace(RIGHTS, fence=False, take_over=False, quorate=False)
    bench.presence(n2="lost", n3="lost")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")))
    assert bench.logged == []


def test_a_confirmation_that_settles_nothing_is_a_failure() -> None:
    """The target has booted since: a success for its former boot says nothing of it now."""
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "start", "a", "n1"), 1))
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.agent_exits(rc=0)
    assert bench.requests() == []


def test_unfencing_marks_the_node() -> None:
    bench = active(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    bench.foreign(change())
    bench.schedule(synapse(fencing(1, "n2", "on", CRM_meta_digests_all="f:fence_test:abc,")))
    bench.agent_exits(rc=0)
    updates = {entry.name: entry.value for entry in bench.logged if isinstance(entry, entries.AttributeUpdate)}
    assert updates["#digests-all"] == "f:fence_test:abc,"
    assert "#node-unfenced" in updates
