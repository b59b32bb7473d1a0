"""A pair of nodes, and the login to their console in a browser."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.lab.demonstration import console_link
from quorate.lab.stacks import QuorateStack

from .live import LiveLab

if TYPE_CHECKING:
    from playwright.sync_api import Page

NODES = ("n1", "n2")
SETTINGS = "/etc/quorate/quorate.toml"
STACK = QuorateStack()


def log_in(page: Page, lab: LiveLab, node: str) -> None:
    page.goto(console_link(STACK, lab, node))
    page.get_by_role("button").click()
    page.get_by_role("link", name="Configuration", exact=True).wait_for()
