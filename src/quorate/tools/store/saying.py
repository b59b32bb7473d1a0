"""How the commands of the store end."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import ParamSpec

import click

from quorate.model.settings import SettingsError

from ..failure import CommandFailed, Exit

_P = ParamSpec("_P")


def told(command: Callable[_P, int]) -> Callable[_P, int]:
    """Make a command say whatever ends it on standard error."""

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
