"""Who is told of what happened to a clone's instances, when the DC that was to say it is gone or plans anew."""

from __future__ import annotations

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import mark_stopped
from quorate.core.replication.notices import OwedNotice
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries

from .rig import ControllerRig, change, operation, result_of, synapse

EVERYBODY = {
    "notify": "true",
    "globally_unique": "false",
    "notify_active_resource": "s:0 s:1",
    "notify_active_uname": "n2 n3",
    "notify_promote_resource": "s:0",
    "notify_promote_uname": "n2",
    "notify_start_resource": " ",
    "notify_start_uname": " ",
    "notify_stop_resource": " ",
    "notify_stop_uname": " ",
}


def request(what: str, node: str, key: str = "1:1:0:former", **meta: str) -> entries.ActionRequest:
    return entries.ActionRequest(
        key=key,
        node=node,
        executor=node,
        resource="s",
        agent_class="ocf",
        provider="heartbeat",
        agent="Dummy",
        operation=what,
        interval_ms=0,
        timeout_ms=20_000,
        target_rc=0,
        parameters={"ip": "10.0.0.1"},
        meta=EVERYBODY | meta,
    )


def came_to_pass(*results: tuple[str, str, int]) -> ControllerRig:
    """Under another DC: operation, node and exit code. Of the first two everybody has been told."""
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    for number, (what, node, rc) in enumerate(results):
        one = request(what, node, f"{number}:1:0:former")
        rig.foreign(one)
        rig.foreign(result_of(one, rc=rc))
        if number == 1:
            rig.state.owed_notices.clear()
    return rig


def promoted_elsewhere() -> ControllerRig:
    """Under another DC: the promotion on n2 has ended, and nobody has been told."""
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    rig.foreign(request("promote", "n2"))
    rig.foreign(result_of(request("promote", "n2")))
    return rig


def told(one: entries.ActionRequest) -> tuple[str, str, str]:
    return one.node, one.meta["notify_type"], one.meta["notify_operation"]


def test_a_new_dc_tells_what_the_former_one_did_not() -> None:
    rig = promoted_elsewhere()
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "after", "n2")))
    assert [one.operation for one in rig.requests()] == ["notify", "notify", "start"]
    first, second, start = rig.requests()
    assert [told(one) for one in (first, second)] == [("n2", "post", "promote"), ("n3", "post", "promote")]
    assert first.parameters == {"ip": "10.0.0.1"} and first.meta["notify_promote_uname"] == "n2"
    assert first.key != second.key
    rig.result(first.key)
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n3", "s"),)]
    rig.result(second.key)
    rig.result(start.key)
    assert rig.state.owed_notices == {} and rig.controller.is_idle


def test_who_is_being_told_is_not_told_twice() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("notify", "n3", "2:1:0:former", notify_type="post", notify_operation="promote"))
    rig.situation()
    rig.schedule()
    assert [one.node for one in rig.requests()] == ["n2"]


def test_what_the_graph_tells_itself_is_left_to_it() -> None:
    """The promotion has ended while the scheduler ran: its graph has it with its news."""
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    rig.foreign(request("promote", "n2"))
    rig.situation()
    rig.foreign(result_of(request("promote", "n2")))
    promote = msgspec.structs.replace(operation(1, "promote", "s", "n2"), in_flight_key="1:1:0:former")
    news = operation(2, "notify", "s", "n3", CRM_meta_notify_type="post", CRM_meta_notify_operation="promote")
    rig.schedule(synapse(promote), synapse(news, 1))
    assert [(one.operation, one.node) for one in rig.requests()] == [("notify", "n3")]


def test_a_transition_that_is_given_up_owes_its_news() -> None:
    rig = ControllerRig()
    rig.all_online()
    meta = {f"CRM_meta_{name}": value for name, value in EVERYBODY.items()}
    slow = synapse(operation(2, "start", "slow", "n1"))
    rig.schedule(
        synapse(operation(1, "promote", "s", "n2", **meta)), slow, synapse(operation(3, "notify", "s", "n3"), 1, 2)
    )
    rig.result(rig.requests()[0].key)
    rig.foreign(change())
    rig.wait(1_000)
    rig.schedule(synapse(rig.again(slow.actions[0])))
    assert [(one.operation, one.node) for one in rig.requests()[2:]] == [("notify", "n2"), ("notify", "n3")]


