"""Generates the list of commands in docs/reference/commands.md from the tables that `--help` and the man pages use.

The text around that list is kept.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.cli.main import COMMAND_GROUPS

from .man_pages import all_command_docs

_FIRST_HEADING = "## All commands\n"
_NEXT_HEADING = "## Exit codes\n"


def format_command_list() -> str:
    """Return the section that names all commands, with those of `quorate` grouped as in `quorate help`."""
    lines = [_FIRST_HEADING, "| Purpose | Subcommands of `quorate` |", "|---|---|"]
    lines += [f"| {title} | {_format_names(names)} |" for title, names in COMMAND_GROUPS.items()]
    others = [doc.name for doc in all_command_docs() if doc.name != "quorate"]
    lines += ["", f"These keep the names that they have in Pacemaker, crmsh and Corosync: {_format_names(others)}."]
    return "\n".join(lines) + "\n\n"


def _format_names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def update_page(page: str) -> str:
    """Return `page` with the current list of commands. Raise ValueError if a heading around the list is missing."""
    return page[: page.index(_FIRST_HEADING)] + format_command_list() + page[page.index(_NEXT_HEADING) :]
