"""What was read from a recording, line by line: a stranger may have made it, and each step of it takes its time."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable

import click

from quorate.model.harmless import one_line
from quorate.tools.failure import CommandFailed


def say(lines: Iterable[str]) -> None:
    """Print lines, one by one. A failure ends the process with its code, and one sentence."""
    try:
        for line in lines:
            click.echo(one_line(line))
    except CommandFailed as failure:
        click.echo(f"quorate: {one_line(failure.message)}", err=True)
        sys.exit(failure.code)
    except BrokenPipeError:
        os._exit(141)