def test_nobody_is_owed_anything_when_it_is_gone_or_nothing_happened() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("stop", "n3", "3:1:0:former", notify_stop_resource="s:1", notify_stop_uname="n3"))
    rig.foreign(result_of(request("stop", "n3", "3:1:0:former")))
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n2", "s"),), (("n2", "s"),)]
    rig.foreign(request("promote", "n2", "4:1:0:former"))
    rig.foreign(result_of(request("promote", "n2", "4:1:0:former"), rc=1))
    assert len(rig.state.owed_notices) == 2


def test_the_debt_travels_with_the_state_and_an_older_state_has_none() -> None:
    state = promoted_elsewhere().state
    again = ReplicatedState.decode(state.encode(), state.position)
    assert (
        again.owed_notices
        == state.owed_notices
        == {("n2", "s"): OwedNotice(request("promote", "n2"), (("n2", "s"), ("n3", "s")))}
    )
    row = msgspec.msgpack.decode(state.encode())
    older = ReplicatedState.decode(msgspec.msgpack.encode(row[:6]), state.position)
    assert older.owed_notices == older.live_instances == {}


def test_who_starts_while_another_is_promoted_is_told_too() -> None:
    """Its start was planned when nobody was promoted: before the promotion has ended, or after."""
    for begun_before in (True, False):
        rig = ControllerRig()
        rig.presence(n1="online", n2="online", n3="online")
        promote, start = request("promote", "n2"), request("start", "n1", "5:1:0:former")
        result = result_of(promote)
        for entry in (promote, start, result) if begun_before else (promote, result, start):
            rig.foreign(entry)
        assert rig.state.owed_notices["n2", "s"].recipients == (("n1", "s"), ("n2", "s"), ("n3", "s"))


def test_who_starts_and_knows_of_the_promotion_is_not_told() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("start", "n1", "5:1:0:former", notify_promoted_uname="n2"))
    assert rig.state.owed_notices["n2", "s"].recipients == (("n2", "s"), ("n3", "s"))


def lost_under_another_dc(how: str) -> ControllerRig:
    """Three instances, the one on n2 promoted; n2 is fenced, and the DC that asked for it dies before it has told anybody."""
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    for number, node in enumerate(("n1", "n2", "n3")):
        names = {"notify_start_resource": f"s:{number}", "notify_start_uname": node, "notify_active_resource": " "}
        rig.foreign(request("start", node, f"{number}:1:0:former", **names))
        rig.foreign(result_of(request("start", node, f"{number}:1:0:former", **names)))
    rig.foreign(request("promote", "n2"))
    rig.foreign(result_of(request("promote", "n2")))
    rig.state.owed_notices.clear()  # all that is told
    if how == "stopped":
        rig.foreign(request("stop", "n3", "9:1:0:former", notify="false"))
        rig.foreign(result_of(request("stop", "n3", "9:1:0:former", notify="false")))
    mark_stopped(rig.state, "n2", Presence.DOWN)
    return rig


def test_the_others_are_told_of_what_was_lost_with_a_fenced_node() -> None:
    rig = lost_under_another_dc("")
    rig.situation()
    rig.schedule()
    assert [told(one) for one in rig.requests()] == [("n1", "post", "stop"), ("n3", "post", "stop")]
    meta = rig.requests()[0].meta
    assert (meta["notify_stop_resource"], meta["notify_stop_uname"], meta["notify_demote_uname"]) == ("s:0", "n2", "n2")
    assert (meta["notify_promoted_uname"], meta["notify_unpromoted_uname"]) == ("n2", "n1 n3")
    for one in rig.requests():
        rig.result(one.key)
    assert rig.state.owed_notices == {} and set(rig.state.live_instances) == {("n1", "s"), ("n3", "s")}


