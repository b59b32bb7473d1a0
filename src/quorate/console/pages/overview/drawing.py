"""The nodes and the links from the one that answers: it stands on the left, the others on the right, a line for each link."""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence

from ...values import Link, Node, Status
from ...web.elements import Element, element
from .. import paths
from ..document import View
from ..marks import shape
from ..standing import of_node

PEERS_MAX = 6  # more would be a wall of boxes
_WIDTH, _BOX, _HEIGHT, _ROW = 440, 150, 60, 84
_LINES = 16  # between two links to the same node
_LETTERS = 12


def is_drawn(status: Status) -> bool:
    return any(node.is_here for node in status.nodes) and 1 < len(status.nodes) <= PEERS_MAX + 1


def picture(view: View) -> Element:
    here = next(node for node in view.status.nodes if node.is_here)
    peers = [node for node in view.status.nodes if not node.is_here]
    height = len(peers) * _ROW
    links = [
        _links(peer, [link for link in view.status.links if link.peer == peer.name], height / 2, _middle(number))
        for number, peer in enumerate(peers)
    ]
    return element(
        "svg",
        links,
        _node(view, here, 1, height / 2),
        [_node(view, peer, _WIDTH - _BOX - 1, _middle(number)) for number, peer in enumerate(peers)],
        class_="picture wide",
        viewBox=f"0 0 {_WIDTH} {height}",
        width=_WIDTH,
        height=height,
        role="group",
        aria_label=view.words("pages.picture"),
    )


def _middle(number: int) -> float:
    return (number + 0.5) * _ROW


def _node(view: View, node: Node, x: float, middle: float) -> Element:
    from .nodes import mark_of

    top = middle - _HEIGHT / 2
    state = of_node(view.words, node)
    return element(
        "a",
        element("title", f"{node.name}: {state}"),
        element("rect", x=x, y=top, width=_BOX, height=_HEIGHT, rx=10, class_="box"),
        element("g", shape(mark_of(node)), transform=f"translate({x + 12} {top + 10}) scale(0.9)"),
        element("text", cut(node.name, _LETTERS), x=x + 38, y=top + 25, class_="name"),
        element("text", cut(state, _LETTERS + 4), x=x + 38, y=top + 45, class_="soft"),
        href=paths.node(node.name),
    )


def _links(peer: Node, links: Sequence[Link], start: float, end: float) -> list[Element]:
    """Curves that leave and arrive level, side by side."""
    left, right = 1 + _BOX, _WIDTH - _BOX - 1
    middle = (left + right) / 2
    drawn = []
    for number, link in enumerate(links):
        aside = (number - (len(links) - 1) / 2) * _LINES
        state = "up" if link.is_up else "off" if peer.state == "off" else "down"
        path = f"M{left} {start + aside}C{middle} {start + aside} {middle} {end + aside} {right} {end + aside}"
        name = cut(link.name, 10) + (" \u2715" if state == "down" else "")
        drawn.append(
            element(
                "g",
                element("title", f"{link.name}: {link.address}"),
                element("path", d=path, class_="line"),
                element("text", name, x=right - 3, y=end + aside + 4, text_anchor="end"),
                class_=f"link {state}",
            )
        )
    return drawn


def cut(text: str, letters: int) -> str:
    """As much of a text as there is room for. A Chinese sign takes the room of two letters."""
    room = letters
    for number, letter in enumerate(text):
        room -= 2 if unicodedata.east_asian_width(letter) in "WF" else 1
        if room < 0:
            return text[: max(number - 1, 1)] + "\u2026"
    return text
