"""The wait of `crm --wait`, `crm_resource --wait` and a restart.

It ends when the cluster is idle and the units that it has started have survived their first seconds, or when only crash
loops or endlessly failing starts keep it busy.

It never ends during a fencing, a stop, or the start of a service that is not in a loop. If it takes long, it says
what it waits for.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.cluster.queries import fail_count_name
from quorate.diagnosis.doctor.dependencies import all_successors
from quorate.diagnosis.prediction import CibChanges, LiveState, predict_with_transitions
from quorate.model.cib import Cib, options_at
from quorate.model.cib.crash_loops import CRASH_GAP_S_MAX, CrashLoop, find_crash_loops
from quorate.model.cib.document import Element
from quorate.model.cib.start_order import start_successors
from quorate.model.graph import ActionKind
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Sentence, say
from quorate.model.values import INFINITY, parse_integer
from quorate.model.words import in_words

from ..backends import Backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .awaited_change import AwaitedChange
from .outcomes import changed_services, service_by_name
from .resources import POLL_INTERVAL_MS, wait_until_idle

CHECK_INTERVAL_MS = 1_000
# A unit's start can turn into a failure for 2 s (`core/executor/watched_starts`), which must then reach this node.
WATCH_MS = 2_500
NOTICE_INTERVAL_MS = 15_000
_FAILED_STARTS_MIN = 10  # Fewer may be a service that retries until something else is ready.
_RECENT_S = 3  # The history has whole seconds.
_LATE_REPLY_MS = 2_000  # A manager that answers later than this may hang, so it is not also asked for the CIB.


def wait_for_change(
    call: Invocation,
    backend: Backend,
    change: AwaitedChange,
    timeout_ms: int,
    is_reached: Callable[[Cluster], bool] | None = None,
) -> None:
    """Wait until the cluster has done what it can about a change. Raises CommandFailed(124) on timeout.

    `is_reached` can end the wait while the cluster is still busy with other things.
    """
    interval_ms = CHECK_INTERVAL_MS if is_reached is None else POLL_INTERVAL_MS
    watched_starts = None if change.before is None else _unit_starts(change.before)
    earlier_loops: list[CrashLoop] | None = None
    notice_at_ms, notices = timeout_ms - NOTICE_INTERVAL_MS, list[Sentence]()
    while timeout_ms > 0:
        started_ms, step_ms = _boottime_ms(), min(interval_ms, timeout_ms)
        is_idle = _becomes_idle(backend, step_ms)
        is_late = not is_idle and _boottime_ms() - started_ms >= step_ms + _LATE_REPLY_MS
        cib = None if is_late else read_cib(backend)
        # A simulated wait takes no real time.
        timeout_ms -= max(0 if is_idle else step_ms, _boottime_ms() - started_ms)
        if cib is None:
            if is_idle:
                return
            continue
        now = call.now()
        if watched_starts is None:
            watched_starts = _unit_starts(cib, ended_before=now - _RECENT_S)
        loops = [*find_crash_loops(cib.root, now), *(() if is_idle else _endless_starts(cib, now))]
        earlier_loops = loops if earlier_loops is None else earlier_loops
        hopeless_loops = _hopeless_loops(cib, now, change, loops, earlier_loops)
        if (
            is_idle
            or (is_reached is not None and is_reached(unpack(cib.root, now)))
            or (hopeless_loops and _is_only_looping(cib, now, hopeless_loops))
        ):
            starts = _unit_starts(cib)
            new_names = {name for name, *_ in starts - watched_starts} - {
                _name_of(loop.resource) for loop in hopeless_loops
            }
            if not new_names or timeout_ms <= WATCH_MS + interval_ms:
                return
            call.pause(WATCH_MS / 1000)
            watched_starts, timeout_ms = starts, timeout_ms - WATCH_MS
        elif timeout_ms <= notice_at_ms:
            old_notices, notices = notices, list(_format_obstacles(cib, now, with_actions=call.out_is_tty))
            notice_at_ms = timeout_ms - NOTICE_INTERVAL_MS
            for notice in notices:
                if notice not in old_notices:
                    call.print_error(f"note: {in_words(notice)}")
    raise CommandFailed(Exit.TIMEOUT, in_words(say("refusals.not-idle")))


def read_cib(backend: Backend) -> Cib | None:
    """Return None if the CIB cannot be read. The wait needs no CIB, and notices a lost connection by itself."""
    try:
        return backend.cib()
    except CommandFailed:
        return None


def _format_obstacles(cib: Cib, now: int, *, with_actions: bool) -> Iterator[Sentence]:
    """Yield what keeps the cluster busy. A slow action is normal and has a timeout, so a script need not hear of it."""
    cluster = unpack(cib.root, now)
    if nodes := tuple(node.name for node in cluster.nodes if node.unclean):
        yield say("result.awaits-fencing", nodes=nodes)
    path = "lrm/lrm_resources/lrm_resource/lrm_rsc_op[@op-status='-1'][@interval='0']"
    for node in cib.root.iterfind("status/node_state") if with_actions and not nodes else ():
        for record in node.iterfind(path):
            name = _name_of(next(record.iterancestors()).get("id", ""))
            yield say("result.awaits-action", action=record.get("operation", ""), name=name, node=node.get("uname", ""))


def _boottime_ms() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // MILLISECOND


def _becomes_idle(backend: Backend, timeout_ms: int) -> bool:
    try:
        wait_until_idle(backend, timeout_ms)
    except CommandFailed as failure:
        if failure.code != Exit.TIMEOUT:
            raise
        return False
    return True


def _name_of(resource_id: str) -> str:
    return resource_id.partition(":")[0]


def _unit_starts(cib: Cib, ended_before: int | None = None) -> set[tuple[str, str, str]]:
    """Return the primitive, the node and the transition key of each successful start of a unit."""
    return {
        (_name_of(history.get("id", "")), state.get("uname", ""), record.get("transition-key", ""))
        for state in cib.root.iterfind("status/node_state")
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        if history.get("class") in ("systemd", "service")
        for record in history.iterfind("lrm_rsc_op[@operation='start'][@rc-code='0']")
        if ended_before is None or _end_of(record) < ended_before
    }


def _end_of(record: Element) -> int:
    began_at, took_ms = (parse_integer(record.get(name, "")) or 0 for name in ("last-rc-change", "exec-time"))
    return began_at + took_ms // 1000


def _endless_starts(cib: Cib, now: int) -> Iterator[CrashLoop]:
    """Yield the starts that fail again and again on one node, because `start-failure-is-fatal` is off."""
    if options_at(cib, now).start_failure_is_fatal:
        return
    cluster = unpack(cib.root, now)
    for rsc in cluster.all_resources:
        name = fail_count_name(rsc)
        for node in cluster.nodes if not 0 < rsc.migration_threshold < INFINITY else ():
            count, at = (
                parse_integer(node.attributes.get(f"{prefix}-{name}#start_0", "")) or 0
                for prefix in ("fail-count", "last-failure")
            )
            is_repaired = node in rsc.running_on and not rsc.failed and not rsc.start_pending
            if _FAILED_STARTS_MIN <= count < INFINITY and now - at <= CRASH_GAP_S_MAX and not is_repaired:
                yield CrashLoop(name, node.name, count, at, at, at)


def _hopeless_loops(
    cib: Cib, now: int, change: AwaitedChange, loops: list[CrashLoop], earlier_loops: list[CrashLoop]
) -> list[CrashLoop]:
    """Return the loops that the change has not ended. A service that it touches must first crash once more."""
    if not loops:
        return []
    services = service_by_name(unpack(cib.root, now))
    touched_ids = set(services.values()) if change.before is None else changed_services(change, cib, now)
    crashed_ids = {services.get(_name_of(loop.resource)) for loop in loops if loop not in earlier_loops}
    return [loop for loop in loops if services.get(_name_of(loop.resource)) not in touched_ids - crashed_ids]


def _is_only_looping(cib: Cib, now: int, loops: list[CrashLoop]) -> bool:
    """Return whether all that the cluster has left to do is to try again where these loops have failed."""
    plan = predict_with_transitions(LiveState(cib=cib, now=now), CibChanges(cib=cib))[1][0]
    cluster, services = plan.cluster, service_by_name(plan.cluster)
    places = {(_name_of(loop.resource), loop.node) for loop in loops}
    looping_names = {name for name, _ in places}
    successors = start_successors(cib)
    dependent_names = {later for name in looping_names for later in all_successors(successors, name)}
    looping_ids = {services.get(name) for name in looping_names | dependent_names}
    actions = [action for synapse in plan.graph.synapses for action in synapse.actions]
    if any(node.unclean for node in cluster.nodes) or any(action.kind is ActionKind.CLUSTER for action in actions):
        return False
    pending_tasks = {(_name_of(rsc.id), rsc.pending_task) for rsc in cluster.all_resources if rsc.pending_task}
    if any(name not in looping_names or task == "Stopping" for name, task in pending_tasks):
        return False
    steps = {
        (_name_of(action.resource or ""), action.operation, action.node or "")
        for action in actions
        if action.kind is ActionKind.RESOURCE
    }
    started_names = {name for name, operation, _ in steps if operation == "start"}
    return all(
        services.get(name, "") in looping_ids
        and (operation != "start" or name not in looping_names or (name, node) in places)
        and (operation != "stop" or (name in started_names and not cluster.node_by_name[node].standby))
        for name, operation, node in steps
    )
