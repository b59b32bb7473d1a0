"""Read and write elements with names and values that may contain any character."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from lxml import etree

from quorate.model.text.xml_errors import NON_XML_CHARACTER

from ..document import Element


def xml_text(text: str) -> str:
    """Replace the characters that XML cannot hold with question marks. Agents and clients may send any characters."""
    return NON_XML_CHARACTER.sub("?", text)


def compile_query(path: str) -> Callable[..., list[Element]]:
    xpath = cast("Callable[..., list[Element]]", etree.XPath(path, smart_strings=False))
    return lambda top, **names: xpath(top, **{name: xml_text(value) for name, value in names.items()})


def set_if_changed(element: Element, attribute: str, value: str | None) -> bool:
    if value is None or element.get(attribute) == value:
        return False
    element.set(attribute, value)
    return True
