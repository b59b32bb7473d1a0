"""`quorate storage give-back`: move storage sets back to their home controller.

The command checks that the move is safe, adds a location constraint that lasts only as long as the command, and waits
for the set to arrive.

A storage set is a RAID array with its volumes. Its disks are shared by two cluster nodes, the *controllers*. It
normally runs on its "home" controller, and does not return there by itself after a failover. Clients use a volume by
NFS (a *share*) or by iSCSI. An iSCSI client has a *path* through each controller, and the path is *direct* if the set
runs on that controller.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import click

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Node
from quorate.core.scheduler.pipeline import Schedule
from quorate.diagnosis.prediction import LiveState, ServiceMoves, predict_with_transitions
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.values import parse_digits
from quorate.tools.backends import Backend
from quorate.tools.command_line.staging import print_lines
from quorate.tools.commands import constraints, resources
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.monitor.status import fail_count_and_last_failure
from quorate.tools.monitor.storage_sets import StorageSetLocation, StorageSetState, storage_set_states
from quorate.tools.simulate import summary as simulate_summary

# The checks and estimates come first, as pure functions. Each problem is reported as one sentence that includes the
# remedy.


MOVE_OPERATIONS = ("stop", "start", "demote", "promote")


def give_back_problems(cluster: Cluster, state: StorageSetState) -> list[str]:
    """Return the reasons why a set cannot be given back, or an empty list. If the home node is unavailable, nothing
    else is checked.
    """
    name, home = state.storage_set.name, state.storage_set.home_node
    match state.location:
        case StorageSetLocation.NO_HOME:
            return [
                f"{name} has no home; give it one: crm configure location {name}-home {state.storage_set.resource} 100: CONTROLLER"
            ]
        case StorageSetLocation.STOPPED | StorageSetLocation.UNKNOWN | StorageSetLocation.MULTIPLE_ACTIVE:
            return [
                f"{name} cannot be given back: it {'is ' if state.location is StorageSetLocation.UNKNOWN else ''}{state.location_text}"
            ]
        case _:
            pass
    node = cluster.node_by_name.get(home)
    if node is None:
        return [
            f"{name} belongs to {home}, and there is no such node; correct {state.storage_set.resource}'s location constraint"
        ]
    node_problems = list(_node_problems(node))
    return (
        node_problems
        or [*_network_problems(state, node), *_disk_problems(state), *_past_failure_problems(cluster, state, node)]
        or list(_scheduler_problems(cluster, state))
    )


def _node_problems(home: Node) -> Iterator[str]:
    name = home.name
    if not home.online or home.unclean:
        yield f"{name} is not in the cluster; start it there first: systemctl enable --now quorate (without systemd: quorate run)"
    elif home.pending:
        yield f"{name} is still joining the cluster; wait until `crm status` shows it online"
    elif home.standby or home.standby_onfail:
        yield f"{name} is in standby; end that first: crm node online {name}"
    elif home.maintenance:
        yield f"{name} is in maintenance; end that first: crm node ready {name}"
    elif home.shutdown:
        yield f"{name} is being stopped"


def _network_problems(state: StorageSetState, home: Node) -> Iterator[str]:
    """Yield problems with the home node's monitored network interfaces (ports) and with its iSCSI exports (fronts)."""
    for port, links in state.port_links.items():
        match links.get(home.name):
            case False:
                yield f"the port {port} of {home.name} has no link; check its cable and switch"
            case None:
                yield f"the port {port} of {home.name} has not been checked yet; make sure that its monitor runs there"
            case True:
                pass
    for volume, paths in state.paths.items():
        home_path = next((path for path in paths if path.node == home.name), None)
        if home_path is None:
            yield (
                f"{home.name} does not export the volume {volume} yet, so its clients would lose their path; "
                "see `crm status` for its front"
            )
        elif home_path.degraded_reason:
            yield f"{home.name} does not export the volume {volume}: {home_path.degraded_reason}"


def _disk_problems(state: StorageSetState) -> Iterator[str]:
    """Yield the problem that the agent's monitor reports, if any. The monitor checks the RAID and the mirror of the
    write cache.
    """
    if state.degraded_reason is None:
        yield f"the RAID {state.storage_set.name} has not been checked since it was started on {state.node}; wait for its monitor"
    elif state.degraded_reason:
        yield f"{state.degraded_reason}; wait until it has recovered, or fix it"


