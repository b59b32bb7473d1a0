"""Tests for how the log tracks remote nodes that connect, reconnect, move and are fenced."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.remotes.offline import offline_remotes
from quorate.core.replication.apply import ApplyContext, apply_entry, mark_stopped
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.holdings import connection_host, possibly_active_resources
from quorate.model.cib.status_marks import is_awaiting_probe
from quorate.model.entries import (
    ActionResult,
    AttributeUpdate,
    FenceRequest,
    FenceResult,
    PeerLeaseExpired,
)
from tests.entries import make_request

from .bus import Bus, change
from .holdings_helpers import done

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)
CIB = b"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/><nodes/><resources>
<primitive id="far" class="ocf" provider="pacemaker" type="remote"/><primitive id="web" class="ocf" provider="p" type="d"/>
</resources><constraints/></configuration><status/></cib>"""

PRIMITIVES = (
    b'<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>',
    b'<primitive id="web" class="ocf" provider="p" type="d"/>',
)


class Log:
    def __init__(self) -> None:
        self.state = ReplicatedState(cib=Cib.parse(CIB))
        for id, name in enumerate(("n1", "n2"), 1):
            record = self.state.record(name)
            record.id, record.presence = id, Presence.ONLINE
        self.number = 0

    def result(self, resource: str, operation: str, node: str, **more: object) -> None:
        self.number += 1
        agent = {"provider": "pacemaker", "agent": "remote"} if resource == "far" else {"provider": "p", "agent": "d"}
        values = {
            "key": f"{self.number}:1:0:u",
            "node": node,
            "executor": node,
            "resource": resource,
            "agent_class": "ocf",
            "operation": operation,
            "interval_ms": 0,
            "rc": 0,
            "status": 0,
            "call_id": self.number,
            "reason": "",
            **agent,
        }
        apply_entry(self.state, ActionResult(**(values | more)), RULES)  # type: ignore[arg-type]

    def known(self) -> tuple[tuple[str, ...], bool]:
        """Return the resources that may be running on the remote node, and whether the state of `web` is certain."""
        history = status.find_history(self.state.cib, "far", "web")
        return possibly_active_resources(self.state.cib, "far"), history is not None and history.get("sought") is None

    def attribute(self, name: str = "colour") -> str | None:
        return status.get_attribute(self.state.cib, "far", name)


def served() -> Log:
    log = Log()
    log.result("far", "start", "n1", output="boot-1")
    log.result("web", "start", "far")
    apply_entry(log.state, AttributeUpdate(request_id="", node="far", name="colour", value="red"), RULES)
    assert log.known() == (("web",), True)
    return log


def test_after_a_reconnect_in_the_same_boot_all_is_probed_and_nothing_forgotten() -> None:
    log = served()
    log.result("far", "start", "n2", output="boot-1")
    history = status.find_history(log.state.cib, "far", "web")
    assert history is not None and history.get("sought") == "true" and log.attribute() == "red"


def test_after_a_live_move_nothing_has_to_be_probed() -> None:
    log = served()
    log.result("far", "migrate_from", "n2", output="boot-1")
    assert log.known() == (("web",), True) and log.attribute() == "red"


def test_nothing_is_left_of_a_remote_node_that_rebooted_during_a_live_move() -> None:
    """What the connection finds on arrival is not treated as an outdated probe."""
    log = served()
    log.result("far", "monitor", "n2", rc=7)
    log.result("far", "migrate_to", "n1", migrate_source="n1", migrate_target="n2")
    log.result("far", "monitor", "n2", output="boot-2")
    log.result("far", "migrate_from", "n2", migrate_source="n1", migrate_target="n2")
    assert log.known() == ((), False) and log.attribute() is None
    assert "far" in possibly_active_resources(log.state.cib, "n2")


def test_nothing_is_left_of_another_boot() -> None:
    log = served()
    log.result("far", "start", "n1", output="boot-2")
    assert log.known() == ((), False) and log.attribute() is None


def test_a_fenced_node_holds_nothing_and_may_be_fenced_again_once_it_was_back() -> None:
    log = served()
    request = FenceRequest(
        id="f",
        target="far",
        boot_id="boot-1",
        action="off",
        origin="n1",
        client="c",
        executor="n1",
        devices=(),
        timeout_ms=1,
        delay_ms=0,
        cause="",
        at=0,
    )
    apply_entry(log.state, request, RULES)
    done = FenceResult(
        id="f", target="far", boot_id="boot-1", action="off", executor="n1", device="power", confirmed=True
    )
    apply_entry(log.state, done, RULES)
    state = status.find_node_state(log.state.cib, "far")
    assert state is not None and (state.get("node_fenced"), state.get("in_ccm")) == ("1", "false")
    assert log.known() == ((), False) and log.state.presence("far") is Presence.DOWN
    log.result("far", "start", "n1", output="boot-1")  # the same kernel, as with a container
    assert log.state.presence("far") is Presence.UNSEEN and state.get("node_fenced") == "0"
    again = msgspec.structs.replace(request, id="g", boot_id="boot-0")
    assert apply_entry(log.state, again, RULES).is_void


