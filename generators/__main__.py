"""Write the generated pages, man pages and completions into the checkout."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from . import access_page, commands_page, console_api, man_pages, options_page, settings_page

ROOT = Path(__file__).resolve().parents[1]


def _write(name: str, text: str) -> None:
    path = ROOT / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, "utf-8")


def _update(name: str, update_page: Callable[[str], str]) -> None:
    """Replace the generated part of a page that also has written text."""
    _write(name, update_page((ROOT / name).read_text("utf-8")))


def main() -> None:
    _write("docs/reference/options.md", options_page.reference_page())
    _write("docs/reference/configuration.md", settings_page.format_page())
    _write("docs/reference/console-api.json", console_api.openapi_json().decode())
    _update("docs/reference/commands.md", commands_page.update_page)
    _update("docs/dev/access.md", access_page.update_page)
    _update("docs/dev/console-api.md", console_api.updated_page)
    for name, text in man_pages.generate_files().items():
        _write(f"share/{name}", text)


if __name__ == "__main__":
    main()
