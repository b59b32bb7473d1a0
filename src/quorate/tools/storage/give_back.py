"""`quorate storage give-back`: move storage sets back to their home controller, the node where they normally run.

The command checks that the move is safe, adds a location constraint that lasts only as long as the command, and waits
for the set to arrive. A volume's "front" is the resource that exports it by iSCSI on both controllers.
"""

from __future__ import annotations

import copy
import time
from collections.abc import Callable, Iterator

import click
from lxml import etree

from quorate.core.scheduler import WorkingSet, schedule
from quorate.core.scheduler.working_set import Node
from quorate.model.ids import SECOND
from quorate.tools.monitor.storage_sets import SetState, Whereabouts, states

from ..backends import Backend
from ..commands import constraints, resources
from ..failure import CommandFailed, Exit
from ..monitor.status import fail_count
from ..simulate import summary as simulate_summary
from ..staging import echo

# Pure functions: whether a set may move home, what the cluster would do, and how long clients would wait. Each problem
# is one sentence that includes the remedy.


STEPS = ("stop", "start", "demote", "promote")


def troubles(ws: WorkingSet, state: SetState) -> list[str]:
    """Return the reasons why a set cannot be given back, or an empty list. If the home node is unavailable, nothing
    else is checked.
    """
    name, home = state.each.name, state.each.home
    match state.whereabouts:
        case Whereabouts.HOMELESS:
            return [
                f"{name} has no home; give it one: crm configure location {name}-home {state.each.resource} 100: CONTROLLER"
            ]
        case Whereabouts.STOPPED | Whereabouts.UNKNOWN | Whereabouts.TWICE:
            return [
                f"{name} cannot be given back: it {'is ' if state.whereabouts is Whereabouts.UNKNOWN else ''}{state.sentence}"
            ]
        case _:
            pass
    node = ws.node_by_name.get(home)
    if node is None:
        return [
            f"{name} belongs to {home}, and there is no such node; correct {state.each.resource}'s location constraint"
        ]
    absent = list(_of_node(node))
    return (
        absent
        or [*_of_ports(state, node), *_of_disks(state), *_of_history(ws, state, node)]
        or list(_refused(ws, state))
    )


def _of_node(home: Node) -> Iterator[str]:
    name = home.name
    if not home.online or home.unclean:
        yield f"{name} is not in the cluster; start it there first: systemctl enable --now quorate (without systemd: quorate run)"
    elif home.pending:
        yield f"{name} is still joining the cluster; wait until `crm_mon` shows it online"
    elif home.standby or home.standby_onfail:
        yield f"{name} is in standby; end that first: crm node online {name}"
    elif home.maintenance:
        yield f"{name} is in maintenance; end that first: crm node ready {name}"
    elif home.shutdown:
        yield f"{name} is being stopped"


def _of_ports(state: SetState, home: Node) -> Iterator[str]:
    """Yield problems with the home node's network ports and with its iSCSI paths to the volumes."""
    for port, links in state.ports.items():
        match links.get(home.name):
            case False:
                yield f"the port {port} of {home.name} has no link; look at its cable and switch"
            case None:
                yield f"nobody has looked at the port {port} of {home.name} yet; see that its monitor runs there"
            case True:
                pass
    for volume, paths in state.paths.items():
        own = next((path for path in paths if path.node == home.name), None)
        if own is None:
            yield f"{home.name} does not pass on the volume {volume} yet, so its clients would lose their path; see `crm_mon` for its front"
        elif own.worry:
            yield f"{home.name} does not pass on the volume {volume}: {own.worry}"


def _of_disks(state: SetState) -> Iterator[str]:
    """Yield the problem that the agent's monitor reports, if any. The monitor checks the RAID and the mirror of the
    write cache.
    """
    if state.worry is None:
        yield f"nobody has looked at the RAID {state.each.name} since it was started on {state.node}; wait for its monitor"
    elif state.worry:
        yield f"{state.worry}; wait until that is over, or mend it"


def _of_history(ws: WorkingSet, state: SetState, home: Node) -> Iterator[str]:
    if fail_count(home, state.each.resource, ws.cib.get("crm_feature_set"))[0]:
        own = [each for each in ws.failures if each.node is home and each.history_id == state.each.resource]
        reasons = [each.exit_reason for each in own if each.exit_reason]
        why = f" ({reasons[-1]})" if reasons else ""
        yield (
            f"{state.each.name} has failed on {home.name} before{why}; mend that, then forget it: "
            f"crm resource cleanup {state.each.resource} {home.name}"
        )


def _refused(ws: WorkingSet, state: SetState) -> Iterator[str]:
    """Yield a problem if the scheduler would not move the set for another reason: a ban, maintenance, or fencing that
    must come first.
    """
    after = planned(ws, state)
    resource = after.resource_by_id[state.each.resource]
    if resource.assigned is None or resource.assigned.name != state.each.home or not resource.managed:
        yield f"the cluster would not move {state.each.name} to {state.each.home}; see why: quorate explain {state.each.resource}"


def planned(ws: WorkingSet, state: SetState) -> WorkingSet:
    """Return the scheduler's result if the set were told to move home.

    The trial constraint replaces any constraint left by an earlier move. Bans still apply.
    """
    root = copy.deepcopy(ws.cib)
    section = root.find("configuration/constraints")
    assert section is not None  # a set's home is defined by a constraint, so the section exists
    for former in [each for each in section if each.get("id") == f"cli-prefer-{state.each.resource}"]:
        section.remove(former)
    wish = {"id": "cli-prefer-trial", "rsc": state.each.resource, "node": state.each.home, "score": "INFINITY"}
    etree.SubElement(section, "rsc_location", wish)
    after = schedule(root, ws.now).working_set
    assert after is not None
    return after


