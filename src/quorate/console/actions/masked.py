"""Values that were masked on their way out, and come back in a configuration: they get what they have in the present one.

Only what will be masked again: under another name a secret would be shown to who may not see it, and the mask stays.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.tools.report.masks import HIDDEN, Masks
from quorate.tools.shell.obscured import reveal as reveal_pairs

Element = etree._Element
Place = tuple[str, ...]
_PIECES_MAX = 8  # that are found again when the text around them has changed


class _Value:
    """An attribute, or (with the name "") the text of a comment."""

    def __init__(self, element: Element, name: str) -> None:
        self._element, self._name = element, name

    @property
    def text(self) -> str:
        return (self._element.get(self._name) if self._name else self._element.text) or ""

    @text.setter
    def text(self, text: str) -> None:
        if self._name:
            self._element.set(self._name, text)
        else:
            self._element.text = text

    @property
    def place(self) -> Place:
        parent = self._element.getparent()
        holder = self._element if self._name or parent is None else parent
        return str(holder.tag), holder.get("id") or "", self._name


def reveal(configuration: Element, present: Cib) -> None:
    known: dict[Place, list[tuple[str, str]]] = {}
    for value, shown in zip(_values(present.configuration), _masked(present.configuration), strict=True):
        if value.text != shown:
            known.setdefault(value.place, []).append((value.text, shown))
    values = list(_values(configuration))
    given = [value.text for value in values]
    for value, text in zip(values, given, strict=True):
        for original, shown in known.get(value.place, ()) if HIDDEN in text else ():
            if (found := _restored(text, original, shown)) != text:
                value.text = found
                break
    reveal_pairs(configuration, present)  # in sets that have got other ids
    for value, text, shown in zip(values, given, _masked(configuration), strict=True):
        if value.text != text != shown:
            value.text = text


def _values(root: Element) -> Iterator[_Value]:
    for element in root.iter():
        if isinstance(element, etree._Comment):
            yield _Value(element, "")
        elif isinstance(element.tag, str):
            yield from (_Value(element, str(name)) for name in element.attrib)


def _masked(root: Element) -> list[str]:
    return [value.text for value in _values(etree.fromstring(Masks().xml(etree.tostring(root, with_tail=False))))]


def _restored(text: str, original: str, shown: str) -> str:
    """`text` with what `original` has where `shown` has masks."""
    if text == shown:
        return original
    count = shown.count(HIDDEN)
    if not 0 < count <= _PIECES_MAX or text.count(HIDDEN) != count:
        return text
    found = re.fullmatch("(.*)".join(map(re.escape, shown.split(HIDDEN))), original, re.DOTALL)
    pieces = iter(found.groups() if found is not None else (HIDDEN,) * count)
    return re.sub(re.escape(HIDDEN), lambda _: next(pieces), text)
