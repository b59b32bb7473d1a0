"""Generates the list of commands in docs/reference/commands.md from the tables that `--help` and the man pages use.

`python -m quorate.cli.commands_page PAGE` replaces the generated part of PAGE and keeps the text around it.
"""

from __future__ import annotations

import sys
from pathlib import Path

from .main import COMMAND_GROUPS, DAILY_COMMANDS
from .man_pages import all_command_docs

_FIRST_HEADING = "## Daily commands\n"
_NEXT_HEADING = "## Exit codes\n"
_EXAMPLES_NOTE = "`COMMAND --help` and the man page of each have examples."
_TABLE_HEAD = ("| Command | Purpose |", "|---|---|")


def format_command_list() -> str:
    """Return the sections that list the daily commands, and then all commands, grouped as in `quorate help`."""
    docs = {doc.name: doc for doc in all_command_docs()}
    program = docs.pop("quorate")
    subcommands = {**program.nested_subcommands, "takeover": ("now", "no")}  # Its decision is an argument.
    lines = [_FIRST_HEADING, *_TABLE_HEAD]
    lines += [f"| `{line}` | {purpose} |" for line, purpose in DAILY_COMMANDS.items()]
    lines += ["", "## quorate", ""]
    for title, commands in COMMAND_GROUPS.items():
        lines += [f"### {title}", "", *_TABLE_HEAD]
        for name, (_, _, summary) in commands.items():
            choices = f" [{', '.join(subcommands[name])}]" if name in subcommands else ""
            lines.append(f"| `{program.name} {name}{choices}` | {summary} |")
        lines.append("")
    lines += ["## Pacemaker's and Corosync's commands", "", _EXAMPLES_NOTE, "", *_TABLE_HEAD]
    lines += [f"| `{name}` | {doc.summary}. |" for name, doc in docs.items()]
    return "\n".join(lines) + "\n\n"


def update_page(page: str) -> str:
    """Return `page` with the current list of commands. Raise ValueError if a heading around the list is missing."""
    return page[: page.index(_FIRST_HEADING)] + format_command_list() + page[page.index(_NEXT_HEADING) :]


if __name__ == "__main__":
    path = Path(sys.argv[1])
    path.write_text(update_page(path.read_text()))
