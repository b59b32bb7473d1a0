"""Giving sets back to their home controller: the checks, the move by a constraint that lasts as long as the command, and the wait."""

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

# May a set go home? Each trouble is one sentence with what to do. Also what it would do, and how long its clients would wait. Pure.


STEPS = ("stop", "start", "demote", "promote")


def troubles(ws: WorkingSet, state: SetState) -> list[str]:
    """What is against giving a set back; nothing if it may go home. Where home itself is missing the rest is not looked at."""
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
    """What is wrong with the disks. The agent's monitor looks at the RAID and at the mirror of the write cache."""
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
    """Whatever else the cluster would have against it: a ban, maintenance, a fencing that has to come first."""
    after = planned(ws, state)
    resource = after.resource_by_id[state.each.resource]
    if resource.assigned is None or resource.assigned.name != state.each.home or not resource.managed:
        yield f"the cluster would not move {state.each.name} to {state.each.home}; see why: quorate explain {state.each.resource}"


def planned(ws: WorkingSet, state: SetState) -> WorkingSet:
    """What the cluster decides while the set is asked to go home, in place of where a former move has sent it. A ban still counts."""
    root = copy.deepcopy(ws.cib)
    section = root.find("configuration/constraints")
    assert section is not None  # a set with a home has one
    for former in [each for each in section if each.get("id") == f"cli-prefer-{state.each.resource}"]:
        section.remove(former)
    wish = {"id": "cli-prefer-trial", "rsc": state.each.resource, "node": state.each.home, "score": "INFINITY"}
    etree.SubElement(section, "rsc_location", wish)
    after = schedule(root, ws.now).working_set
    assert after is not None
    return after


def expected_ms(ws: WorkingSet, state: SetState) -> int | None:
    """How long clients would wait: as long as the steps took the last time, wherever that was. A stop that is not on record counts as long
    as the start. None: nothing is known."""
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
LEFT_SECONDS = 900  # after them the constraint means nothing, also when this command was killed
Clock = Callable[[], int]


def give_back(backend: Backend, name: str | None, wall: Clock, *, dry_run: bool) -> int:
    """Move a set to its home. `name` None: all that are away from home. Raises CommandFailed; what has not been moved by then stays."""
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
    found = states(ws)
    if name is None:
        return [each for each in found if each.whereabouts is not Whereabouts.HOME]
    chosen = [each for each in found if name in (each.each.name, each.each.resource)]
    if not chosen:
        known = ", ".join(each.each.name for each in found) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {known}")
    return [each for each in chosen if each.whereabouts is not Whereabouts.HOME]


def _announce(ws: WorkingSet, state: SetState) -> None:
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
    """Move one set, and wait for it. The constraint is taken out whatever happens; then the set stays where it is."""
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
    """Whether a set is at home with its volumes: the best path leads to it."""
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
