"""What test_cib_operations.py shares with other test files."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element


def plain(cib: Cib) -> object:
    """The document as nested values; the order of attributes does not count."""

    def walk(element: Element) -> object:
        return (str(element.tag), dict(element.attrib), element.text or "", [walk(child) for child in element])

    return walk(cib.root)