def test_a_guest_whose_host_was_stopped_holds_nothing() -> None:
    log = served()
    apply_entry(log.state, PeerLeaseExpired(node="far", boot_id="boot-1", cause="its host was stopped"), RULES)
    assert log.known() == ((), False)


def test_actions_that_its_lost_host_had_begun_there_are_probed() -> None:
    log = served()
    stop = make_request(
        key="9:1:0:u",
        node="far",
        executor="n1",
        resource="web",
        provider="p",
        agent="d",
        operation="stop",
        timeout_ms=1,
    )
    apply_entry(log.state, stop, RULES)
    log.state.record("n1").presence = Presence.LOST
    apply_entry(log.state, PeerLeaseExpired(node="n1", boot_id="", cause="by rule"), RULES)
    history = status.find_history(log.state.cib, "far", "web")
    assert log.state.pending_actions == {} and history is not None and history.get("sought") == "true"


@pytest.mark.parametrize(
    "moved, kind, stands",
    [
        (True, "remote", True),
        (False, "remote", True),  # it is polled, and connected when it answers
        (False, "guest", False),
    ],
)
def test_a_stopped_connection_ends_the_drain_request(moved: bool, kind: str, stands: bool) -> None:
    log = served()
    if kind == "guest":
        (resources,) = log.state.cib.configuration.iterfind("resources")
        resources[0].set("type", "Dummy")
    if moved:
        log.result("far", "migrate_from", "n2", output="boot-1")
    apply_entry(log.state, AttributeUpdate(request_id="", node="far", name="shutdown", value="5"), RULES)
    log.result("far", "stop", "n1")
    assert (log.attribute("shutdown") == "5") is stands
    log.result("far", "start", "n1", output="boot-1")
    assert log.attribute("shutdown") is None


@pytest.mark.parametrize("lapsed", [True, False])
def test_what_its_host_did_in_another_partition_is_probed(lapsed: bool) -> None:
    """`lapsed` says that the others considered the host off."""
    bus = Bus(3)
    bus.views(bus.names)
    for number, xml in enumerate(PRIMITIVES, 1):
        bus.submit("n1", change(number, section="resources", xml=xml))
    bus.run()
    for member in bus.members.values():
        done(
            member.replica.state,
            "start",
            node="n1",
            executor="n1",
            resource="far",
            provider="pacemaker",
            agent="remote",
        )
        done(member.replica.state, "start", node="far", executor="n1", resource="web", provider="p", agent="d")
    bus.views(["n1"], ["n2", "n3"])
    done(bus.members["n1"].replica.state, "stop", node="far", executor="n1", resource="web", provider="p", agent="d")
    for name in ("n2", "n3") if lapsed else ():
        mark_stopped(bus.members[name].replica.state, "n1", Presence.PRESUMED_OFF)
    bus.views(bus.names)
    for member in bus.members.values():
        history = status.find_history(member.replica.state.cib, "far", "web")
        assert history is not None and is_awaiting_probe(history), member.name
        assert lapsed or connection_host(member.replica.state.cib, "far") == "n1"
    assert len({member.replica.state.digest() for member in bus.members.values()}) == 1


RIVAL_GRANT = entries.ArbiterGrant(arbiter="lock", key=1, verdict="granted", may_follow_rival=True)


@pytest.mark.parametrize(
    ("is_promotable", "operation", "stays_known"),
    [
        (False, "start", True),
        (False, "stop", False),
        (True, "start", False),
        (True, "promote", True),
    ],
)
def test_after_a_rival_partition_only_the_highest_role_stays_known(
    is_promotable: bool, operation: str, stays_known: bool
) -> None:
    log = Log()
    if is_promotable:
        log.state.cib = Cib.parse(CIB.replace(PRIMITIVES[1], b'<master id="ms">%s</master>' % PRIMITIVES[1]))
    log.result("far", "start", "n1", output="boot-1")
    log.result("web", operation, "far")
    apply_entry(log.state, RIVAL_GRANT, RULES)
    assert log.known()[1] == stays_known


def test_after_a_rival_partition_an_offline_node_is_tried_again() -> None:
    log = Log()
    log.result("far", "start", "n1", rc=1)
    log.result("far", "stop", "n1")
    apply_entry(log.state, AttributeUpdate(request_id="", node="far", name="shutdown", value="1"), RULES)
    (offline_node,) = offline_remotes(log.state.cib)
    assert offline_node.has_start_failed and offline_node.has_requested_shutdown
    apply_entry(log.state, RIVAL_GRANT, RULES)
    assert not list(offline_remotes(log.state.cib))


def test_a_stop_that_is_given_up_after_the_fencing_leaves_nothing_on_the_node() -> None:
    log = served()
    mark_stopped(log.state, "far", Presence.DOWN)
    log.result("web", "stop", "far", executor="n1", rc=1, status=2)
    assert log.known()[0] == ()
