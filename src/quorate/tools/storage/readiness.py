"""May a set go home? Each trouble is one sentence with what to do. Also what it would do, and how long its clients would wait. Pure."""

from __future__ import annotations

import copy
from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler import WorkingSet, schedule
from quorate.core.scheduler.working_set import Node
from quorate.tools.monitor.storage_sets import SetState, Whereabouts

from ..monitor.status import fail_count

STEPS = ("stop", "start", "demote", "promote")


def troubles(ws: WorkingSet, state: SetState) -> list[str]:
    """Nothing: it may go home. Where home itself is missing the rest is not looked at."""
    name, home = state.each.name, state.each.home
    match state.whereabouts:
        case Whereabouts.HOMELESS:
            return [f"{name} has no home; give it one: crm configure location {name}-home {state.each.resource} 100: CONTROLLER"]
        case Whereabouts.STOPPED | Whereabouts.UNKNOWN | Whereabouts.TWICE:
            return [f"{name} cannot be given back: it {'is ' if state.whereabouts is Whereabouts.UNKNOWN else ''}{state.sentence}"]
        case _:
            pass
    node = ws.node_by_name.get(home)
    if node is None:
        return [f"{name} belongs to {home}, and there is no such node; correct {state.each.resource}'s location constraint"]
    absent = list(_of_node(node))
    return absent or [*_of_ports(state, node), *_of_disks(state), *_of_history(ws, state, node)] or list(_refused(ws, state))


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
    """The agent's monitor looks at the RAID and at the mirror of the write cache."""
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
    constraints = root.find("configuration/constraints")
    assert constraints is not None  # a set with a home has one
    for former in [each for each in constraints if each.get("id") == f"cli-prefer-{state.each.resource}"]:
        constraints.remove(former)
    wish = {"id": "cli-prefer-trial", "rsc": state.each.resource, "node": state.each.home, "score": "INFINITY"}
    etree.SubElement(constraints, "rsc_location", wish)
    after = schedule(root, ws.now).working_set
    assert after is not None
    return after


def expected_ms(ws: WorkingSet, state: SetState) -> int | None:
    """As long as the steps took the last time, wherever that was. A stop that is not on record counts as long as the start. None:
    nothing is known."""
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
