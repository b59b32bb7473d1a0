"""Remote nodes that are away: they are connected again as soon as they answer.

One that was stopped or rebooted by its administrator has asked to leave, and the scheduler does not connect it while this wish stands in
its attribute `shutdown`. Of others the start of the connection has failed, and like any other service it is not started there again until
somebody clears the failure. For a service this makes sense: a person has to find the cause. But a remote node is perhaps back after an
hour. So cluster nodes call it from time to time. When it answers, they delete the wish and clear the failures, as `crm resource cleanup`
does, and the scheduler starts the connection.

Decided here: which remote nodes are called, and how often. A node that answers and still cannot be connected is tried less and less often.
Guest nodes are none of these: if their connection fails, the cluster starts their virtual machine again.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.holdings import host_of, number_in
from quorate.model.cib.nvpairs import written_parameters
from quorate.model.cib.remotes import is_connection, is_connection_element
from quorate.model.cib.status import get_attribute, has_failed
from quorate.model.ids import SECOND
from quorate.model.messages import remote

from .hosts import Hosts, port_of

TIMER = "absent-remotes"
CALL_NS, CALL_OF_OTHERS_NS = (
    5 * SECOND,
    20 * SECOND,
)  # between two calls, by the DC and by others: the DC may have no way there
PAUSE_NS_MIN, PAUSE_NS_MAX = 20 * SECOND, 3600 * SECOND  # after a node has answered
_FIRST_CALL = 1 << 40  # the connections of this node have lower numbers


class Away(msgspec.Struct, frozen=True, kw_only=True):
    """A remote node that is away, and is called from time to time. `has_left`: it has asked to leave."""

    name: str
    address: str
    port: int
    has_left: bool
    has_failed: bool


class Absent(ManagerPart):
    """Calls the remote nodes that are away, and has them connected when they answer."""

    EVENTS = (ev.Situation, ev.Applied, ev.RemoteHeard, ev.RemoteLost)
    TIMERS = (TIMER,)

    def __init__(self, node: str, hosts: Hosts) -> None:
        self._node = node
        self._hosts = hosts
        self._interval = 0  # ns between two calls; 0 on a node that may start nothing
        self._is_waiting = False  # for its timer
        self._calls = _FIRST_CALL
        self._called: dict[str, tuple[int, Away]] = {}  # by name, with the number of the call that is under way
        self._pauses: dict[str, int] = {}  # by name: how long the next pause is
        self._not_before: dict[str, int] = {}

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> list[fx.Effect]:
        now = moment.now
        match event:
            case ev.Situation(synced=synced, rights=rights, dc=dc):
                had, self._interval = self._interval, 0
                if synced and rights.take_over:
                    self._interval = CALL_NS if dc == self._node else CALL_OF_OTHERS_NS
                return self._wait(now) if self._interval and not had else []
            case ev.Applied(entry=entries.ActionResult() as result) if is_connection(result) and not result.interval_ms:
                return self._wait(now)
            case ev.TimerFired(name=name) if name == TIMER:
                self._is_waiting = False
                return self._look(now, moment.state.cib)
            case ev.RemoteHeard(message=remote.Here()) if event.call == self._called.get(event.node, (0,))[0]:
                return self._answers(self._called.pop(event.node)[1], now)
            case ev.RemoteLost() if event.call == self._called.get(event.node, (0,))[0]:
                del self._called[event.node]
        return []

    def _wait(self, now: int) -> list[fx.Effect]:
        if self._is_waiting or not self._interval:
            return []
        self._is_waiting = True
        return [fx.SetTimer(name=TIMER, at=now + self._interval)]

    def _look(self, now: int, cib: Cib) -> list[fx.Effect]:
        if not self._interval:
            return []
        found = list(away(cib))
        for name in [name for name in self._pauses if host_of(cib, name)]:
            del self._pauses[name], self._not_before[name]
        out: list[fx.Effect] = []
        for each in found:
            if self._hosts.serves(each.name) or now < self._not_before.get(each.name, 0):
                continue
            self._calls += 1
            self._called[each.name] = (self._calls, each)
            out.append(fx.CallRemote(node=each.name, call=self._calls, address=each.address, port=each.port))
        return [*out, *self._wait(now)] if found else out

    def _answers(self, found: Away, now: int) -> list[fx.Effect]:
        name = found.name
        if self._hosts.serves(name):  # its connection was begun meanwhile, and has the line
            return []
        pause = self._pauses.get(name, PAUSE_NS_MIN)
        self._pauses[name] = min(2 * pause, PAUSE_NS_MAX)
        self._not_before[name] = now + pause
        out: list[fx.Effect] = [
            fx.ToRemote(node=name, message=remote.Poke()),  # of a caller that says nothing it would warn
            fx.HangUp(node=name),
            fx.Report(severity="notice", code="remote-answers", fields={"node": name}),
        ]
        if found.has_failed:
            out.append(fx.Log(entry=entries.HistoryCleared(request="", node=None, resource=name, failures_only=True)))
        if found.has_left:
            out.append(fx.Log(entry=entries.AttributeUpdate(request="", node=name, name="shutdown", value=None)))
        return out


def away(cib: Cib) -> Iterator[Away]:
    """Remote nodes that nobody is connected to, or connecting to, and that nobody will connect to by himself."""
    resources = cib.section("resources")
    templates = {each.get("id"): each for each in resources.iterchildren("template")} if resources is not None else {}
    for primitive in resources.iter("primitive") if resources is not None else ():
        template = templates.get(primitive.get("template"))
        name = primitive.get("id", "")
        if not is_connection_element(primitive if template is None else template) or host_of(cib, name):
            continue
        has_left, failed = bool(get_attribute(cib, name, "shutdown")), _has_failed(cib, name)
        given = written_parameters(primitive, template)
        if (has_left or failed) and (port := port_of(given.get("port") or str(remote.PORT))):
            address = given.get("server") or given.get("addr") or name
            yield Away(name=name, address=address, port=port, has_left=has_left, has_failed=failed)


def _has_failed(cib: Cib, connection: str) -> bool:
    """Whether its start has, on any node."""
    return any(
        record.get("operation") == "start"
        and has_failed(number_in(record, "rc-code"), number_in(record, "op-status"), record.get("transition-key", ""))
        for history in cib.status.iterfind("node_state/lrm/lrm_resources/lrm_resource")
        if history.get("id") == connection
        for record in history.iterchildren("lrm_rsc_op")
    )
