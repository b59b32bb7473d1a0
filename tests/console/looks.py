"""Checks that a page in a real browser fits its window and is accessible."""

from __future__ import annotations

from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Page

AXE = """() => axe.run(document, {rules: {'target-size': {enabled: true}}})
    .then(found => found.violations.map(each => [each.id, each.nodes[0].html]))"""


def check_look(page: Page, picture: Path) -> None:
    """Check the page, and keep a picture of it for whoever investigates a failure."""
    page.wait_for_load_state()  # A click returns before the next page has its styles.
    page.screenshot(path=picture, full_page=True)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), page.url
    page.evaluate((files("axe_playwright_python") / "axe.min.js").read_text())
    assert page.evaluate(AXE) == [], page.url
