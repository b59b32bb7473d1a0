"""Tests for the clone notifications that are still owed when the DC is lost or computes a new plan."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import mark_stopped
from quorate.core.replication.notices import OwedNotice
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from tests import build
from tests.entries import make_request

from .rig import ControllerRig, change, cib_with, operation, result_of, synapse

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
    return make_request(
        key=key, node=node, resource="s", operation=what, parameters={"ip": "10.0.0.1"}, meta=EVERYBODY | meta
    )


def came_to_pass(*results: tuple[str, str, int]) -> ControllerRig:
    """Return a rig in which another DC has run these (operation, node, exit code). The notifications for the first two
    have been sent.
    """
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    for number, (what, node, rc) in enumerate(results):
        entry = request(what, node, f"{number}:1:0:former")
        rig.foreign(entry)
        rig.foreign(result_of(entry, rc=rc))
        if number == 1:
            rig.state.owed_notices.clear()
    return rig


def promoted_elsewhere(cib: Cib | None = None) -> ControllerRig:
    """Return a rig in which another DC has completed the promotion on n2 but has sent no notification."""
    rig = ControllerRig(cib)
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
    assert [sent.operation for sent in rig.requests()] == ["notify", "notify", "start"]
    first, second, start = rig.requests()
    assert [told(sent) for sent in (first, second)] == [("n2", "post", "promote"), ("n3", "post", "promote")]
    assert first.parameters == {"ip": "10.0.0.1"} and first.meta["notify_promote_uname"] == "n2"
    assert first.key != second.key
    rig.result(first.key)
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n3", "s"),)]
    rig.result(second.key)
    rig.result(start.key)
    assert rig.state.owed_notices == {} and rig.controller.is_idle


def ordered_cib() -> Cib:
    primitive = '<primitive id="{}" class="ocf" provider="heartbeat" type="Dummy"/>'.format
    return cib_with(
        resources=f'<clone id="c">{primitive("s")}</clone>{primitive("after")}',
        constraints='<rsc_order id="o" first="c" first-action="promote" then="after" then-action="start"/>',
    )


def test_only_a_start_that_is_ordered_after_the_clone_waits_for_overdue_notifications() -> None:
    rig = promoted_elsewhere(ordered_cib())
    rig.situation()
    actions = (("start", "after", "n2"), ("start", "other", "n2"), ("stop", "after", "n3"))
    rig.schedule(*(synapse(operation(number, *action)) for number, action in enumerate(actions, 1)))
    for notification in rig.requests()[:2]:
        assert [(sent.operation, sent.resource, sent.node) for sent in rig.requests()[2:]] == list(actions[1:])
        rig.result(notification.key, rc=1)
    assert [(sent.operation, sent.resource) for sent in rig.requests()[4:]] == [("start", "after")]


@pytest.mark.parametrize("is_lost", [True, False])
def test_no_start_waits_for_the_notification_of_a_lost_or_starting_replica(is_lost: bool) -> None:
    rig = promoted_elsewhere(ordered_cib())
    rig.foreign(request("notify", "n3", "2:1:0:former", notify_type="post", notify_operation="promote"))
    if is_lost:
        rig.presence(n3="lost")
    else:
        rig.foreign(request("start", "n3", "3:1:0:former"))
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "after", "n2")))
    rig.result(rig.requests()[0].key)
    assert [sent.operation for sent in rig.requests()] == ["notify", "start"]


def test_instances_that_started_together_are_announced_once() -> None:
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    for node in ("n2", "n3"):
        start = request(
            "start", node, f"{node[1]}:1:0:former", notify_start_resource="s:0 s:1", notify_start_uname="n2 n3"
        )
        rig.foreign(start)
        rig.foreign(result_of(start))
    rig.situation()
    rig.schedule()
    assert [told(sent) for sent in rig.requests()] == [("n2", "post", "start"), ("n3", "post", "start")]
    for sent in rig.requests():
        rig.result(sent.key)
    assert rig.state.owed_notices == {}


def test_only_the_same_clone_waits_with_its_pre_notifications() -> None:
    rig = promoted_elsewhere()
    rig.situation()
    rig.schedule(
        synapse(operation(1, "notify", "s", "n2", CRM_meta_notify_type="pre")),
        synapse(operation(2, "notify", "other", "n2", CRM_meta_notify_type="pre")),
    )
    for notification in rig.requests()[:2]:
        assert [sent.resource for sent in rig.requests()[2:]] == ["other"]
        rig.result(notification.key, rc=1)
    assert [sent.resource for sent in rig.requests()[2:]] == ["other", "s"]


def test_no_pre_notification_waits_for_a_lost_node() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("notify", "n3", "2:1:0:former", notify_type="post", notify_operation="promote"))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(operation(1, "notify", "s", "n2", CRM_meta_notify_type="pre")))
    rig.result(rig.requests()[0].key)
    assert [sent.meta["notify_type"] for sent in rig.requests()] == ["post", "pre"]


def test_a_notification_in_flight_is_not_sent_twice() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("notify", "n3", "2:1:0:former", notify_type="post", notify_operation="promote"))
    rig.situation()
    rig.schedule()
    assert [sent.node for sent in rig.requests()] == ["n2"]


def test_notifications_in_the_graph_are_left_to_the_graph() -> None:
    """The promotion finished while the scheduler ran, so the graph contains it together with its notifications."""
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    rig.foreign(request("promote", "n2"))
    rig.situation()
    rig.foreign(result_of(request("promote", "n2")))
    promote = msgspec.structs.replace(operation(1, "promote", "s", "n2"), in_flight_key="1:1:0:former")
    news = operation(2, "notify", "s", "n3", CRM_meta_notify_type="post", CRM_meta_notify_operation="promote")
    rig.schedule(synapse(promote), synapse(news, 1))
    assert [(sent.operation, sent.node) for sent in rig.requests()] == [("notify", "n3")]


def test_an_abandoned_transition_still_owes_its_notifications() -> None:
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
    assert [(sent.operation, sent.node) for sent in rig.requests()[2:]] == [("notify", "n2"), ("notify", "n3")]


def test_no_notification_is_owed_if_the_instance_is_gone_or_nothing_happened() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("stop", "n3", "3:1:0:former", notify_stop_resource="s:1", notify_stop_uname="n3"))
    rig.foreign(result_of(request("stop", "n3", "3:1:0:former")))
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n2", "s"),), (("n2", "s"),)]
    rig.foreign(request("promote", "n2", "4:1:0:former"))
    rig.foreign(result_of(request("promote", "n2", "4:1:0:former"), rc=1))
    assert len(rig.state.owed_notices) == 2


def test_owed_notifications_are_part_of_the_state_and_an_older_state_has_none() -> None:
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


def test_an_instance_that_starts_during_a_promotion_is_notified_too() -> None:
    """Its start was planned when no instance was promoted. The start begins either before or after the promotion
    finishes.
    """
    for begun_before in (True, False):
        rig = ControllerRig()
        rig.presence(n1="online", n2="online", n3="online")
        promote, start = request("promote", "n2"), request("start", "n1", "5:1:0:former")
        result = result_of(promote)
        for entry in (promote, start, result) if begun_before else (promote, result, start):
            rig.foreign(entry)
        assert rig.state.owed_notices["n2", "s"].recipients == (("n1", "s"), ("n2", "s"), ("n3", "s"))


def test_an_instance_that_starts_and_knows_of_the_promotion_is_not_notified() -> None:
    rig = promoted_elsewhere()
    rig.foreign(request("start", "n1", "5:1:0:former", notify_promoted_uname="n2"))
    assert rig.state.owed_notices["n2", "s"].recipients == (("n2", "s"), ("n3", "s"))


def lost_under_another_dc(how: str) -> ControllerRig:
    """Return a rig with three instances, promoted on n2. That node is fenced, and the DC that requested it dies before
    it sends any notification.
    """
    rig = ControllerRig()
    rig.presence(n1="online", n2="online", n3="online")
    for number, node in enumerate(("n1", "n2", "n3")):
        names = {"notify_start_resource": f"s:{number}", "notify_start_uname": node, "notify_active_resource": " "}
        rig.foreign(request("start", node, f"{number}:1:0:former", **names))
        rig.foreign(result_of(request("start", node, f"{number}:1:0:former", **names)))
    rig.foreign(request("promote", "n2"))
    rig.foreign(result_of(request("promote", "n2")))
    rig.state.owed_notices.clear()  # all of that has been notified
    if how == "stopped":
        rig.foreign(request("stop", "n3", "9:1:0:former", notify="false"))
        rig.foreign(result_of(request("stop", "n3", "9:1:0:former", notify="false")))
    mark_stopped(rig.state, "n2", Presence.DOWN)
    return rig


def test_the_others_are_notified_of_instances_lost_with_a_fenced_node() -> None:
    rig = lost_under_another_dc("")
    rig.situation()
    rig.schedule()
    assert [told(sent) for sent in rig.requests()] == [("n1", "post", "stop"), ("n3", "post", "stop")]
    meta = rig.requests()[0].meta
    assert (meta["notify_stop_resource"], meta["notify_stop_uname"], meta["notify_demote_uname"]) == ("s:0", "n2", "n2")
    assert (meta["notify_promoted_uname"], meta["notify_unpromoted_uname"]) == ("n2", "n1 n3")
    for sent in rig.requests():
        rig.result(sent.key)
    assert rig.state.owed_notices == {} and set(rig.state.live_instances) == {("n1", "s"), ("n3", "s")}


def test_a_stopped_instance_is_not_notified_of_a_loss() -> None:
    rig = lost_under_another_dc("stopped")
    assert [notice.recipients for notice in rig.state.owed_notices.values()] == [(("n1", "s"),)]
    again = ReplicatedState.decode(rig.state.encode(), rig.state.position)
    assert again.live_instances == rig.state.live_instances and again.owed_notices == rig.state.owed_notices


def test_a_promotion_seen_only_by_a_probe_is_notified() -> None:
    """The manager of the node was killed during the promotion."""
    rig = came_to_pass(("start", "n2", 0), ("start", "n3", 0))
    probe = request("monitor", "n2", "7:1:7:former")
    for entry in (request("promote", "n2"), probe, result_of(probe, rc=8)):
        rig.foreign(entry)
    (notice,) = rig.state.owed_notices.values()
    assert (notice.request.operation, notice.recipients) == ("promote", (("n2", "s"), ("n3", "s")))
    assert (notice.request.meta["notify_promote_uname"], notice.request.meta["notify_promoted_uname"]) == ("n2", " ")


@pytest.mark.parametrize(
    "probes",
    [[("n3", 0)], [("n1", 8)], [("n2", 0), ("n3", 0), ("n3", 8)]],
    ids=["a replica started at boot", "an adopted primary", "a switchover by hand"],
)
def test_what_the_cluster_has_not_requested_is_not_announced(probes: list[tuple[str, int]]) -> None:
    rig = came_to_pass(("start", "n2", 0), ("promote", "n2", 0), *(("monitor", *probe) for probe in probes))
    assert not rig.state.owed_notices


def test_an_overdue_notification_has_its_own_timeout_and_its_recipients_parameters() -> None:
    agent = build.primitive("s", '<operations><op id="o" name="notify" interval="0" timeout="12s"/></operations>')
    rig = promoted_elsewhere(cib_with(resources=build.clone("c", agent)))
    probe = request("monitor", "n3", "7:1:7:former")
    reload = msgspec.structs.replace(request("reload-agent", "n3"), parameters={"ip": "10.0.0.3"})
    for entry in (probe, result_of(probe), reload, result_of(reload)):
        rig.foreign(entry)
    rig.situation()
    rig.schedule()
    calls = [(sent.timeout_ms, sent.meta["timeout"], sent.parameters["ip"]) for sent in rig.requests()]
    assert calls == [(12_000, "12000", "10.0.0.1"), (12_000, "12000", "10.0.0.3")]


def test_an_overdue_demotion_is_announced_before_a_promotion() -> None:
    """A MariaDB replica leaves its primary in post-demote."""
    rig = came_to_pass(("start", "n2", 0), ("promote", "n3", 0), ("demote", "n3", 0), ("promote", "n2", 0))
    rig.situation()
    rig.schedule()
    assert [told(sent)[2] for sent in rig.requests()] == ["demote", "demote", "promote", "promote"]


def demoted(**meta: str) -> ControllerRig:
    """Return a rig in which two partitions had promoted n2 and n3. The plan demotes n3 and notifies all instances."""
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
    for sent in rig.requests()[1:]:
        rig.result(sent.key)
    return rig


def test_followers_of_a_demoted_instance_are_notified_of_the_one_that_stays_promoted() -> None:
    rig = demoted()
    rig.schedule()
    last = rig.requests()[5:]
    assert [told(sent) for sent in last] == [(node, "post", "promote") for node in ("n1", "n2", "n3")]
    assert {(sent.meta["notify_promote_resource"], sent.meta["notify_promote_uname"]) for sent in last} == {
        ("s:1", "n2")
    }
    for sent in last:
        rig.result(sent.key)
    assert rig.state.owed_notices == {} and rig.controller.is_idle


def test_the_notification_of_the_next_promotion_is_enough() -> None:
    rig = demoted(notify_promote_resource="s:0", notify_promote_uname="n1")
    assert rig.state.owed_notices == {} and rig.controller.is_idle
