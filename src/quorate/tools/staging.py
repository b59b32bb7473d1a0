"""What the subcommands of `quorate` share: their lines of output, how they end on a failure, and how a staged change is agreed."""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable, Sequence
from typing import ParamSpec

import click

from quorate.model.harmless import one_line
from quorate.model.settings import SettingsError

from .failure import CommandFailed, Exit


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


def is_agreed(question: str = "Change it", undone: str = "Nothing was changed") -> bool:
    """Ask for a yes, at a terminal only. Without one, `undone` is said."""
    if not sys.stdin.isatty():
        click.echo(f"{undone}; --yes does it", err=True)
        return False
    if click.confirm(question, default=False):
        return True
    click.echo(undone)
    return False


_P = ParamSpec("_P")
CONFIG_HELP = "This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate."
config_option = click.option("--config", metavar="PATH", help=CONFIG_HELP)


def told(command: Callable[_P, int]) -> Callable[_P, int]:
    """Make a command say whatever ends it on standard error, behind `error:`."""

    @functools.wraps(command)
    def run(*given: _P.args, **named: _P.kwargs) -> int:
        try:
            return int(command(*given, **named))
        except CommandFailed as error:
            message, code = error.message, error.code
        except SettingsError as error:
            message, code = str(error.mistakes[0]), Exit.CONFIG
        click.echo(f"error: {message}", err=True)
        return code

    return run


def told_plainly(command: Callable[_P, int]) -> Callable[_P, int]:
    """Make a command say its CommandFailed on standard error, behind `quorate:`."""

    @functools.wraps(command)
    def run(*given: _P.args, **named: _P.kwargs) -> int:
        try:
            return command(*given, **named)
        except CommandFailed as failure:
            click.echo(f"quorate: {failure.message}", err=True)
            return failure.code

    return run
