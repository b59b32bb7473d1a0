"""The web console's status indicators for resources, nodes and arbiters (third parties that help to decide quorum).

An indicator is an icon with a short label. Each icon has a distinct shape. `i18n` turns a message code such as
"pages.stopped" into text in the user's language.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import reduce
from typing import Literal

from ..reading.status import POSTPONING_KINDS
from ..values import Arbiter, Failure, Level, Node, Resource, Text
from ..web.elements import Child, Element, element
from .language import Localizer

IconName = Literal["ok", "notice", "warning", "error", "busy", "off"]

_CIRCLE = "M10 1a9 9 0 1 0 0 18a9 9 0 1 0 0-18z"
_RING = _CIRCLE + "M10 3a7 7 0 1 1 0 14a7 7 0 1 1 0-14z"
_SHAPES: Mapping[IconName, str] = {
    "ok": _CIRCLE + "M8.8 14.2L4.9 10.3l1.4-1.4l2.5 2.5l5.1-5.1l1.4 1.4z",
    "notice": _CIRCLE + "M9 8.6h2v6h-2zM9 5.2h2v2h-2z",
    "warning": "M10 1.2L19.6 18.4H0.4zM9 7.4h2v5.6h-2zM9 14.2h2v2h-2z",
    "error": "M6 1h8l5 5v8l-5 5H6l-5-5V6zM6.2 7.6L8.6 10l-2.4 2.4l1.4 1.4L10 11.4l2.4 2.4l1.4-1.4L11.4 10l2.4-2.4l-1.4-1.4L10 8.6L7.6 6.2z",
    "busy": _RING + "M9 5h2v4.6l3 3l-1.4 1.4L9 10.4z",
    "off": _RING,
}
RESOURCE_ICONS: Mapping[str, IconName] = {
    "running": "ok",
    "partly": "warning",
    "starting": "busy",
    "stopping": "busy",
    "stopped": "error",
    "disabled": "off",
    "failed": "error",
    "blocked": "error",
    "unknown": "warning",
}
NODE_ICONS: Mapping[str, IconName] = {
    "online": "ok",
    "joining": "busy",
    "absent": "error",
    "fencing": "error",
    "off": "off",
}
ARBITER_ICONS: Mapping[str, IconName] = {
    "granted": "ok",
    "free": "ok",
    "refused": "warning",
    "silent": "error",
    "unknown": "off",
}
_ICONS_BY_URGENCY: tuple[IconName, ...] = ("error", "warning", "busy", "notice", "off", "ok")


def icon_shape(icon_name: IconName, **attributes: str | int) -> Element:
    return element("path", d=_SHAPES[icon_name], fill_rule="evenodd", class_=f"mark {icon_name}", **attributes)


def icon(icon_name: IconName | Level) -> Element:
    return element(
        "svg", icon_shape(icon_name), class_="mark", viewBox="0 0 20 20", width=20, height=20, aria_hidden="true"
    )


def urgency(resource: Resource) -> int:
    """Return a sort key that puts the resources that need attention first."""
    return _ICONS_BY_URGENCY.index(resource_icon(resource))


def resource_icon(resource: Resource) -> IconName:
    """Return the icon for a resource. A running one gets a notice if it has recorded failures, is in maintenance or is
    unmanaged.
    """
    icon_name = RESOURCE_ICONS[resource.state]
    return (
        "notice"
        if icon_name == "ok" and (_has_failed(resource) or resource.is_maintenance or not resource.is_managed)
        else icon_name
    )


def node_icon(node: Node) -> IconName:
    return "notice" if node.state == "online" and (node.is_standby or node.is_maintenance) else NODE_ICONS[node.state]


def _has_failed(resource: Resource) -> bool:
    return bool(resource.failures) or any(map(_has_failed, resource.children))


_RESOURCE_STATE_MESSAGES: Mapping[str, str] = {
    "partly": "pages.partly",
    "stopped": "pages.stopped",
    "disabled": "pages.disabled",
    "failed": "pages.failed",
    "blocked": "pages.blocked",
    "unknown": "pages.unknown",
}
_ROLE_MESSAGES: Mapping[str, str] = {"Promoted": "pages.promoted", "Unpromoted": "pages.unpromoted"}
_NODE_STATE_MESSAGES: Mapping[str, str] = {
    "online": "pages.node-online",
    "joining": "pages.node-joining",
    "absent": "pages.node-absent",
    "fencing": "pages.node-fencing",
    "off": "pages.node-off",
}
_ARBITER_STATE_MESSAGES: Mapping[str, str] = {
    "granted": "pages.arbiter-granted",
    "free": "pages.arbiter-free",
    "refused": "pages.arbiter-refused",
    "silent": "pages.arbiter-silent",
    "unknown": "pages.arbiter-unknown",
}


def format_resource_state(i18n: Localizer, resource: Resource) -> str:
    phrases = list(_location_phrases(i18n, resource))
    location_text = reduce(lambda first, other: i18n("pages.also", one=first, other=other), phrases) if phrases else ""
    if lost_nodes := tuple(dict.fromkeys(location.node for location in resource.places if location.is_unconfirmed)):
        if location_text:
            return i18n("forms.may-still-run", places=location_text, nodes=lost_nodes)
        return i18n("pages.unknown")
    if resource.state in ("starting", "stopping"):
        nodes = tuple(dict.fromkeys(location.node for location in resource.places))
        if not nodes:
            return i18n("pages.starting" if resource.state == "starting" else "pages.stopping")
        return i18n("pages.starts-on" if resource.state == "starting" else "pages.stops-on", nodes=nodes)
    if resource.state == "running" or (resource.state == "partly" and location_text):
        return location_text if resource.state == "running" else i18n("pages.partly-on", places=location_text)
    return i18n(_RESOURCE_STATE_MESSAGES[resource.state])


def _location_phrases(i18n: Localizer, resource: Resource) -> Iterator[str]:
    """Yield a phrase for each role that says where the resource runs, starting with the promoted role."""
    by_role: dict[str, list[str]] = {}
    for location in sorted(resource.places, key=lambda location: location.role != "Promoted"):
        if not location.is_unconfirmed:
            by_role.setdefault(_ROLE_MESSAGES.get(location.role, "pages.runs"), []).append(location.node)
    for code, nodes in by_role.items():
        yield i18n(code, nodes=tuple(nodes))


def resource_notes(i18n: Localizer, resource: Resource, *, with_reason: bool = True) -> Iterator[Child]:
    """Yield additional notes on a resource. With `with_reason`, include the reason why it is not in its desired state."""
    if with_reason and resource.text and resource.text.code != "cluster.nowhere" and resource.state != "disabled":
        yield i18n.text(resource.text)
    if resource.is_maintenance:
        yield i18n("pages.unwatched")
    elif not resource.is_managed:
        yield i18n("pages.unmanaged")
    if resource.failures and resource.state == "running":
        yield i18n("pages.has-failed", count=len(resource.failures))


def format_node_state(i18n: Localizer, node: Node) -> str:
    if node.state == "online" and (node.is_standby or node.is_maintenance):
        return i18n("pages.node-standby" if node.is_standby else "pages.node-maintenance")
    return i18n(_NODE_STATE_MESSAGES[node.state])


def format_node_state_since(i18n: Localizer, node: Node) -> str:
    state = format_node_state(i18n, node)
    return (
        i18n("pages.node-since", state=state, at=i18n.format_time(node.since))
        if node.since and node.state != "online"
        else state
    )


def format_arbiter_state(i18n: Localizer, arbiter: Arbiter) -> str:
    # A refusal by this kind of arbiter only delays a failover.
    if arbiter.kind in POSTPONING_KINDS and arbiter.state == "refused":
        return i18n("pages.arbiter-postpones")
    return i18n(_ARBITER_STATE_MESSAGES[arbiter.state])


def format_failure(i18n: Localizer, failure: Failure) -> str:
    """Format the result of a failed operation."""
    return i18n.plain(Text(text=failure.reason, localized_text=failure.said_reason))
