"""A helper for comparing CIBs, shared by test_cib_operations.py and other test files."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element


def plain(cib: Cib) -> object:
    """Return the document as nested values that compare equal regardless of attribute order."""

    def walk(element: Element) -> object:
        return (str(element.tag), dict(element.attrib), element.text or "", [walk(child) for child in element])

    return walk(cib.root)