def expected_ms(ws: WorkingSet, state: SetState) -> int | None:
    """Estimate how long clients would wait, from how long the operations last took on either node. Return None if
    nothing is recorded.

    If no stop is recorded, it is assumed to take as long as the start, and vice versa.
    """
    longest: dict[tuple[str, str], int] = {}
    names = {state.each.resource, *(volume.front for volume in state.each.volumes)}
    for entry in ws.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        name = (entry.get("id") or "").partition(":")[0]
        for each in entry.iterfind("lrm_rsc_op") if name in names else ():
            took, step = each.get("exec-time") or "", each.get("operation") or ""
            if step in STEPS and took.isdecimal() and each.get("rc-code") == "0":
                longest[name, step] = max(longest.get((name, step), 0), int(took))
    own = state.each.resource
    start, stop = longest.get((own, "start")), longest.get((own, "stop"))
    if start is None and stop is None:
        return None
    fronts = [longest.get((volume.front, step), 0) for volume in state.each.volumes for step in ("demote", "promote")]
    return (start or stop or 0) + (stop or start or 0) + sum(fronts)


WAIT_MS = 600_000
LEFT_SECONDS = 900  # the move constraint expires after this time, even if the command was killed
Clock = Callable[[], int]


def give_back(backend: Backend, name: str | None, wall: Clock, *, dry_run: bool) -> int:
    """Move a set to its home controller. If `name` is None, move all sets that are not at home.

    Raises CommandFailed; sets that have not been moved by then stay where they are.
    """
    ws = resources.look(backend, wall())
    chosen = _chosen(ws, name)
    if not chosen:
        click.echo(f"Nothing to do: {name or 'every set'} is at home")
        return Exit.OK
    against = [text for each in chosen for text in troubles(ws, each)]
    if against:
        raise CommandFailed(Exit.UNSAFE, "\n".join([*dict.fromkeys(against), "nothing was changed"]))
    if dry_run:
        for each in chosen:
            _announce(ws, each)
            echo([f"  {line}" for line in simulate_summary.lines(planned(ws, each))])
        return Exit.OK
    if not backend.live:
        raise CommandFailed(Exit.DISCONNECT, "A set goes home in a running cluster only; CIB_file or CIB_shadow is set")
    for each in chosen:
        _announce(ws, each)
        _move(backend, each, wall)
    return Exit.OK


def _chosen(ws: WorkingSet, name: str | None) -> list[SetState]:
    """Return the sets that are not at home: all of them, or only the one called `name`."""
    found = states(ws)
    if name is None:
        return [each for each in found if each.whereabouts is not Whereabouts.HOME]
    chosen = [each for each in found if name in (each.each.name, each.each.resource)]
    if not chosen:
        known = ", ".join(each.each.name for each in found) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {known}")
    return [each for each in chosen if each.whereabouts is not Whereabouts.HOME]


def _announce(ws: WorkingSet, state: SetState) -> None:
    """Print where a set will move and how long its clients will wait. Warn if open NFS files could get the node fenced."""
    took_ms = expected_ms(ws, state)
    if any(not share.keeper for share in state.each.shares):
        why = f"if a client has a file open, {state.each.name} cannot leave {state.node}, and {state.node} is fenced"
        click.echo(f"warning: {why}; `quorate doctor` shows what to add", err=True)
    known = (
        ""
        if took_ms is None
        else f"for about {max(1, round(took_ms / 1000))} s, as long as its steps took the last time"
    )
    pause = known or "for some seconds"
    click.echo(f"{state.each.name} goes from {state.node} to {state.each.home}; its clients wait {pause}")


def _move(backend: Backend, state: SetState, wall: Clock) -> None:
    """Move one set home and wait for it. The constraint is removed in any case, after which the set stays where it is."""
    name, home, resource = state.each.name, state.each.home, state.each.resource
    began = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    ws = resources.look(backend, wall())
    try:
        constraints.move(backend, ws, resources.require(ws, resource), home, until=wall() + LEFT_SECONDS)
        is_home = resources.wait_for(backend, lambda now, _: _has_arrived(now, name), WAIT_MS, wall)
    finally:
        constraints.clear(backend, ws, resource, node=home)
    took_s = (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - began) / SECOND
    if not is_home:
        raise CommandFailed(Exit.ERROR, _failure(resources.look(backend, wall()), name, home))
    click.echo(f"{name} is on {home} again, after {took_s:.1f} s")


def _has_arrived(ws: WorkingSet, name: str) -> bool:
    """Return whether a set runs at home and the optimal path of each of its volumes leads there."""
    state = next((each for each in states(ws) if each.each.name == name), None)
    if state is None or state.whereabouts is not Whereabouts.HOME or state.task:
        return False
    return all(any(path.is_best and path.node == state.node for path in paths) for paths in state.paths.values())


def _failure(ws: WorkingSet, name: str, home: str) -> str:
    state = next((each for each in states(ws) if each.each.name == name), None)
    if state is None:
        return f"{name} is no longer configured"
    mine = {state.each.resource, *(volume.front for volume in state.each.volumes)}
    reasons = [
        each.exit_reason
        for each in ws.failures
        if each.node.name == home and each.history_id in mine and each.exit_reason
    ]
    why = f": {reasons[-1]}" if reasons else f"; see why: quorate explain {state.each.resource}"
    if state.whereabouts is Whereabouts.HOME:
        return f"{name} is on {home} again, but its volumes are not served from there yet{why}"
    return f"{name} could not be given back to {home} and is {state.sentence}{why}"