def test_who_was_stopped_is_told_of_no_loss() -> None:
    rig = lost_under_another_dc("stopped")
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n1", "s"),)]
    again = ReplicatedState.decode(rig.state.encode(), rig.state.position)
    assert again.live_instances == rig.state.live_instances and again.owed_notices == rig.state.owed_notices


def test_a_promotion_that_only_a_probe_has_seen_is_told() -> None:
    """The manager of its node was killed in the middle of it."""
    rig = came_to_pass(("start", "n2", 0), ("start", "n3", 0), ("monitor", "n2", 8), ("monitor", "n2", 8))
    (notice,) = rig.state.owed_notices.values()
    assert (notice.request.operation, notice.recipients) == ("promote", (("n2", "s"), ("n3", "s")))
    assert (notice.request.meta["notify_promote_uname"], notice.request.meta["notify_promoted_uname"]) == ("n2", " ")


def test_who_returns_and_a_promoted_one_are_introduced() -> None:
    """n3 counted as lost without fencing, and is back with what ran there; nobody knows whom it follows."""
    returned = [("start", "n2", 0), ("promote", "n2", 0), ("monitor", "n3", 0), ("monitor", "n3", 0)]
    ((about, notice),) = came_to_pass(*returned).state.owed_notices.items()
    assert (about, notice.request.operation, notice.recipients) == (("n2", "s"), "promote", (("n3", "s"),))


def test_two_promoted_ones_are_introduced_to_each_other() -> None:
    rig = came_to_pass(("promote", "n2", 0), ("start", "n3", 0), ("monitor", "n1", 8), ("monitor", "n1", 8))
    assert {about: notice.recipients for about, notice in rig.state.owed_notices.items()} == {
        ("n1", "s"): (("n1", "s"), ("n2", "s"), ("n3", "s")),
        ("n2", "s"): (("n1", "s"),),
    }


def demoted(**meta: str) -> ControllerRig:
    """Two sides had both promoted, n2 and n3; the plan demotes n3, and tells everybody of that."""
    rig = ControllerRig()
    rig.all_online()
    known = EVERYBODY | {
        "notify_active_resource": "s:0 s:1 s:2",
        "notify_active_uname": "n1 n2 n3",
        "notify_promoted_resource": "s:1 s:2",
        "notify_promoted_uname": "n2 n3",
        "notify_demote_resource": "s:2",
        "notify_demote_uname": "n3",
        "notify_promote_resource": " ",
        "notify_promote_uname": " ",
    }
    attributes = {f"CRM_meta_{name}": value for name, value in (known | meta).items()}
    after = {"CRM_meta_notify_type": "post", "CRM_meta_notify_operation": "demote"}
    news = [
        synapse(operation(number, "notify", "s", f"n{number - 1}", **attributes, **after), 1) for number in (2, 3, 4)
    ]
    watch = synapse(operation(5, "monitor", "s", "n3", CRM_meta_interval="10000"), 1)
    rig.schedule(synapse(operation(1, "demote", "s", "n3", **attributes)), *news, watch)
    rig.result(rig.requests()[0].key)
    for one in rig.requests()[1:]:
        rig.result(one.key)
    return rig


def test_who_followed_one_that_is_demoted_hears_who_stays_promoted() -> None:
    rig = demoted()
    rig.schedule()
    last = rig.requests()[5:]
    assert [told(one) for one in last] == [(node, "post", "promote") for node in ("n1", "n2", "n3")]
    assert {(one.meta["notify_promote_resource"], one.meta["notify_promote_uname"]) for one in last} == {("s:1", "n2")}
    for one in last:
        rig.result(one.key)
    assert rig.state.owed_notices == {} and rig.controller.is_idle


def test_who_is_promoted_next_is_news_enough() -> None:
    rig = demoted(notify_promote_resource="s:0", notify_promote_uname="n1")
    assert rig.state.owed_notices == {} and rig.controller.is_idle
