"""Tests that docs/reference/configuration.md matches the declared options, and that its example is a valid file."""

from __future__ import annotations

import re

from generators.settings_page import format_page
from quorate.model.settings import SETTINGS_KEYS, Settings
from tests import REPO_ROOT

PAGE = REPO_ROOT / "docs" / "reference/configuration.md"


def test_the_page_is_current() -> None:
    assert PAGE.read_text() == format_page(), "write it anew: make generate"


def test_every_option_is_on_the_page() -> None:
    text = PAGE.read_text()
    assert all(f"| `{option.name}` |" in text for option in SETTINGS_KEYS)


def test_its_example_is_valid() -> None:
    example = re.search(r"```toml\n(.*?)```", PAGE.read_text(), re.DOTALL)
    assert example is not None
    assert Settings.parse(example[1], "example").quorum.two_node
