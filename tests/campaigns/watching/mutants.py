"""Mutants (deliberate bugs) of two sets of rules: how a node reacts when its kernel reports that a service may have
stopped, and which processes it kills after a stop.

`python -m tests.campaigns --services` must catch each of them. The name of a function, with hyphens, is the mutant's name on the
command line. Each decorator gives a description and the disturbances that expose the bug. For example, `crash-held`
mistakes a crash for an intended restart, and the disturbance "crash" must detect that.

Terms:
- event: a report from the kernel that a service, an address or a mount may have stopped (`ServiceStopHint`).
- gap: a period in which a service is down on purpose, for example during a manual restart. `ServiceGapTracker` has the
  rules for it.
- hold: during a gap, the node waits before it reports a failed monitor as a failure.
- supervisor: a service's own parent process that restarts its child, such as mysqld_safe.
"""

from __future__ import annotations

import functools
from collections.abc import Collection, Sequence
from typing import Any
from unittest import mock

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core import leftovers
from quorate.core.executor import gaps, machine
from quorate.core.executor.bursts import FailureBursts
from quorate.core.executor.gaps import ServiceGapTracker
from quorate.core.leftovers import ServiceProcess
from quorate.core.manager import Manager
from quorate.model.cib import recovery
from quorate.model.entries import ActionRequest, ActionResult
from tests.campaigns.runner import ScenarioMutant, register_mutant

BUGS: dict[str, ScenarioMutant] = {}
bug = functools.partial(register_mutant, BUGS)


@bug("the first failed monitor after an event counts as a failure", "restart")
def nothing_held() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "update_hold", lambda *_: False)]


@bug("earlier failures are not counted towards the threshold", "restart")
def failcount_ignored() -> list[Any]:
    return [mock.patch.object(recovery, "count_failures", lambda *_: 0)]


@bug("a crash is mistaken for an intended gap", "crash")
def crash_held() -> list[Any]:
    original = ServiceGapTracker.record_stop_hint

    def open_gap(self: ServiceGapTracker, event: ev.ServiceStopHint, *rest: Any) -> None:
        original(self, ev.ServiceStopHint(subject_kind=event.subject_kind, name=event.name), *rest)

    return [mock.patch.object(ServiceGapTracker, "record_stop_hint", open_gap)]


@bug("every crash of a burst counts", "crash-burst")
def burst_counted() -> list[Any]:
    return [mock.patch.object(FailureBursts, "covers", lambda *_: False)]


@bug("a burst of crashes counts again on the next node", "crash-burst")
def burst_per_node() -> list[Any]:
    original = FailureBursts.on_result_applied

    def on_result_applied(self: FailureBursts, result: ActionResult, now: int) -> None:
        if result.node == self._node:
            original(self, result, now)

    return [mock.patch.object(FailureBursts, "on_result_applied", on_result_applied)]


@bug("each crash of a burst fences its node or puts it in standby", "crash-burst")
def burst_takes_nodes() -> list[Any]:
    return [mock.patch.object(recovery, "NODE_COSTING_ON_FAIL_VALUES", ())]


@bug("the node does not wait for a supervisor that has a new child", "slow-recovery")
def recovery_ignored() -> list[Any]:
    original = ServiceGapTracker._find_end_of_hold
    return [mock.patch.object(ServiceGapTracker, "_find_end_of_hold", lambda *args: original(*args[:4], False))]  # type: ignore[call-arg]


@bug("the agent of a promoted instance is called during the gap", "primary-restart")
def primary_asked() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "can_monitor_early", lambda *_: True)]


@bug("a stop during the gap fails at once", "remount")
def stop_not_retried() -> list[Any]:
    return [_skip_retries("stop")]


@bug("a start during the gap fails at once", "interface-restart")
def start_not_retried() -> list[Any]:
    return [_skip_retries("start")]


def _skip_retries(operation: str) -> Any:
    original = ServiceGapTracker.should_retry

    def should_retry(self: ServiceGapTracker, request: ActionRequest, *rest: Any) -> bool:
        return request.operation != operation and original(self, request, *rest)

    return mock.patch.object(ServiceGapTracker, "should_retry", should_retry)


@bug("a start that fails in a long gap bans all nodes", "interface-restart")
def all_nodes_banned() -> list[Any]:
    return [mock.patch.object(gaps, "OCF_NOT_CONFIGURED", -1)]


@bug("the ban of a start that failed in a gap stays", "crash-and-failed-start")
def ban_stays() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "lift_ban", lambda *_: None)]


@bug("the ban of a failed start is lifted while another node runs the service", "crash-and-failed-start")
def ban_lifted_early() -> list[Any]:
    return [mock.patch.object(machine, "may_run_elsewhere", lambda *_: False)]


@bug("the node is not probed after the service has left it", "restart")
def no_probe() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "find_monitor_to_probe", lambda *_: None)]


@bug("the stop removes a mount that has come back unnoticed", "remount")
def no_last_probe() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "take_pre_stop_probe", lambda *_: None)]


@bug("a failure stays although the monitor has found the mount again", "remount")
def failure_not_refuted() -> list[Any]:
    return [mock.patch.object(ServiceGapTracker, "refutes_failure", lambda *_: False)]


@bug("a stop kills only what a dead main process has left", "lost-pid-file slow-recovery")
def living_main_spared() -> list[Any]:
    return [mock.patch.object(leftovers, "_service_mains", lambda *_, **__: [])]


@bug("a stop leaves the child of a wrapper script", "move")
def orphan_spared() -> list[Any]:
    return [mock.patch.object(leftovers, "_is_orphan_of", lambda *_: False)]


@bug("a stop kills whatever runs the same interpreter", "move")
def interpreter_killed() -> list[Any]:
    original = leftovers.service_pids

    def service_pids(processes: Sequence[ServiceProcess], own_programs: Collection[str] = ()) -> frozenset[int]:
        programs = {process.program for process in processes if process.has_exited}
        return original(processes, own_programs) | {
            process.pid for process in processes if process.program in programs and not process.has_exited
        }

    return [mock.patch.object(leftovers, "service_pids", service_pids)]


@bug("a node with a full disk stops its services", "failing-writes")
def failed_write_stops() -> list[Any]:
    original = Manager.handle

    def handle(self: Manager, event: ev.Outer, now: int) -> list[fx.Effect]:
        effects = original(self, event, now)
        if isinstance(event, ev.SaveFinished) and event.disk_space_warning:
            effects = [*effects, *self.executor.stop_all(now)]
        return effects

    return [mock.patch.object(Manager, "handle", handle)]
