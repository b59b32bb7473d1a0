"""Finds out for which groups this machine's keepalived is master, and hands that to the notify agents.

The addresses show it. For an instance without any, keepalived is asked for a dump of its state (keepalived(8), SIGUSR1).
"""

from __future__ import annotations

import os
import re
import signal
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from quorate.base import directories, kernel
from quorate.migration.core.keepalived.notifications import NOTIFIER_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.tools.doctor.imported_scripts import notifier_entries
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.node_files import write_atomically

from . import addresses, daemon
from .manage import ImportedGroup

_DUMP_POLLS, _POLL_SECONDS = 100, 0.05
_DUMPED_STATE = re.compile(
    r"^ VRRP (?:Instance = (.*)\n(?:  .*\n)*?   State = |Sync Group = (.*), )([A-Z]+)\n", re.MULTILINE
)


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
    directory = Path(os.environ.get("HA_RSCTMP") or "/run/resource-agents")
    for group in groups:
        for resource in group.notify_ids if group.is_in_maintenance and group.id in states else ():
            marker = directory / f"notify-{resource}"
            directories.make(directory, 0o755)
            write_atomically(directory / f"adopted-{marker.name}", "MASTER" if states[group.id] else "BACKUP", 0o644)
            if states[group.id]:
                write_atomically(marker, "", 0o644)
            else:
                marker.unlink(missing_ok=True)


def dumped_states(dump: str) -> dict[tuple[str, str], str]:
    """Return the states in keepalived's dump, by "instance" or "group" and the name."""
    return {
        ("instance", instance) if instance else ("group", group): state
        for instance, group, state in _DUMPED_STATE.findall(dump)
    }


def _query_states(pid: int, sections: Collection[tuple[str, str]]) -> dict[tuple[str, str], str]:
    variables = kernel.decode_name(Path(f"/proc/{pid}/environ").read_bytes()).split("\0")
    directory = next((text.partition("=")[2] for text in variables if text.startswith("TMPDIR=/")), "/tmp")
    path = Path(f"/proc/{pid}/root{directory}/keepalived.data")  # Its unit may have a private /tmp.
    path.unlink(missing_ok=True)
    os.kill(pid, signal.SIGUSR1)
    for _ in range(_DUMP_POLLS):
        time.sleep(_POLL_SECONDS)
        if os.path.lexists(path) and path.lstat().st_uid == os.geteuid():  # Any user can create a file there.
            states = dumped_states(path.read_text(errors="replace"))
            if all(section in states for section in sections):
                path.unlink()
                return states
    raise CommandFailed(
        Exit.UNAVAILABLE,
        f"keepalived has not written the state of {' and '.join(name for _, name in sections)} to "
        f"{directory}/keepalived.data, so it was not ended; check that it runs with the imported file, and without "
        "data_use_instance or state_dump_file",
    )
