"""docs/reference/commands.md names every command."""

from __future__ import annotations

from quorate.tools.invocation import COMPAT_COMMANDS
from tests import REPO_ROOT


def test_every_command_is_documented() -> None:
    text = (REPO_ROOT / "docs" / "reference/commands.md").read_text()
    assert [name for name in COMPAT_COMMANDS if f"`{name}`" not in text] == []
