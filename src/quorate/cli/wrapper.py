"""Common code for quorate's command-line programs: escapes control characters in their output, and uses Pacemaker's
exit codes instead of click's.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, NoReturn, TextIO, TypeVar

import click

from quorate.model.escaping import escape_for_terminal, escape_lines, format_invisible_warning, set_output_encoding

EXIT_USAGE, EXIT_CONFIG, EXIT_INTERRUPTED = 64, 78, 130

_Settings = TypeVar("_Settings")

config_option = click.option(
    "--config",
    type=click.Path(dir_okay=False),
    help="This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)


class EscapingStream:
    """Wraps a standard stream and escapes the text written to it, which is meant for people.

    Documents for programs are written as bytes and pass unchanged.
    """

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._escape = escape_for_terminal if stream.isatty() else escape_lines

    def write(self, text: str) -> int:
        return self._stream.write(self._escape(text))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def run_and_exit(
    command: click.Command, arguments: Sequence[str] | None = None, *, keeps_umask: bool = False
) -> NoReturn:
    """Run `command` with `arguments` (by default those of this process) and exit. If it returns an integer, that is the
    exit code.

    Unless `keeps_umask` is set, the umask is tightened so that only the owner can write the files that the command
    creates.
    """
    if not keeps_umask:
        os.umask(os.umask(0o077) | 0o022)
    set_output_encoding(sys.stdout, sys.stderr)
    # A stream is None if it is closed.
    with (
        redirect_stdout(sys.stdout and EscapingStream(sys.stdout)),
        redirect_stderr(sys.stderr and EscapingStream(sys.stderr)),
    ):
        _run(command, arguments)


def _run(command: click.Command, arguments: Sequence[str] | None) -> NoReturn:
    try:
        result = command.main(args=None if arguments is None else list(arguments), standalone_mode=False)
    except click.UsageError as error:
        error.show()
        if warning := format_invisible_warning(sys.argv[1:] if arguments is None else arguments):
            click.echo(warning, err=True)
        sys.exit(EXIT_USAGE)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except click.Abort:
        click.echo("interrupted", err=True)
        sys.exit(EXIT_INTERRUPTED)
    sys.exit(result if isinstance(result, int) else 0)


def load_or_exit(load: Callable[[Path], _Settings], path: Path) -> _Settings:
    """Load a configuration file with `load`. If the file has errors, print them and exit."""
    from quorate.model.settings import SettingsError  # imported late, because `quorate --help` does not need it

    try:
        return load(path)
    except SettingsError as error:
        for problem in error.problems:
            click.echo(f"error: {problem}", err=True)
        sys.exit(EXIT_CONFIG)
