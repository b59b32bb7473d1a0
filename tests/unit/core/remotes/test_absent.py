"""Tests that offline remote nodes are polled, and connected when they answer."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterEventContext
from quorate.core.remotes import OfflineRemotePoller
from quorate.core.remotes.offline import BACKOFF_NS_MIN, DC_POLL_NS, NON_DC_POLL_NS, POLL_TIMER, offline_remotes
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.remotes import remote_names
from quorate.model.ids import SECOND
from quorate.model.messages import remote
from tests import build
from tests.rig import Rig, all_of

from .wire import Far, Near, situation

AGENT = 'class="ocf" provider="pacemaker" type="remote"'
SERVER = '<instance_attributes id="i"><nvpair id="s" name="server" value="10.0.0.9"/></instance_attributes>'
WISH = (
    '<transient_attributes id="far"><instance_attributes id="t"><nvpair id="w" name="shutdown" value="5"/></instance_attributes>'
    "</transient_attributes>"
)
CONNECTION = f'<primitive id="far" {AGENT}>{SERVER}</primitive>'


def record(operation: str, rc: int, call: int, name: str = "last_0") -> str:
    key = f"1:{call}:0:u"
    return (
        f'<lrm_rsc_op id="far_{name}" operation="{operation}" interval="0" rc-code="{rc}" op-status="0" call-id="{call}" '
        f'transition-key="{key}" transition-magic="0:{rc};{key}"/>'
    )


FAILED = record("stop", 0, 2) + record("start", 1, 1, "last_failure_0")
STOPPED = record("stop", 0, 2)
UP = record("start", 0, 3) + record("start", 1, 1, "last_failure_0")
STARTING = '<lrm_rsc_op id="far_last_0" operation="start" interval="0" rc-code="-1" op-status="-1" call-id="-1" transition-key="1:3:0:u"/>'


def with_connection(*histories: str, wish: str = "", resources: str = CONNECTION) -> Cib:
    """Return a CIB with a remote node. `histories` are those of its connection on n1, n2 and so on."""
    states = "".join(
        f'<node_state id="{i}" uname="n{i}"><lrm id="{i}"><lrm_resources><lrm_resource id="far" {AGENT}>{history}</lrm_resource>'
        f"</lrm_resources></lrm></node_state>"
        for i, history in enumerate(histories, 1)
    )
    far = f'<node_state id="far" uname="far" remote_node="true">{wish}</node_state>'
    return build.cib(resources, nodes=0, status=states + far, header={})


@pytest.mark.parametrize(
    "document, found",
    [
        (with_connection(FAILED, FAILED), (False, True)),
        (with_connection(STOPPED, wish=WISH), (True, False)),
        (with_connection(FAILED, wish=WISH), (True, True)),
        (with_connection(STOPPED), None),  # somebody has stopped it
        (with_connection(FAILED, STARTING), None),  # the next node tries it
        (with_connection(FAILED, UP), None),
    ],
)
def test_a_remote_node_is_polled_only_while_it_is_offline(document: Cib, found: tuple[bool, bool] | None) -> None:
    assert [
        (offline.name, offline.address, offline.port, offline.has_requested_shutdown, offline.has_start_failed)
        for offline in offline_remotes(document)
    ] == ([("far", "10.0.0.9", remote.PORT, *found)] if found else [])


def test_a_connection_may_have_a_template() -> None:
    template = f'<template id="t" {AGENT}>{SERVER}</template><primitive id="far" template="t"/><primitive id="web" template="u"/>'
    document = with_connection(FAILED, resources=template)
    assert remote_names(document) == {"far"}
    assert [offline.address for offline in offline_remotes(document)] == ["10.0.0.9"]


class AbsentRig(Rig):
    """Runs the poller for offline remote nodes on n1."""

    def __init__(self, dc: str = "n1") -> None:
        super().__init__(SECOND)
        self.near = Near(Far())
        self.absent = OfflineRemotePoller("n1", self.near.hosts)
        self.cib = with_connection(FAILED, wish=WISH)
        self.does(msgspec.structs.replace(situation(), dc=dc))

    def handle(self, event: ev.Event) -> list[fx.Effect]:
        return self.absent.handle(event, ClusterEventContext(self.now, 0, ReplicatedState(cib=self.cib), str))

    def does(self, event: ev.Event) -> list[fx.Effect]:
        """Handle an event and return its effects, except for timers."""
        return [effect for effect in self.give(event) if not isinstance(effect, fx.SetTimer)]

    def calls(self) -> list[fx.CallRemote]:
        """Fire the poll timer when it is next due, and return the polls."""
        self.now = self.timers[POLL_TIMER]
        return all_of(self.give(ev.TimerFired(name=POLL_TIMER)), fx.CallRemote)

    def answers(self, call: fx.CallRemote) -> list[fx.Effect]:
        return self.does(ev.RemoteHeard(node="far", call=call.call, message=self.near.far.node.greeting))


@pytest.mark.parametrize("port", ["0", "65536", "9" * 5_000, "\u00b2", "x"])
def test_an_invalid_port_is_not_polled(port: str) -> None:
    given = f'<instance_attributes id="i"><nvpair id="p" name="port" value="{port}"/></instance_attributes>'
    assert not [*offline_remotes(with_connection(FAILED, resources=f'<primitive id="far" {AGENT}>{given}</primitive>'))]


def test_its_failures_are_cleared_when_the_node_answers() -> None:
    node = AbsentRig()
    (call,) = node.calls()
    assert (call.address, node.now) == ("10.0.0.9", SECOND + DC_POLL_NS)
    assert node.does(ev.RemoteLost(node="far", call=call.call, cause="no answer")) == []
    (call,) = node.calls()
    logged = [effect.entry for effect in node.answers(call) if isinstance(effect, fx.SubmitEntry)]
    assert [type(entry) for entry in logged] == [entries.HistoryCleared, entries.AttributeUpdate]
    node.cib = with_connection(UP)
    assert node.calls() == []


def test_a_node_that_answers_but_cannot_be_connected_is_polled_less_and_less() -> None:
    node = AbsentRig()
    times = []
    while len(times) < 4:
        for call in node.calls():
            times.append(node.now)
            assert node.answers(call)
    pauses = [after - before for before, after in zip(times, times[1:], strict=False)]
    assert pauses == [BACKOFF_NS_MIN, 2 * BACKOFF_NS_MIN, 4 * BACKOFF_NS_MIN]


def test_members_other_than_the_dc_poll_too_unless_they_may_start_nothing() -> None:
    node = AbsentRig(dc="n2")
    assert node.timers[POLL_TIMER] == SECOND + NON_DC_POLL_NS
    none = msgspec.structs.replace(situation().rights, may_take_over=False)
    node.does(situation(none))
    assert node.calls() == []


def test_a_poll_does_not_disturb_a_connection_that_was_started_meanwhile() -> None:
    node = AbsentRig()
    (call,) = node.calls()
    assert node.near.connection("start", "s") is not None
    assert node.answers(call) == [] and node.calls() == []
