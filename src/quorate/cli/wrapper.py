"""Common code for quorate's command-line programs: escapes control characters in their output, adds colour and
progress at a terminal, and uses Pacemaker's exit codes instead of click's.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, NoReturn, TextIO, TypeVar

import click

from quorate.base.manual import with_installed_pages
from quorate.model.text.escaping import (
    allows_colour,
    escape_for_terminal,
    escape_lines,
    format_invisible_warning,
    set_output_encoding,
)
from quorate.model.text.xml_errors import describe_xml_refusal

EXIT_USAGE, EXIT_CONFIG, EXIT_INTERRUPTED = 64, 78, 130

_Command = TypeVar("_Command", bound=Callable[..., Any])
_Settings = TypeVar("_Settings")

config_option = click.option(
    "--config",
    type=click.Path(dir_okay=False),
    help="This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)


def make_server_config_option(default: str | Path, variable: str) -> Callable[[_Command], _Command]:
    """Return the option `--config` of an arbiter server, which the environment variable `variable` also sets."""
    return click.option(
        "--config",
        "-c",
        "path",
        type=click.Path(path_type=Path, readable=False),
        default=default,
        show_default=True,
        envvar=variable,
        help="The configuration file.",
    )


class EscapingStream:
    """Wraps a standard stream and escapes the text written to it, which is meant for people.

    Pages of the manual get their installed path. Documents for programs are written as bytes and pass unchanged. At a
    terminal, the text is coloured by the rules that `colours.py` has for `colour_key`.
    """

    def __init__(self, stream: TextIO, colour_key: str = "") -> None:
        self._colour_key = colour_key if stream.isatty() and allows_colour(os.environ) else ""
        self._stream = stream
        self._escape = escape_for_terminal if stream.isatty() else escape_lines

    def write(self, text: str) -> int:
        escaped_text = self._escape(with_installed_pages(text))
        if self._colour_key and escaped_text:
            from .colours import add_colour  # imported late, because only a terminal needs it

            escaped_text = add_colour(escaped_text, self._colour_key)
        return self._stream.write(escaped_text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def run_and_exit(
    command: click.Command,
    arguments: Sequence[str] | None = None,
    *,
    keeps_umask: bool = False,
    report: str = "",
    activity: str | None = None,
) -> NoReturn:
    """Run `command` with `arguments` (by default those of this process) and exit. If it returns an integer, that is the
    exit code.

    Unless `keeps_umask` is set, the umask is tightened so that only the owner can write the files that the command
    creates. At a terminal, `report` selects the colours of standard output, and `activity` is the text of the progress
    line.
    """
    if not keeps_umask:
        os.umask(os.umask(0o077) | 0o022)
    set_output_encoding(sys.stdout, sys.stderr)
    # A stream is None if it is closed.
    with (
        nullcontext() if activity is None else _progress_with_prompts(activity),
        redirect_stdout(sys.stdout and EscapingStream(sys.stdout, report)),
        redirect_stderr(sys.stderr and EscapingStream(sys.stderr, "errors")),
    ):
        _run(command, arguments)


@contextmanager
def _progress_with_prompts(activity: str) -> Iterator[None]:
    """Show the progress line, except during click's prompts, which write to the terminal past `sys.stdout`."""
    from quorate.tools.command_line.progress import pause_progress, show_progress

    termui: Any = click.termui
    read_visible, read_hidden = termui.visible_prompt_func, termui.hidden_prompt_func
    termui.visible_prompt_func = pause_progress()(read_visible)
    termui.hidden_prompt_func = pause_progress()(read_hidden)
    try:
        with show_progress(activity):
            yield
    finally:
        termui.visible_prompt_func, termui.hidden_prompt_func = read_visible, read_hidden


def _run(command: click.Command, arguments: Sequence[str] | None) -> NoReturn:
    try:
        result = command.main(args=None if arguments is None else list(arguments), standalone_mode=False)
    except click.UsageError as error:
        from .suggestions import with_suggestion

        words = sys.argv[1:] if arguments is None else arguments
        with_suggestion(error, words).show()
        if warning := format_invisible_warning(words):
            click.echo(warning, err=True)
        sys.exit(EXIT_USAGE)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except click.Abort:
        click.echo("interrupted", err=True)
        sys.exit(EXIT_INTERRUPTED)
    except ValueError as error:
        if not (refusal := describe_xml_refusal(error, sys.argv[1:] if arguments is None else arguments)):
            raise
        click.echo(f"error: {refusal}", err=True)
        sys.exit(EXIT_USAGE)
    except ModuleNotFoundError as error:
        if error.name not in sys.stdlib_module_names:
            raise
        from quorate.base.requirements import describe_incomplete_python
        from quorate.model.words import in_words

        click.echo(f"error: {in_words(describe_incomplete_python(str(error.name)))}", err=True)
        sys.exit(os.EX_CONFIG)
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
