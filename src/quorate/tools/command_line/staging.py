"""Helpers that the subcommands of `quorate` share: printing output, reporting failures, and previewing and confirming a
staged change.

A staged change is a configuration change that is prepared but not yet committed.
"""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable, Sequence
from typing import ParamSpec

import click

from quorate.model.settings import SettingsError
from quorate.model.text.escaping import escape_one_line

from ..failure import CommandFailed, Exit


def print_lines(lines: Sequence[str]) -> None:
    """Print lines in a single write, with control characters escaped so that each stays one line.

    If the reader has closed the pipe, exit silently with status 141.
    """
    try:
        click.echo("\n".join(map(escape_one_line, lines)))
    except BrokenPipeError:
        os._exit(141)


def print_document(data: bytes) -> None:
    """Print a machine-readable document unchanged, except for characters that would affect a terminal."""
    click.echo(data.decode() if sys.stdout.isatty() else data, nl=False)


def show_change(difference: Sequence[str], predicted_actions: Sequence[str]) -> None:
    """Print the diff of a configuration change, and what the cluster would do as a result."""
    print_lines(["The configuration would change:", *difference, "", "The cluster would then:"])
    print_lines([f"  {line}" for line in predicted_actions or ["do nothing"]])


def ask_confirmation(question: str = "Change it", declined_message: str = "Nothing was changed") -> bool:
    """Ask the user to confirm, and return the answer. Without a terminal, the answer is no.

    If the answer is no, `declined_message` is printed.
    """
    if not sys.stdin.isatty():
        click.echo(f"{declined_message}; use --yes to confirm", err=True)
        return False
    if click.confirm(question, default=False):
        return True
    click.echo(declined_message)
    return False


def exit_code_unless_confirmed(*, dry_run: bool, yes: bool) -> Exit | None:
    """Return the exit code after a dry run or a declined question, or None if the change is to be made."""
    if dry_run:
        return Exit.OK
    return None if yes or ask_confirmation() else Exit.ERROR


_P = ParamSpec("_P")
CONFIG_HELP = "This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate."
config_option = click.option("--config", metavar="PATH", help=CONFIG_HELP)


def with_error_reporting(command: Callable[_P, int]) -> Callable[_P, int]:
    """Decorate a command so that it prints a CommandFailed or SettingsError to stderr, prefixed with `error:`, and
    returns the exit code.
    """

    @functools.wraps(command)
    def run(*args: _P.args, **kwargs: _P.kwargs) -> int:
        try:
            return int(command(*args, **kwargs))
        except CommandFailed as error:
            message, code = error.message, error.code
        except SettingsError as error:
            message, code = str(error.problems[0]), Exit.CONFIG
        click.echo(f"error: {message}", err=True)
        return code

    return run


def with_quorate_error_prefix(command: Callable[_P, int]) -> Callable[_P, int]:
    """Decorate a command so that it prints a CommandFailed to stderr, prefixed with `quorate:`, and returns the exit
    code.
    """

    @functools.wraps(command)
    def run(*args: _P.args, **kwargs: _P.kwargs) -> int:
        try:
            return command(*args, **kwargs)
        except CommandFailed as failure:
            click.echo(f"quorate: {failure.message}", err=True)
            return failure.code

    return run
