"""The overview's diagram of the nodes. The node that serves the page is on the left and its peers are on the right, with
a line for each link.

Boxes and lines are as wide as their labels need. If that is too wide for the page, there is no diagram.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence

from ..values import Link, Node
from ..web.elements import Element, element
from . import paths
from .document import PageView
from .marks import format_node_state, icon_shape, node_icon

PEERS_MAX = 6  # More would be an unreadable wall of boxes.
WIDTH_MAX = 620  # A wider diagram would be scaled down until it is hard to read.
_BOX_WIDTH_MIN, _GAP_MIN, _BOX_HEIGHT, _ROW_HEIGHT = 150, 138, 60, 84
_LINK_SPACING = 16  # The distance between two links to the same node.
_TEXT_INDENT, _TEXT_MARGIN = 38, 12
_NAME_COLUMN, _LABEL_COLUMN = 9, 7  # The width that is allowed for one character.
_SHORT_NAME_COLUMNS = 6  # So many fit into the smallest box in any font.
_DOWN_MARK = " \u2715"


def node_diagram(view: PageView) -> Element | None:
    """Return the diagram, or None if the nodes must be shown as a list."""
    status = view.status
    local_node = next((node for node in status.nodes if node.is_here), None)
    peers = [node for node in status.nodes if not node.is_here]
    if local_node is None or not 0 < len(peers) <= PEERS_MAX:
        return None
    local_width, peer_width = _box_width(view, [local_node]), _box_width(view, peers)
    gap = max([_GAP_MIN, *(_columns(link.name + _DOWN_MARK) * _LABEL_COLUMN + _TEXT_MARGIN for link in status.links)])
    left, right = 1 + local_width, 1 + local_width + gap
    width, height = right + peer_width + 1, len(peers) * _ROW_HEIGHT
    if width > WIDTH_MAX:
        return None
    rows = [(peer, (number + 0.5) * _ROW_HEIGHT) for number, peer in enumerate(peers)]
    curves = [
        _link_curves(peer, [link for link in status.links if link.peer == peer.name], (left, height / 2), (right, y))
        for peer, y in rows
    ]
    return element(
        "svg",
        curves,
        _node_box(view, local_node, 1, height / 2, local_width),
        [_node_box(view, peer, right, y, peer_width) for peer, y in rows],
        class_="picture wide",
        viewBox=f"0 0 {width} {height}",
        width=width,
        height=height,
        role="group",
        aria_label=view.i18n("pages.picture"),
    )


def _columns(text: str) -> int:
    """Return the width of a text in columns. A wide (Chinese) character takes two."""
    return sum(2 if unicodedata.east_asian_width(character) in "WF" else 1 for character in text)


def _box_width(view: PageView, nodes: Sequence[Node]) -> int:
    text_width = max(
        max(_columns(node.name) * _NAME_COLUMN, _columns(format_node_state(view.i18n, node)) * _LABEL_COLUMN)
        for node in nodes
    )
    return max(_BOX_WIDTH_MIN, _TEXT_INDENT + text_width + _TEXT_MARGIN)


def _node_box(view: PageView, node: Node, x: float, centre_y: float, width: int) -> Element:
    top = centre_y - _BOX_HEIGHT / 2
    state = format_node_state(view.i18n, node)
    return element(
        "a",
        element("title", f"{node.name}: {state}"),
        element("rect", x=x, y=top, width=width, height=_BOX_HEIGHT, rx=10, class_="box"),
        element("g", icon_shape(node_icon(node)), transform=f"translate({x + 12} {top + 10}) scale(0.9)"),
        _fitted_name(node.name, x + _TEXT_INDENT, top + 25),
        element("text", state, x=x + _TEXT_INDENT, y=top + 45, class_="soft"),
        href=paths.node(node.name),
    )


def _fitted_name(name: str, x: float, y: float) -> Element:
    """Return a node's name for its box. A long name gets the width that is allowed for it, whichever font is used."""
    text = element("text", name, x=x, y=y, class_="name")
    if _columns(name) > _SHORT_NAME_COLUMNS:
        text.attrib.update({"textLength": str(_columns(name) * _NAME_COLUMN), "lengthAdjust": "spacingAndGlyphs"})
    return text


def _link_curves(
    peer: Node, links: Sequence[Link], start: tuple[float, float], end: tuple[float, float]
) -> list[Element]:
    """Return the links to a peer as parallel curves that start and end horizontally."""
    (left, start_y), (right, end_y) = start, end
    middle = (left + right) / 2
    curves = []
    for number, link in enumerate(links):
        offset = (number - (len(links) - 1) / 2) * _LINK_SPACING
        state = "up" if link.is_up else "off" if peer.state == "off" else "down"
        path = (
            f"M{left} {start_y + offset}C{middle} {start_y + offset} {middle} {end_y + offset} {right} {end_y + offset}"
        )
        name = link.name + (_DOWN_MARK if state == "down" else "")
        curves.append(
            element(
                "g",
                element("title", f"{link.name}: {link.address}"),
                element("path", d=path, class_="line"),
                element("text", name, x=right - 3, y=end_y + offset + 4, text_anchor="end"),
                class_=f"link {state}",
            )
        )
    return curves
