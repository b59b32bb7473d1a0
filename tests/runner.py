"""Runs a click command with its two output streams apart, which older releases of click do only on request."""

import inspect

from click.testing import CliRunner

RUNNER = CliRunner(**{word: False for word in inspect.signature(CliRunner).parameters if word == "mix_stderr"})
