"""A rig for one executor with a manual clock, and builders for the entries that it receives."""

from __future__ import annotations

from collections.abc import Iterable

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import EventContext
from quorate.model.entries import ActionCancel, ActionRequest, ActionResult, HistoryCleared
from quorate.model.ids import SECOND
from tests.rig import Rig, only

METADATA = b"""<?xml version="1.0"?>
<resource-agent name="d"><parameters>
<parameter name="foo" reloadable="1"/><parameter name="bar"/><parameter name="secret" private="1" reloadable="1"/>
</parameters><actions><action name="start"/><action name="reload-agent"/></actions></resource-agent>"""


class ExecutorRig(Rig):
    """The executor of node "a", with the agents' metadata available."""

    def __init__(self, *, take_over: bool = True, keep: bool = True, metadata: bytes | None = METADATA) -> None:
        super().__init__(1_000 * SECOND)
        self.executor = Executor("a", lambda resource: 300_000 if resource == "database" else 20_000)
        self.metadata = metadata
        self.give(ev.ManagerStarted(boot_id="b", incarnation=1, stored=NOTHING, wall_time=5_000))
        self.rights(take_over=take_over, keep=keep)

    def handle(self, event: ev.Event | ev.InternalEvent) -> list[fx.Effect]:
        """Handle an event. A metadata request is answered at once and replaced by the effects of the answer."""
        effects = self.executor.handle(event, EventContext(self.now))
        for effect in list(effects):
            if isinstance(effect, fx.LoadMetadata) and self.metadata is not None:
                effects.remove(effect)
                effects += self.handle(ev.MetadataLoaded(agent=effect.agent, xml=self.metadata))
        return effects

    def rights(self, *, take_over: bool, keep: bool = True, fence: bool = False) -> None:
        why = () if take_over else (("take-over", "unsettled:c"),)
        rights = ev.PartitionRights(
            may_keep_services=keep,
            may_fence=fence,
            may_write=True,
            may_take_over=take_over,
            quorate=keep,
            policy="stop",
            denial_reasons=why,
        )
        self.give(
            ev.ClusterSituation(
                view=None,
                synced=True,
                node="a",
                dc="a",
                online=("a",),
                nodes_in_grace_period=(),
                absent=(),
                rights=rights,
                boot_ids=(),
                incarnation=1,
            )
        )

    def commit(self, entry: ActionRequest | ActionCancel | HistoryCleared) -> list[fx.Effect]:
        return self.give(ev.EntryCommitted(entry=entry, view_index=1, is_own=False))

    def exit(self, run: fx.RunAgent | fx.RunFenceAgent, rc: int = 0, **more: object) -> list[fx.Effect]:
        values: dict[str, object] = {"started_at": 5_100, "execution_ms": 20} | more
        return self.give(ev.AgentExited(key=run.key, rc=rc, **values))  # type: ignore[arg-type]

    def done(self, entry: ActionRequest, rc: int = 0, **more: object) -> list[fx.Effect]:
        """Commit a request, let its agent exit with `rc`, and return the resulting effects."""
        return self.exit(only(self.commit(entry), fx.RunAgent), rc, **more)


NOTHING = ev.StoredState(promised_epoch=0, position=None, cib=None)  # type: ignore[arg-type]
numbers = iter(range(1, 1_000_000))


def request(operation: str = "start", interval_ms: int = 0, resource: str = "r", **more: object) -> ActionRequest:
    values: dict[str, object] = {
        "key": f"{next(numbers)}:1:0:u",
        "node": "a",
        "executor": "a",
        "resource": resource,
        "agent_class": "ocf",
        "provider": "p",
        "agent": "d",
        "operation": operation,
        "interval_ms": interval_ms,
        "timeout_ms": 20_000,
        "target_rc": 0,
        "parameters": {"foo": "1"},
        "meta": {"timeout": "20000"},
    }
    return ActionRequest(**(values | more))  # type: ignore[arg-type]


def result(effects: Iterable[fx.Effect]) -> ActionResult:
    entry = only(effects, fx.SubmitEntry).entry
    assert isinstance(entry, ActionResult)
    return entry


def cancel(monitor: ActionRequest) -> ActionCancel:
    return ActionCancel(
        key=f"{next(numbers)}:1:0:u",
        node=monitor.node,
        executor=monitor.executor,
        resource=monitor.resource,
        operation=monitor.operation,
        interval_ms=monitor.interval_ms,
    )


def device(operation: str, interval_ms: int = 0, **parameters: str) -> ActionRequest:
    given = {"ipaddr": "10.0.0.1", "pcmk_host_list": "b", "crm_feature_set": "3.16.1"} | parameters
    return request(
        operation, interval_ms, "fd", agent_class="stonith", provider=None, agent="fence_x", parameters=given
    )
