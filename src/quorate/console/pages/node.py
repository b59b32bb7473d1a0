"""The web console's page of a node: its state, links and services, and the actions that are available for it.

`i18n` turns a message code such as "pages.links" into text in the user's language."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.node_names import canonical_name
from quorate.model.sentences import say

from ..cluster import RequestRefused
from ..values import ConfirmOff, ConsoleAction, Fence, Maintenance, Node, Resource, Standby
from ..web.elements import Element, element
from . import actions, paths
from .document import PageView, button, page_document, section, status_row
from .marks import format_node_state_since, icon, node_icon
from .overview import service_row

NOTABLE_MEMORY_MIB = 512  # A service that needs less memory than this is not worth mentioning.


def node_page(view: PageView, name: str) -> Element:
    i18n, status = view.i18n, view.status
    name = canonical_name(name, (member.name for member in status.nodes))
    node = next((member for member in status.nodes if member.name == name), None)
    if node is None:
        raise RequestRefused(404, "no-such-node", say("reasons.no-node", node=name))
    local_resources = [resource for resource in status.resources if name in _nodes_of(resource)]
    is_lost = node.state in ("absent", "fencing")
    return page_document(
        view,
        f"{name} \u00b7 {status.cluster}",
        element(
            "section",
            icon(node_icon(node)),
            element("h1", name),
            element(
                "p",
                format_node_state_since(i18n, node),
                class_="lead",
            ),
            [element("p", note, class_="soft") for note in _notes(view, node)],
            class_="verdict plain",
        ),
        section(
            i18n("pages.may-run-here" if local_resources and is_lost else "pages.runs-here"),
            element("ul", [service_row(view, resource) for resource in local_resources], class_="rows")
            if local_resources
            else element("p", i18n("pages.runs-unknown" if is_lost else "pages.runs-nothing"), class_="soft"),
            name="services",
        ),
        _links_section(view, node),
        _actions_section(view, node),
        _attributes_section(view, node),
    )


def _nodes_of(resource: Resource) -> set[str]:
    return {location.node for location in resource.places}.union(*map(_nodes_of, resource.children))


def _notes(view: PageView, node: Node) -> Iterator[str]:
    i18n = view.i18n
    if node.kind != "cluster":
        yield i18n("pages.is-remote" if node.kind == "remote" else "pages.is-guest")
    if node.is_standby and node.state != "online":
        yield i18n("pages.node-standby")
    if node.is_maintenance and (node.is_standby or node.state != "online"):
        yield i18n("pages.node-maintenance")
    if node.health != "green":
        yield i18n("pages.health-red" if node.health == "red" else "pages.health-yellow")
    if node.memory_mib:
        yield i18n("pages.memory", needed=_format_gib(node.memory_needed_mib), total=_format_gib(node.memory_mib))
        largest_service = max(node.services_memory_mib, key=lambda name: node.services_memory_mib[name], default="")
        if largest_service and node.services_memory_mib[largest_service] >= NOTABLE_MEMORY_MIB:
            yield i18n(
                "pages.memory-most", name=largest_service, needed=_format_gib(node.services_memory_mib[largest_service])
            )
    if node.promise is not None:  # the node's guarantee to self-fence within a known time
        yield i18n.plain(node.promise)
    # A program on the node, such as a database primary, holds a leader key in quorate's key-value store.
    if node.store_keys:
        yield i18n("pages.has-primary")
    if node.has_claims:  # cluster-wide locks that were taken with `quorate claim`
        yield i18n("pages.has-claims")
    if node.is_dc:
        yield i18n("pages.is-dc")


def _format_gib(mib: int) -> str:
    return f"{mib / 1024:.1f}"


def _links_section(view: PageView, node: Node) -> Element | None:
    """Return the section with the heartbeat links between `node` and the node that serves the page."""
    i18n = view.i18n
    links = [link for link in view.status.links if link.peer == node.name]
    if not links:
        return None
    rows = [
        status_row(
            "ok" if link.is_up else "off" if node.state == "off" else "error",
            link.name,
            i18n(
                "pages.link-up" if link.is_up else "pages.link-off" if node.state == "off" else "pages.link-down",
                node=link.node,
            ),
            element("code", f"{link.kind} {link.address}"),
        )
        for link in links
    ]
    return section(i18n("pages.links"), element("ul", rows, class_="rows"), name="links")


def _actions_section(view: PageView, node: Node) -> Element | None:
    if not view.may_act:
        return None
    i18n, inherited_maintenance = view.i18n, actions.inherited_maintenance(view.status)
    buttons = [
        button(i18n(code), paths.action_preview(action), "danger" if isinstance(action, Fence) else "")
        for code, action in _available_actions(node, is_cut_off=view.status.is_cut_off)
        if not (inherited_maintenance and isinstance(action, Maintenance))
    ]
    return section(
        i18n("pages.acts"),
        actions.maintenance_note(view, inherited_maintenance) if inherited_maintenance else None,
        element(
            "p",
            buttons,
            actions.end_maintenance_button(view, inherited_maintenance) if inherited_maintenance else None,
            class_="choices",
        ),
        name="acts",
    )


def _available_actions(node: Node, *, is_cut_off: bool) -> Iterator[tuple[str, ConsoleAction]]:
    if node.state in ("absent", "fencing") and not is_cut_off:
        yield "pages.do-confirm", ConfirmOff(node=node.name, confirm="")
    turn_on = not node.is_standby
    yield ("pages.do-standby" if turn_on else "pages.do-standby-off"), Standby(node=node.name, on=turn_on)
    turn_on = not node.is_maintenance
    yield ("pages.do-maintenance" if turn_on else "pages.do-maintenance-off"), Maintenance(node=node.name, on=turn_on)
    if node.state != "off":
        yield "pages.do-reboot", Fence(node=node.name, action="reboot", confirm="")
        yield "pages.do-off", Fence(node=node.name, action="off", confirm="")


def _attributes_section(view: PageView, node: Node) -> Element | None:
    if not node.attributes:
        return None
    rows = [
        element("div", element("dt", name), element("dd", value)) for name, value in sorted(node.attributes.items())
    ]
    return element("details", element("summary", view.i18n("pages.attributes", count=len(rows))), element("dl", rows))
