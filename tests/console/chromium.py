"""Start the distribution's Chromium under Playwright."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Browser

NAMES = ("chromium", "chromium-browser")
FLAGS = (
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-gpu",  # Emulating one only costs CPU time.
    "--disable-sync",
    "--no-first-run",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",  # It would look up Google's hosts.
)


def problem() -> str:
    """Return the reason why Chromium cannot be used, or ""."""
    if not any(map(shutil.which, NAMES)):
        return "needs Chromium: apt-get install chromium"
    return (
        ""
        if find_spec("playwright") and find_spec("axe_playwright_python")
        else "needs the packages of requirements-dev.lock"
    )


@contextmanager
def started() -> Iterator[Browser]:
    from playwright.sync_api import sync_playwright

    path = next(path for path in map(shutil.which, NAMES) if path)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS))
        try:
            yield browser
        finally:
            browser.close()