def _past_failure_problems(cluster: Cluster, state: StorageSetState, home: Node) -> Iterator[str]:
    if fail_count_and_last_failure(home, state.storage_set.resource, cluster.cib.get("crm_feature_set"))[0]:
        failures = [
            failure
            for failure in cluster.failures
            if failure.node is home and failure.history_id == state.storage_set.resource
        ]
        reasons = [failure.exit_reason for failure in failures if failure.exit_reason]
        detail = f" ({reasons[-1]})" if reasons else ""
        yield (
            f"{state.storage_set.name} has failed on {home.name} before{detail}; fix that, then clear the failure: "
            f"crm resource cleanup {state.storage_set.resource} {home.name}"
        )


def _scheduler_problems(cluster: Cluster, state: StorageSetState) -> Iterator[str]:
    """Yield a problem if the scheduler would not move the set for another reason: a ban, maintenance, or fencing that
    must come first.
    """
    result = simulate_give_back(cluster, state)
    assignment = result.placement.assignments[result.cluster.resource_by_id[state.storage_set.resource]]
    if assignment.node is None or assignment.node.name != state.storage_set.home_node or not assignment.managed:
        yield (
            f"the cluster would not move {state.storage_set.name} to {state.storage_set.home_node}; see why: "
            f"quorate explain {state.storage_set.resource}"
        )


def simulate_give_back(cluster: Cluster, state: StorageSetState) -> Schedule:
    """Return the scheduler's result if the set were told to move home.

    The move replaces any constraint left by an earlier one. Bans still apply.
    """
    move = ServiceMoves(resource=state.storage_set.resource, node=state.storage_set.home_node, lifts_ban=False)
    _, transitions = predict_with_transitions(LiveState(cib=Cib(cluster.cib), now=cluster.now), move)
    return transitions[0]


def expected_pause_ms(cluster: Cluster, state: StorageSetState) -> int | None:
    """Estimate how long clients would wait, from how long the operations last took on either node. Return None if
    nothing is recorded.

    If no stop is recorded, it is assumed to take as long as the start, and vice versa.
    """
    longest_ms: dict[tuple[str, str], int] = {}
    names = {state.storage_set.resource, *(volume.export_resource for volume in state.storage_set.volumes)}
    for entry in cluster.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        name = (entry.get("id") or "").partition(":")[0]
        for record in entry.iterfind("lrm_rsc_op") if name in names else ():
            exec_time, operation = record.get("exec-time") or "", record.get("operation") or ""
            if operation in MOVE_OPERATIONS and exec_time.isdecimal() and record.get("rc-code") == "0":
                longest_ms[name, operation] = max(longest_ms.get((name, operation), 0), parse_digits(exec_time))
    resource = state.storage_set.resource
    start_ms, stop_ms = longest_ms.get((resource, "start")), longest_ms.get((resource, "stop"))
    if start_ms is None and stop_ms is None:
        return None
    export_times_ms = [
        longest_ms.get((volume.export_resource, operation), 0)
        for volume in state.storage_set.volumes
        for operation in ("demote", "promote")
    ]
    return (start_ms or stop_ms or 0) + (stop_ms or start_ms or 0) + sum(export_times_ms)


MOVE_TIMEOUT_MS = 600_000
CONSTRAINT_LIFETIME_SECONDS = 900  # the move constraint expires after this time, even if the command was killed
Clock = Callable[[], int]


def give_back(backend: Backend, name: str | None, wall_clock: Clock, *, dry_run: bool) -> int:
    """Move a set to its home controller. If `name` is None, move all sets that are not at home.

    Raises CommandFailed; sets that have not been moved by then stay where they are.
    """
    cluster = resources.load_cluster(backend, wall_clock())
    selected_sets = _select_sets(cluster, name)
    if not selected_sets:
        click.echo(f"Nothing to do: {name or 'every set'} is at home")
        return Exit.OK
    problems = [text for state in selected_sets for text in give_back_problems(cluster, state)]
    if problems:
        raise CommandFailed(Exit.UNSAFE, "\n".join([*dict.fromkeys(problems), "nothing was changed"]))
    if dry_run:
        for state in selected_sets:
            _announce_move(cluster, state)
            print_lines([f"  {line}" for line in simulate_summary.format_summary(simulate_give_back(cluster, state))])
        return Exit.OK
    if not backend.live:
        raise CommandFailed(
            Exit.DISCONNECT, "A set can be given back only in a running cluster; CIB_file or CIB_shadow is set"
        )
    for state in selected_sets:
        _announce_move(cluster, state)
        _move_home(backend, state, wall_clock)
    return Exit.OK


