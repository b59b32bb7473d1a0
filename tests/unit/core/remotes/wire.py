"""Connect a manager's `RemoteConnections` to a `RemoteNode` in memory. Messages arrive at once unless the link is
cut.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterEventContext
from quorate.core.remotes import RemoteConnections, RemoteNode
from quorate.core.remotes.hosts import HostOutput
from quorate.core.remotes.node import RemoteOutput as NodeOut
from quorate.core.remotes.node import SendToHost
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib, parse_fragment
from quorate.model.ids import SECOND
from quorate.model.messages import remote
from tests.entries import make_request

ALL = ev.PartitionRights(
    may_keep_services=True, may_fence=True, may_write=True, may_take_over=True, quorate=True, policy="stop"
)
EMPTY_CIB = b"<cib><configuration><crm_config/><nodes/><resources/></configuration><status/></cib>"
NOTHING = ev.StoredState(promised_epoch=0, position=entries.Position(0, 0), cib=None)


def situation(rights: ev.PartitionRights = ALL) -> ev.ClusterSituation:
    return ev.ClusterSituation(
        view=None,
        synced=True,
        node="n1",
        dc="n1",
        online=("n1",),
        nodes_in_grace_period=(),
        absent=(),
        rights=rights,
        boot_ids=(),
        incarnation=1,
    )


class Far:
    """The remote node. `agents` holds its running agents. More than one `Near` may try to connect to it."""

    def __init__(self, boot_id: str = "boot-1", run: str = "run-1") -> None:
        self.now = SECOND
        self.near: Near | None = None
        self.agents: dict[str, fx.RunAgent] = {}
        self.begun: list[str] = []
        self.facts = b""
        self.timers: dict[str, int] = {}
        self.told: list[str] = []  # the parameter "p" of each started action
        self.start(boot_id, run)

    def start(self, boot_id: str, run: str) -> None:
        self.node = RemoteNode("far", boot_id, run)
        self.agents.clear()
        self.do(
            self.node.handle(
                ev.ManagerStarted(boot_id=boot_id, incarnation=0, stored=NOTHING, wall_time=1_000, facts=self.facts),
                self.now,
            )
        )

    def do(self, outs: Sequence[NodeOut]) -> None:
        for out in outs:
            match out:
                case SendToHost(message=message) if self.near is not None:
                    self.near.hear(message)
                case fx.RunAgent():
                    self.agents[out.key] = out
                    self.begun.append(f"{out.resource} {out.operation}")
                    self.told.append(out.parameters.get("p", ""))
                case fx.SetTimer(name=name, at=at):
                    self.timers[name] = at
                case fx.SaveRestartFacts(data=data):
                    self.facts = data
                case fx.KillAgent(key=key):
                    if self.agents.pop(key, None) is not None:
                        self.do(self.node.handle(ev.AgentExited(key=key, rc=1, killed=True), self.now))
                case fx.LoadMetadata(agent=agent):
                    self.do(self.node.handle(ev.MetadataLoaded(agent=agent, xml=None, error="none"), self.now))
                case _:
                    pass

    def fire_next_timer(self) -> None:
        name = min(self.timers, key=self.timers.__getitem__)
        self.now = max(self.now, self.timers.pop(name))
        self.do(self.node.handle(ev.TimerFired(name=name), self.now))

    def exits(self, rc: int = 0) -> None:
        """Let the oldest running agent exit with `rc`."""
        key = next(iter(self.agents))
        del self.agents[key]
        self.do(self.node.handle(ev.AgentExited(key=key, rc=rc, started_at=1_000, execution_ms=5), self.now))


class Near:
    """The cluster node that hosts the connection. It is alone, so its log applies every entry immediately."""

    def __init__(self, far: Far, name: str = "n1", epoch: int = 7) -> None:
        self.far, self.name, self.epoch = far, name, epoch
        self.now = SECOND
        self.plugged = True
        self.call = 0
        self.calls = 0
        self.exited: dict[str, ev.AgentExited] = {}
        self.log: list[entries.Entry] = []
        self.said: list[str] = []
        self.hosts = RemoteConnections(name, lambda: self.epoch, self.count)
        self.give(ev.ManagerStarted(boot_id="b", incarnation=1, stored=NOTHING, wall_time=1_000))
        self.give(situation())

    @property
    def moment(self) -> ClusterEventContext:
        return ClusterEventContext(self.now, 0, ReplicatedState(cib=Cib(parse_fragment(EMPTY_CIB))), str)

    def count(self) -> int:
        self.calls += 1
        return self.calls

    def give(self, event: ev.Outer | ev.InternalEvent) -> None:
        self.do(self.hosts.handle(event, self.moment))

    def do(self, outs: Sequence[HostOutput]) -> None:
        for out in outs:
            match out:
                case ev.AgentExited():
                    self.exited[out.key] = out
                case fx.SubmitEntry(entry=entry):
                    self.log.append(entry)
                    self.give(ev.EntryApplied(entry=entry, view_index=0, is_own=True))
                case fx.Report(code=code):
                    self.said.append(code)
                case fx.CallRemote(call=call):
                    self.call = call
                    if self.plugged:
                        self.hear(self.far.node.greeting)
                    else:
                        self.give(ev.RemoteLost(node="far", call=call, cause="no route"))
                case fx.ToRemote(message=message) if self.plugged:
                    self.tell(message)
                case fx.HangUp() if self.far.near is self:
                    self.far.near = None
                    self.far.do(self.far.node.on_session_lost(self.now))
                case _:
                    pass

    def tell(self, message: remote.ToRemote) -> None:
        far = self.far
        if isinstance(message, remote.Begin):
            outs, former = far.node.on_begin(message, self.now), far.near
            first = outs[0]
            if isinstance(first, SendToHost) and isinstance(first.message, remote.CallerRefused):
                self.hear(first.message)
                return
            far.near = self
            if former is not None and former is not self:
                former.hear(remote.CallerRefused(reason="another one has come"))
            far.do(outs)
        elif far.near is self:
            far.do(far.node.on_message(message, self.now))

    def hear(self, message: remote.FromRemote) -> None:
        if self.plugged:
            self.give(ev.RemoteHeard(node="far", call=self.call, message=message))

    def cut(self) -> None:
        self.plugged = False
        if self.far.near is self:
            self.far.near = None
            self.far.do(self.far.node.on_session_lost(self.now))
        self.give(ev.RemoteLost(node="far", call=self.call, cause="silent"))

    def heal(self) -> None:
        self.plugged = True
        self.passes(1)

    def passes(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now = self.far.now = self.now + SECOND
            self.give(ev.TimerFired(name="remotes-far"))

    def connection(self, operation: str, key: str, interval_ms: int = 0) -> ev.AgentExited | None:
        """Run an action of the connection resource. Return its result, or None while it is pending."""
        run = fx.RunAgent(
            key=key,
            resource="far",
            agent_class="ocf",
            provider="pacemaker",
            agent="remote",
            operation=operation,
            interval_ms=interval_ms,
            timeout_ms=30_000,
            parameters={"server": "10.0.0.9"},
            meta={},
        )
        self.do(self.hosts.run_operation(run, self.now))
        return self.exited.get(key)

    def ask(
        self, operation: str, key: str, interval_ms: int = 0, resource: str = "web", p: str = "", kind: str = "ocf"
    ) -> None:
        request = make_request(
            key=key,
            node="far",
            executor=self.name,
            resource=resource,
            agent_class=kind,
            provider="p",
            agent="d",
            operation=operation,
            interval_ms=interval_ms,
            parameters={"p": p} if p else {},
        )
        self.give(ev.EntryCommitted(entry=request, view_index=1, is_own=False))

    def results(self) -> list[tuple[str, str, int, int]]:
        """Return (resource, operation, rc, op-status) for each result in the log."""
        found = [entry for entry in self.log if isinstance(entry, entries.ActionResult)]
        return [(entry.resource, entry.operation, entry.rc, entry.status) for entry in found]
