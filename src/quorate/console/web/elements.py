"""HTML and SVG as a tree. What comes in as text can only become text: nothing here reads markup."""

from __future__ import annotations

from collections.abc import Iterable
from copy import deepcopy
from typing import TypeAlias, Union

from lxml import etree

from quorate.model.harmless import UNSEEN

Element: TypeAlias = "etree._Element"
Child: TypeAlias = Union[Element, str, None, Iterable["Child"]]
Value = str | int | float | bool | None


def clean(text: str) -> str:
    """The text without what no tree may hold, and without signs that turn the direction of the text around them: a name could be read as
    another."""
    return UNSEEN.sub("\ufffd", text)


def element(tag: str, /, *children: Child, **attributes: Value) -> Element:
    """Make an HTML element. `class_` is `class`, `aria_label` is `aria-label`. An attribute that is None or False is left out; True stands
    without a value."""
    made = etree.Element(tag)
    for name, value in attributes.items():
        if value is not None and value is not False:
            made.set(name.rstrip("_").replace("_", "-"), "" if value is True else clean(str(value)))
    _fill(made, children)
    return made


def with_commands(text: str) -> Child:
    """What stands between backquotes is to be typed."""
    parts = text.split("`")
    if len(parts) == 1 or len(parts) % 2 == 0:
        return text
    return [element("code", part) if number % 2 else part for number, part in enumerate(parts)]


def remedy(text: str) -> Child:
    """The remedy of a refusal: a command, or a sentence, which begins with a capital letter."""
    return with_commands(text) if text[:1].isupper() else element("code", text)


def _fill(parent: Element, children: Iterable[Child]) -> None:
    for child in children:
        if isinstance(child, str):
            _write(parent, clean(child))
        elif isinstance(child, etree._Element):
            if len(parent) and not parent[-1].tail:
                parent[-1].tail = " "  # who listens to the page, or copies from it, gets words and not one long one
            parent.append(child if child.getparent() is None else deepcopy(child))  # a tree has each element once
        elif child is not None:
            _fill(parent, child)


def _write(parent: Element, text: str) -> None:
    if len(parent):
        parent[-1].tail = (parent[-1].tail or "") + text
    else:
        parent.text = (parent.text or "") + text


def html(root: Element) -> bytes:
    return etree.tostring(root, method="html", encoding="utf-8", doctype="<!DOCTYPE html>")