def _select_sets(cluster: Cluster, name: str | None) -> list[StorageSetState]:
    """Return the sets that are not at home: all of them, or only the one called `name`."""
    set_states = storage_set_states(cluster)
    if name is None:
        return [state for state in set_states if state.location is not StorageSetLocation.HOME]
    matches = [state for state in set_states if name in (state.storage_set.name, state.storage_set.resource)]
    if not matches:
        set_names = ", ".join(state.storage_set.name for state in set_states) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {set_names}")
    return [state for state in matches if state.location is not StorageSetLocation.HOME]


def _announce_move(cluster: Cluster, state: StorageSetState) -> None:
    """Print where a set will move and how long its clients will wait.

    Warn if open NFS files could get the node fenced.
    """
    pause_ms = expected_pause_ms(cluster, state)
    # without the resource that holds the NFS client state, a file system with open files cannot be unmounted
    if any(not share.nfs_state_resource for share in state.storage_set.shares):
        detail = f"if a client has a file open, {state.storage_set.name} cannot leave {state.node}, and {state.node} is fenced"
        click.echo(f"warning: {detail}; `quorate doctor` shows what to add", err=True)
    estimate = (
        "" if pause_ms is None else f"for about {max(1, round(pause_ms / 1000))} s, judging by the last start and stop"
    )
    pause = estimate or "for some seconds"
    click.echo(
        f"{state.storage_set.name} goes from {state.node} to {state.storage_set.home_node}; its clients wait {pause}"
    )


def _move_home(backend: Backend, state: StorageSetState, wall_clock: Clock) -> None:
    """Move one set home and wait for it.

    The move constraint is removed afterwards, whether or not the move succeeded. The set then stays where it is.
    """
    name, home, resource = state.storage_set.name, state.storage_set.home_node, state.storage_set.resource
    start_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    cluster = resources.load_cluster(backend, wall_clock())
    try:
        constraints.move_resource(
            backend,
            cluster,
            resources.require_resource(cluster, resource),
            home,
            until=wall_clock() + CONSTRAINT_LIFETIME_SECONDS,
        )
        is_home = resources.wait_for_condition(
            backend, lambda current_cluster, _: _has_arrived(current_cluster, name), MOVE_TIMEOUT_MS, wall_clock
        )
    finally:
        constraints.clear_move_constraints(backend, cluster, resource, node=home)
    elapsed_s = (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - start_ns) / SECOND
    if not is_home:
        raise CommandFailed(Exit.ERROR, _format_failure(resources.load_cluster(backend, wall_clock()), name, home))
    click.echo(f"{name} is on {home} again, after {elapsed_s:.1f} s")


def _has_arrived(cluster: Cluster, name: str) -> bool:
    """Return whether a set runs at home, and the direct path of each of its volumes goes through the home controller."""
    state = next((candidate for candidate in storage_set_states(cluster) if candidate.storage_set.name == name), None)
    if state is None or state.location is not StorageSetLocation.HOME or state.pending_task:
        return False
    return all(any(path.is_direct and path.node == state.node for path in paths) for paths in state.paths.values())


def _format_failure(cluster: Cluster, name: str, home: str) -> str:
    state = next((candidate for candidate in storage_set_states(cluster) if candidate.storage_set.name == name), None)
    if state is None:
        return f"{name} is no longer configured"
    resource_ids = {state.storage_set.resource, *(volume.export_resource for volume in state.storage_set.volumes)}
    reasons = [
        failure.exit_reason
        for failure in cluster.failures
        if failure.node.name == home and failure.history_id in resource_ids and failure.exit_reason
    ]
    detail = f": {reasons[-1]}" if reasons else f"; see why: quorate explain {state.storage_set.resource}"
    if state.location is StorageSetLocation.HOME:
        return f"{name} is on {home} again, but its volumes are not served from there yet{detail}"
    return f"{name} could not be given back to {home} and is {state.location_text}{detail}"
