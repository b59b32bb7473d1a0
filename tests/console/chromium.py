"""Start the distribution's Chromium under Playwright."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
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
)
ONLY_LOOPBACK = "MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"  # It would look up Google's hosts.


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
def started(ports: Mapping[str, int] = {}, home: Path | None = None) -> Iterator[Browser]:
    """Start the browser. It reaches each host in `ports` at that port of 127.0.0.1, and trusts what `home` trusts."""
    from playwright.sync_api import sync_playwright

    path = next(path for path in map(shutil.which, NAMES) if path)
    rules = ", ".join([*(f"MAP {host} 127.0.0.1:{port}" for host, port in ports.items()), ONLY_LOOPBACK])
    environment = {**os.environ, "HOME": str(home)} if home else None
    with sync_playwright() as playwright:
        arguments = [*FLAGS, f"--host-resolver-rules={rules}"]
        browser = playwright.chromium.launch(executable_path=path, args=arguments, env=environment)
        try:
            yield browser
        finally:
            browser.close()
