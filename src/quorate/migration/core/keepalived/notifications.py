"""Writes the notify scripts of a service as cluster resources.

A clone of `ocf:quorate:notifier` has the scripts, and knows the state of each node. The last member of the service's
group tells it when the node gains or loses the addresses (docs/decisions/0632-notify-scripts.md).
"""

from __future__ import annotations

import math
import shlex
from collections.abc import Iterator

from quorate.model.cib.document import Element
from quorate.model.cib.imported import NOTIFIER_AGENT, NOTIFY_AGENT
from quorate.model.sentences import say

from .differences import Difference
from .roles import OWNER_PRIORITY, Notification, Role
from .services import Service
from .writer import COMMON_META, ResourceWriter, command_parameters, without_empty

SCRIPT_META = {"kill-leftovers": "false"}  # A script, and a daemon that it has started, outlive the resource.
_RIVAL_KEYWORD = "notify_master_rx_lower_pri"


def add_notifications(writer: ResourceWriter, group: Element, service: Service) -> None:
    """Append the last member of the service's group, and add the clone, if any node has a notify script."""
    if not any(role.notifications for role in service.roles.values()):
        return
    member_id, notifier_id = writer.reserve_id(f"notify-{service.name}"), writer.reserve_id(f"notifier-{service.name}")
    member = writer.append_primitive(group, member_id, NOTIFY_AGENT, {node: {} for node in writer.nodes})
    writer.append_pairs(member, "meta_attributes", SCRIPT_META)
    writer.append_operations(member, [("monitor", 60, 20)])
    clone = writer.append(writer.resources, "clone", f"{notifier_id}-clone")
    writer.append_pairs(clone, "meta_attributes", COMMON_META)
    parameters = {node: {"member": member_id} for node in writer.nodes}
    for node, role in service.roles.items():
        parameters[node] |= _notifier_parameters(writer, role)
    notifier = writer.append_primitive(clone, notifier_id, NOTIFIER_AGENT, parameters)
    writer.append_pairs(notifier, "meta_attributes", SCRIPT_META)
    writer.append_operations(notifier, [("monitor", 1, 20)])


def notification_differences(service: Service) -> Iterator[Difference]:
    """Yield the calls that will not be as under keepalived."""
    for role in service.roles.values():
        for notification in role.notifications:
            if _RIVAL_KEYWORD in notification.commands:
                yield Difference(place=notification.place, consequence=say("notifications.no-rival-call"))
        has_instance_scripts = any(notification.kind == "INSTANCE" for notification in role.notifications)
        has_fatal_script = any(track.check.command and not track.weight for track in role.tracks)
        if len(role.priorities) > 1 and has_instance_scripts and has_fatal_script:
            yield Difference(place=service.name, consequence=say("notifications.group-fault"))


def _notifier_parameters(writer: ResourceWriter, role: Role) -> dict[str, str]:
    tracks: dict[str, list[str]] = {"checks": [], "processes": [], "interfaces": []}
    for track in role.tracks:
        kind = "interfaces" if track.check.interface else "processes" if track.check.process else "checks"
        name = track.check.interface or writer.attributes[track.check]
        tracks[kind].append(f"{name}:{track.weight}{':reverse' if track.is_reversed else ''}")
    is_owner = set(role.priorities.values()) == {OWNER_PRIORITY} and all(
        notification.starts_as_master for notification in role.notifications if notification.kind == "INSTANCE"
    )
    return without_empty(
        {
            "scripts": " ".join(map(_format_scripts, role.notifications)),
            "ip": role.addresses[0].ip if role.addresses else "",
            "nics": " ".join(dict.fromkeys(address.nic for address in role.addresses)),
            **{kind: " ".join(words) for kind, words in tracks.items()},
            "patience": str(math.ceil(role.silence_ms / 1000)),
            "owner": "true" if is_owner else "",
            "secure": "true" if any(notification.is_secure for notification in role.notifications) else "",
        }
    )


def _format_scripts(notification: Notification) -> str:
    values = {notification.kind.lower(): notification.name}
    if notification.kind == "INSTANCE":
        values["priority"] = str(notification.priority)
    for keyword, command in notification.commands.items():
        if keyword != _RIVAL_KEYWORD:
            values |= command_parameters(command, keyword, f"{keyword}_user")
    return " ".join(f"{name}={shlex.quote(value)}" for name, value in values.items())
