"""Finds out for which groups this machine's keepalived is master, and hands that to the notify agents.

The addresses show it. For an instance without any, keepalived is asked for a dump of its state.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from quorate.base import directories
from quorate.model.cib import Cib
from quorate.model.cib.imported import NOTIFIER_AGENT
from quorate.model.cib.resolved import resolved
from quorate.tools.doctor.imported_scripts import notifier_entries
from quorate.tools.node.node_files import write_atomically

from . import addresses, daemon
from .dump import dumped_states, query_dump
from .groups import ImportedGroup, imported_groups


def master_states(cib: Cib, node: str, groups: Sequence[ImportedGroup]) -> dict[str, bool]:
    """Return by group whether this node is master. Raises CommandFailed, OSError.

    A group without addresses is missing once keepalived has ended.
    """
    nics = addresses.configured_nics(cib, node, (ip for group in groups for ip in group.ips.values()))
    held_ips = {held.ip for held in addresses.held_addresses(nics)}
    states = {group.id: not held_ips.isdisjoint(group.ips.values()) for group in groups if group.ips}
    group_ids = {member: group.id for group in groups if not group.ips for member in group.notify_ids}
    notifiers = [item.parameters(node) for item in resolved(cib).primitives() if item.agent == NOTIFIER_AGENT]
    sections = {
        group_ids[parameters["member"]]: entry
        for parameters in notifiers
        if parameters.get("member") in group_ids
        for entry in notifier_entries(parameters)[:1]
    }
    if sections and (processes := daemon.find_processes()):
        dumped = _query_states(processes[-1].pid, sections.values())
        states |= {group: dumped[section] == "MASTER" for group, section in sections.items()}
    return states


def adopt_notifications(groups: Sequence[ImportedGroup], states: Mapping[str, bool]) -> None:
    """Tell the notify agents for which state keepalived has called the scripts already."""
    for group in groups:
        for resource in group.notify_ids if group.is_in_maintenance and group.id in states else ():
            marker = _marker_of(resource)
            directories.make(marker.parent, 0o755)
            write_atomically(
                marker.parent / f"adopted-{marker.name}", "MASTER" if states[group.id] else "BACKUP", 0o644
            )
            if states[group.id]:
                write_atomically(marker, "", 0o644)
            else:
                marker.unlink(missing_ok=True)


def active_members(cib: Cib, node: str) -> list[str]:
    """Return the groups' members that a probe will find here after the switch. Raises CommandFailed, OSError."""
    groups = imported_groups(cib)
    states = master_states(cib, node, groups)
    ips = {member: ip for group in groups for member, ip in group.ips.items()}
    held_ips = {held.ip for held in addresses.held_addresses(addresses.configured_nics(cib, node, ips.values()))}
    for group in groups:
        states.setdefault(group.id, any(_marker_of(member).exists() for member in group.notify_ids))
    return [
        resource.id
        for resource in resolved(cib).primitives()
        if (ips[resource.id] in held_ips if resource.id in ips else states.get(resource.lineage[-1].id))
    ]


def _marker_of(resource: str) -> Path:
    return Path(os.environ.get("HA_RSCTMP") or "/run/resource-agents", f"notify-{resource}")


def _query_states(pid: int, sections: Collection[tuple[str, str]]) -> dict[tuple[str, str], str]:
    subject = f"the state of {' and '.join(name for _, name in sections)}"
    return dumped_states(query_dump(pid, subject, lambda dump: dumped_states(dump).keys() >= set(sections)))
