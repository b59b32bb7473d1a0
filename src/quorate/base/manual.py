"""Makes messages name the pages of the manual where they are installed.

Messages name a page as in the checkout, such as docs/setup/fencing.md. The core formats many of them, and its output
must not depend on the machine, or recordings would not replay. So commands replace the names when they print.
"""

from __future__ import annotations

import os
from functools import cache

from quorate import _build

from .locations import PACKAGE_PREFIX, installation_prefixes

_PAGE_PATTERN = (
    r"(?<![\w/.-])docs/((?:start|safety|recipes|setup|operate|troubleshoot|concepts|reference)/[\w.-]+\.md)\b"
)
_PACKAGE_MANUAL = "/usr/share/doc/quorate"


def with_installed_pages(text: str) -> str:
    """Return the text with the installed path of each page of the manual that it names."""
    if "docs/" not in text:
        return text
    import re  # imported late, because few texts name a page

    return re.sub(_PAGE_PATTERN, lambda page: _find_page(page[1]) or page[0], text)


def _find_page(name: str) -> str | None:
    """Return the installed path of a page, or None. Users' own texts, such as descriptions, may name other files."""
    path = f"{_manual_directory()}/{name}"
    return path if os.path.isfile(path) else None


@cache
def _manual_directory() -> str:
    if os.path.basename(os.path.dirname(_build.installed_directory())) == "src":
        return "docs"  # a checkout
    for prefix in reversed(installation_prefixes()):  # Those of the package come before that of Python.
        directory = prefix / "share/doc/quorate"
        if not prefix.is_relative_to(PACKAGE_PREFIX) and directory.is_dir():
            return str(directory)
    return _PACKAGE_MANUAL
