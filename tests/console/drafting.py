"""Steps through the console's forms in a browser. They use the keyboard, and work in any language."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Page

ADD_EDIT = 'form a[href^="/configuration?draft="]'


def follow(page: Page, selector: str) -> None:
    """Press Enter on a link or button, and wait for the next page."""
    with page.expect_navigation():
        page.locator(selector).press("Enter")


def open_form(page: Page, path: str) -> None:
    """Go from the preview of a change to a form that adds an edit to it."""
    follow(page, ADD_EDIT)
    follow(page, f'a[href^="/configuration/{path}?"]')


def submit(page: Page, typed: dict[str, str], chosen: dict[str, str] | None = None) -> None:
    for name, value in typed.items():
        page.locator(f'[name="{name}"]').fill(value)
    for name, value in (chosen or {}).items():
        page.locator(f'[name="{name}"]').select_option(value)
    follow(page, "form .button.main")


def commit(page: Page) -> None:
    assert "/changes/" in page.url, page.inner_text("main")
    follow(page, "button[value=commit]")
    assert "done=" in page.url, page.inner_text("main")
