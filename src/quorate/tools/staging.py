"""A staged change on the command line: shown with what the cluster would do, and made when somebody has agreed."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence

import click

from quorate.model.harmless import one_line


def echo(lines: Sequence[str]) -> None:
    """All at once, each in one line whatever it holds; whoever reads may stop at any of them."""
    try:
        click.echo("\n".join(map(one_line, lines)))
    except BrokenPipeError:
        os._exit(141)


def document(data: bytes) -> None:
    """Print a document for programs: as it is, but for what would do something to a terminal."""
    click.echo(data.decode() if sys.stdout.isatty() else data, nl=False)


def show_change(difference: Sequence[str], foreseen: Sequence[str]) -> None:
    echo(["The configuration would change:", *difference, "", "The cluster would then:"])
    echo([f"  {line}" for line in foreseen or ["do nothing"]])


def is_agreed() -> bool:
    """Asked at a terminal only. What follows from a no is said here."""
    if not sys.stdin.isatty():
        click.echo("Nothing was changed; --yes does it", err=True)
        return False
    if click.confirm("Change it", default=False):
        return True
    click.echo("Nothing was changed")
    return False
