"""A browser, its tabs, and a console in front of a real manager core, for the tests of a module to share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.unit.console import standing
from tests.waiting import PATIENCE_SECONDS

from . import chromium
from .site import Site, install_agents, running

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page


@contextmanager
def browser_or_skip() -> Iterator[Browser]:
    if problem := chromium.problem():
        pytest.skip(problem)
    with chromium.started() as instance:
        yield instance


@contextmanager
def site_with(directory: Path, **sections: str) -> Iterator[Site]:
    """Run the console of `standing.cluster()`, after adding XML to these sections of its configuration."""
    install_agents(directory / "ocf")
    manager = standing.cluster()
    for section, xml in sections.items():
        manager.change(f"<{section}>{xml}</{section}>".encode(), section)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OCF_ROOT", str(directory / "ocf"))
        with running(directory, manager) as site:
            yield site


def dummies(*names: str, content: str = "") -> str:
    return "".join(
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy">{content}</primitive>' for name in names
    )


def open_tab(browser: Browser, language: str = "en") -> Page:
    page = browser.new_page(viewport={"width": 1100, "height": 800}, locale=language)
    page.set_default_timeout(PATIENCE_SECONDS * 1000)
    return page
