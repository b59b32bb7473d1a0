"""The cluster as crm_simulate shows it, before and after a transition: as crm_mon does, a level deeper."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler.working_set import Resource, ResourceVariant, Role, WorkingSet
from quorate.tools.monitor import xml as monitor_xml
from quorate.tools.monitor.options import ShownParts
from quorate.tools.monitor.status import ClusterStatus
from quorate.tools.monitor.text import _attributes, _histories, _nodes, _resources
from quorate.tools.monitor.words import Lines


def _shown(sections: set[str]) -> ShownParts:
    return ShownParts(sections=sections, inactive=True, fence_level=0)


def add_elements(root: etree._Element, ws: WorkingSet, now: int, sections: set[str], tag: str) -> None:
    """The same as XML, under a new element `tag`."""
    status = ClusterStatus(ws=ws, now=now, reply=None, shown=_shown({*sections, "failures"}))
    holder = etree.SubElement(root, tag)
    monitor_xml.fill(holder, status)
    if (summary := holder.find("summary")) is not None:  # that there is no DC: the schema has no place for it here
        holder.remove(summary)


def lines(ws: WorkingSet, now: int, sections: set[str], title: str, *, with_notices: bool) -> Iterator[str]:
    """The lines of the cluster's status. `sections`: of "nodes", "resources", "attributes", "failcounts". `with_notices`: what is disabled,
    blocked or unmanaged."""
    if with_notices:
        yield from _notices(ws)
    status = ClusterStatus(ws=ws, now=now, reply=None, shown=_shown(sections))
    yield f"{title}:"
    told = False
    for section in ("nodes", "resources", "attributes", "failcounts"):
        if section not in sections:
            continue
        found = Lines()
        if section == "nodes":
            _nodes(status, found)
        elif section == "resources":
            _resources(status, found).write_list()
        elif section == "attributes":
            _attributes(status, found)
        else:
            _histories(status, found)
        if not found.lines:
            continue
        if told:
            yield ""
        told = True
        for line in found.lines:
            yield f"  {'* ' if not line.startswith(' ') else ''}{line}" if line else ""


def _notices(ws: WorkingSet) -> Iterator[str]:
    counts = [_count(rsc) for rsc in ws.resources]
    instances, disabled, blocked = (sum(one[at] for one in counts) for at in range(3))
    if ws.maintenance_mode:
        yield ""
        yield "              *** Resource management is DISABLED ***"
        yield "  The cluster will not attempt to start, stop or recover services"
        yield ""
    if disabled or blocked:
        yield f"{disabled} of {instances} resource instances DISABLED and {blocked} BLOCKED from further action due to failure"
        yield ""


def _count(rsc: Resource) -> tuple[int, int, int]:
    if rsc.kind is ResourceVariant.BUNDLE and rsc.bundle is not None:
        parts = [
            part
            for replica in rsc.bundle.replicas
            for part in (replica.ip, replica.child, replica.container, replica.remote)
            if part is not None
        ]
        found = [_count(part) for part in parts]
    elif rsc.children:
        found = [_count(child) for child in rsc.children]
    elif rsc.removed and rsc.role <= Role.STOPPED:
        return 0, 0, 0
    else:
        disabled = rsc.target_role is Role.STOPPED or rsc.target_role is Role.UNPROMOTED and rsc.top.promotable
        return 1, int(disabled), int(rsc.blocked)
    return sum(one[0] for one in found), sum(one[1] for one in found), sum(one[2] for one in found)
