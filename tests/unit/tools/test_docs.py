"""docs/reference/commands.md names every command."""

from __future__ import annotations

import re

from generators.commands_page import update_page
from quorate.cli.main import SUBCOMMANDS
from quorate.tools.invocation import COMPAT_COMMANDS
from tests import REPO_ROOT

PAGE = (REPO_ROOT / "docs" / "reference/commands.md").read_text()


def test_every_command_is_documented() -> None:
    assert [name for name in COMPAT_COMMANDS if f"`{name}`" not in PAGE] == []


def test_the_subcommands_of_quorate_are_listed_in_the_order_of_the_help() -> None:
    rows = re.findall(r"^\| .* \| (`.*`) \|$", PAGE.partition("## Exit codes")[0], re.MULTILINE)
    assert re.findall(r"`([\w-]+)`", " ".join(rows)) == list(SUBCOMMANDS)


def test_the_page_is_current() -> None:
    assert update_page(PAGE) == PAGE, "run `make generate`"
