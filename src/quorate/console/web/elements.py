"""Builds the web console's HTML and SVG as element trees. Nothing here parses markup, so a string can only ever become
text.
"""

from __future__ import annotations

from collections.abc import Iterable
from copy import deepcopy
from typing import TypeAlias, Union

from lxml import etree

from quorate.model.text.escaping import UNSAFE_CHARACTERS

Element: TypeAlias = "etree._Element"
Child: TypeAlias = Union[Element, str, None, Iterable["Child"]]
AttributeValue = str | int | float | bool | None


def sanitize(text: str) -> str:
    """Replace characters that XML forbids, and bidirectional control characters, which could make one name look like
    another.
    """
    return UNSAFE_CHARACTERS.sub("\ufffd", text)


def element(tag: str, /, *children: Child, **attributes: AttributeValue) -> Element:
    """Create an HTML element.

    `class_` becomes `class`, and `aria_label` becomes `aria-label`. An attribute that is None or False is omitted, and
    one that is True has no value.
    """
    node = etree.Element(tag)
    for name, value in attributes.items():
        if value is not None and value is not False:
            node.set(name.rstrip("_").replace("_", "-"), "" if value is True else sanitize(str(value)))
    _append_children(node, children)
    return node


def with_commands(text: str) -> Child:
    """Return the text with the parts between backticks, which are commands, as `<code>` elements."""
    parts = text.split("`")
    if len(parts) == 1 or len(parts) % 2 == 0:
        return text
    return [element("code", part) if number % 2 else part for number, part in enumerate(parts)]


def render_remedy(text: str) -> Child:
    """Render the suggested fix for an error: as prose if it starts with a capital letter, otherwise as a command."""
    return with_commands(text) if text[:1].isupper() else element("code", text)


def _append_children(parent: Element, children: Iterable[Child]) -> None:
    for child in children:
        if isinstance(child, str):
            _append_text(parent, sanitize(child))
        elif isinstance(child, etree._Element):
            if len(parent) and not parent[-1].tail:
                parent[-1].tail = " "  # Keeps words apart for screen readers and for copying.
            # An element can be in a tree only once.
            parent.append(child if child.getparent() is None else deepcopy(child))
        elif child is not None:
            _append_children(parent, child)


def _append_text(parent: Element, text: str) -> None:
    if len(parent):
        parent[-1].tail = (parent[-1].tail or "") + text
    else:
        parent.text = (parent.text or "") + text


def html(root: Element) -> bytes:
    return etree.tostring(root, method="html", encoding="utf-8", doctype="<!DOCTYPE html>")
