"""The page of a node: its state, links and services, and the actions that are available for it."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.node_names import as_known
from quorate.model.sentences import say

from ..cluster import Refused
from ..values import Act, ConfirmOff, Fence, Maintenance, Node, Resource, Standby
from ..web.elements import Element, element
from . import acts, paths
from .document import PageView, back, button, document, row, section
from .marks import node_since, picture
from .overview import mark_of, service

MENTIONED_MIB = 512  # A service that needs less memory than this is not worth mentioning.


def node(view: PageView, name: str) -> Element:
    words, status = view.words, view.status
    name = as_known(name, (each.name for each in status.nodes))
    found = next((each for each in status.nodes if each.name == name), None)
    if found is None:
        raise Refused(404, "no-such-node", say("reasons.no-node", node=name))
    here = [each for each in status.resources if name in _nodes_of(each)]
    return document(
        view,
        f"{name} \u00b7 {status.cluster}",
        back(words, "/"),
        element(
            "section",
            picture(mark_of(found)),
            element("h1", name),
            element(
                "p",
                node_since(words, found),
                class_="lead",
            ),
            [element("p", each, class_="soft") for each in _notes(view, found)],
            class_="verdict plain",
        ),
        section(
            words("pages.may-run-here" if here and found.state in ("absent", "fencing") else "pages.runs-here"),
            element("ul", [service(view, each) for each in here], class_="rows")
            if here
            else element("p", words("pages.runs-nothing"), class_="soft"),
            name="services",
        ),
        _links(view, found),
        _acts(view, found),
        _attributes(view, found),
    )


def _nodes_of(resource: Resource) -> set[str]:
    return {place.node for place in resource.places}.union(*map(_nodes_of, resource.children))


def _notes(view: PageView, found: Node) -> Iterator[str]:
    words = view.words
    if found.kind != "cluster":
        yield words("pages.is-remote" if found.kind == "remote" else "pages.is-guest")
    if found.is_standby and found.state != "online":
        yield words("pages.node-standby")
    if found.is_maintenance and (found.is_standby or found.state != "online"):
        yield words("pages.node-maintenance")
    if found.health != "green":
        yield words("pages.health-red" if found.health == "red" else "pages.health-yellow")
    if found.memory_mib:
        yield words("pages.memory", needed=_gib(found.memory_needed_mib), total=_gib(found.memory_mib))
        largest = max(found.services_memory_mib, key=lambda name: found.services_memory_mib[name], default="")
        if largest and found.services_memory_mib[largest] >= MENTIONED_MIB:
            yield words("pages.memory-most", name=largest, needed=_gib(found.services_memory_mib[largest]))
    if found.promise is not None:
        yield words.plain(found.promise)
    if found.store_keys:
        yield words("pages.has-primary")
    if found.has_claims:
        yield words("pages.has-claims")
    if found.is_dc:
        yield words("pages.is-dc")


def _gib(mib: int) -> str:
    return f"{mib / 1024:.1f}"


def _links(view: PageView, found: Node) -> Element | None:
    """Return the section with the links between this node and the node that serves the page."""
    words = view.words
    links = [link for link in view.status.links if link.peer == found.name]
    if not links:
        return None
    rows = [
        row(
            "ok" if link.is_up else "off" if found.state == "off" else "error",
            link.name,
            words(
                "pages.link-up" if link.is_up else "pages.link-off" if found.state == "off" else "pages.link-down",
                node=link.node,
            ),
            element("code", f"{link.kind} {link.address}"),
        )
        for link in links
    ]
    return section(words("pages.links"), element("ul", rows, class_="rows"), name="links")


def _acts(view: PageView, found: Node) -> Element | None:
    if not view.may_act:
        return None
    words, over = view.words, acts.maintenance_above(view.status)
    buttons = [
        button(words(code), paths.act(act), "danger" if isinstance(act, Fence) else "")
        for code, act in _possible(found)
        if not (over and isinstance(act, Maintenance))
    ]
    return section(
        words("pages.acts"),
        acts.maintenance_explained(view, over) if over else None,
        element("p", buttons, acts.end_maintenance(view, over) if over else None, class_="choices"),
        name="acts",
    )


def _possible(found: Node) -> Iterator[tuple[str, Act]]:
    if found.state in ("absent", "fencing"):
        yield "pages.do-confirm", ConfirmOff(node=found.name, confirm="")
    on = not found.is_standby
    yield ("pages.do-standby" if on else "pages.do-standby-off"), Standby(node=found.name, on=on)
    on = not found.is_maintenance
    yield ("pages.do-maintenance" if on else "pages.do-maintenance-off"), Maintenance(node=found.name, on=on)
    if found.state != "off":
        yield "pages.do-reboot", Fence(node=found.name, action="reboot", confirm="")
        yield "pages.do-off", Fence(node=found.name, action="off", confirm="")


def _attributes(view: PageView, found: Node) -> Element | None:
    if not found.attributes:
        return None
    rows = [
        element("div", element("dt", name), element("dd", value)) for name, value in sorted(found.attributes.items())
    ]
    return element("details", element("summary", view.words("pages.attributes", count=len(rows))), element("dl", rows))
