"""Tests of the options that precede the shell's first command word."""

from quorate.tools.shell.main import parse_command_line


def test_each_flag_may_be_joined_with_others():
    line = parse_command_line(["-hRF", "status"])
    assert (line.help, line.options.force, line.command_args) == (True, True, ["status"])
