"""The entry point of `crm`: parse the options, then run one command, a file, or standard input.

The interactive shell is in `interactive.py`. The exit codes are those of crmsh: 0 for success, 1 if a command failed,
and 2 for an invalid command line. A file or a pipe is run to its end even if commands fail, and each failure is
reported with its line number.
"""

from __future__ import annotations

import msgspec

from ..command_line.options import ABOUT_GROUP, IGNORED_GROUP, OUTPUT_GROUP, Example, OptionTable, opt, option_group
from ..failure import CommandFailed
from ..invocation import CommandExecutor, Invocation
from .language.lexer import LanguageError, check_line_count, logical_lines, normalize_typography, tokenize_arguments
from .navigator import Navigator, wait_if_requested
from .session import DISPLAY_MODES, Options, Session, ask_at_terminal

CRMSH_VERSION = "4.6.0"  # The crmsh version whose commands are implemented here.
HELP = OptionTable(
    "crm",
    "Configure services, manage nodes and see the status, all in one shell",
    (
        *option_group(
            "What to work on",
            opt("f file", "Run each line of FILE, and go on after one that fails. - is standard input.", "FILE"),
            opt("c cib", "Work on the shadow configuration or CIB file NAME, and leave the cluster alone.", "NAME"),
        ),
        *option_group(
            "How changes are made",
            opt("F force", "Take every question as confirmed, and commit even if the checks find errors."),
            opt("w wait", "Return only when the cluster has finished acting on the change."),
        ),
        *option_group(
            OUTPUT_GROUP, opt("D display", "Mark keywords with color or uppercase, or leave them plain.", "MODE")
        ),
        *option_group(IGNORED_GROUP, opt("d debug", "This command has no debug log.")),
        *option_group(ABOUT_GROUP, opt("version", "Print which crmsh release this command stands in for.")),
    ),
    usage="[OPTION ...] [LEVEL ...] [COMMAND [ARGUMENT ...]]",
    description="Without a command, crm is interactive, or runs the lines that are piped in. `crm help` lists the commands.",
    examples=(
        Example("Read the configuration", "crm configure show"),
        Example("Switch web over to n2, and wait until it runs there", "crm --wait resource move web n2"),
    ),
    help_letter="h",
)


class CommandLine(msgspec.Struct):
    """The parsed command line of `crm`."""

    file: str | None = None
    cib: str | None = None
    help: bool = False
    version: bool = False
    is_plain: bool = False  # True if `--display plain` was given explicitly.
    # The arguments after the options: levels, a command and its arguments.
    command_args: list[str] = msgspec.field(name="words", default_factory=list)
    options: Options = msgspec.field(default_factory=Options)


class UsageError(Exception):
    pass


_NAME_BY_VALUE_OPTION = {
    "-f": "file",
    "--file": "file",
    "-c": "cib",
    "--cib": "cib",
    "-D": "display",
    "--display": "display",
    "-H": "history",
    "--history": "history",
    "-X": "profile",
    "--profile": "profile",
    "--scriptdir": "scripts",
}
_NAME_BY_FLAG = {
    "-F": "force",
    "--force": "force",
    "-w": "wait",
    "--wait": "wait",
    "-d": "debug",
    "--debug": "debug",
    "-R": "regression",
    "--regression-tests": "regression",
    "-h": "help",
    "--help": "help",
    "--version": "version",
}


def parse_command_line(args: list[str]) -> CommandLine:
    """Parse the arguments of `crm`. Options must come before the first level or command. Raises UsageError."""
    command_line = CommandLine()
    index = 0
    while index < len(args) and args[index].startswith("-") and args[index] != "-":
        option, equals, value = args[index].partition("=")
        index += 1
        if option in _NAME_BY_VALUE_OPTION:
            if not equals:
                if index >= len(args):
                    raise UsageError(f"{option} needs a value")
                value = args[index]
                index += 1
            _set_option_value(command_line, _NAME_BY_VALUE_OPTION[option], value)
        elif option in _NAME_BY_FLAG and not equals:
            _set_flag(command_line, _NAME_BY_FLAG[option])
        elif not option.startswith("--") and len(option) > 2 and f"{option[:2]}" in _NAME_BY_FLAG:
            args = [*args[:index], f"-{option[2:]}", *args[index:]]
            _set_flag(command_line, _NAME_BY_FLAG[option[:2]])
        else:
            raise UsageError(f"{option} is not an option; crm --help lists them")
    command_line.command_args = args[index:]
    return command_line


def _set_flag(command_line: CommandLine, name: str) -> None:
    if name in ("help", "version"):
        setattr(command_line, name, True)
    elif name != "regression":
        setattr(command_line.options, name, True)


def _set_option_value(command_line: CommandLine, name: str, value: str) -> None:
    if name == "display":
        if value not in (*DISPLAY_MODES, "color-always"):
            raise UsageError(f"{value} is not a display mode; use one of {', '.join(DISPLAY_MODES)}")
        command_line.options.display = value
        command_line.is_plain = value == "plain"
    elif name in ("file", "cib"):
        setattr(command_line, name, value)


def main(call: Invocation, execute: CommandExecutor) -> int:
    try:
        command_line = parse_command_line(call.args)
    except UsageError as error:
        call.print_error(f"crm: {error}")
        return 2
    if command_line.help:
        call.out.write(HELP.format_help())
        return 0
    if command_line.version:
        call.print(f"crm {CRMSH_VERSION} (quorate)")
        return 0
    if command_line.options.display in ("color", "color,uppercase") and not call.out_is_tty:
        command_line.options.display = command_line.options.display.removeprefix("color").lstrip(",") or "plain"
    if command_line.is_plain:
        call.environ = {**call.environ, "NO_COLOR": "1"}  # for the commands that the shell runs, too
    session = Session(call, command_line.options, execute)
    if call.interactive and call.stdin_is_tty:
        session.ask = ask_at_terminal
    try:
        return _run(session, command_line)
    finally:
        session.close()


def _run(session: Session, command_line: CommandLine) -> int:
    navigator = Navigator(session)
    if command_line.cib is not None and not _use_cib(session, command_line.cib):
        return 1
    if command_line.file is not None:
        try:
            text = session.read_text(command_line.file)
        except OSError as error:
            session.call.print_error(f"crm: cannot read {command_line.file}: {error.strerror or error}")
            return 2
        except CommandFailed as failure:
            session.call.print_error(f"crm: {failure.message}")
            return 2
        code = _run_arguments(navigator, command_line.command_args) if command_line.command_args else 0
        return run_script(navigator, text) or code
    if command_line.command_args:
        code = _run_arguments(navigator, command_line.command_args)
        if not navigator.path or session.should_quit or code != 0:
            return navigator.finish() or code
    return _run_stdin(navigator)


def _run_arguments(navigator: Navigator, arguments: list[str]) -> int:
    """Run the command that was given on the command line, and return its exit code."""
    session = navigator.session
    for note in dict.fromkeys(normalize_typography(argument)[1] for argument in arguments):
        if note:
            session.warn_stderr(note)
    try:
        tokens = tokenize_arguments(arguments)
    except LanguageError as error:
        return session.error(str(error))
    code = navigator.run(tokens)
    return code or wait_if_requested(session)


def _run_stdin(navigator: Navigator) -> int:
    """Run the commands from the terminal, or all of standard input."""
    session = navigator.session
    if session.call.interactive and session.call.stdin_is_tty:
        from .interactive import run

        session.options.interactive = True
        return run(navigator)
    try:
        text = session.read_text("-")
    except CommandFailed as failure:
        return session.error(failure.message)
    return run_script(navigator, text)


def run_script(navigator: Navigator, text: str) -> int:
    """Run every line of `text`, and return 1 if any of them failed."""
    session = navigator.session
    try:
        check_line_count(text)
    except LanguageError as error:
        return session.error(str(error))
    session.options.batch = True
    exit_code = 0
    for line in logical_lines(text):
        session.line_number = line.number
        exit_code = navigator.run_line(line.text) or exit_code
        if session.should_quit:
            break
        exit_code = wait_if_requested(session) or exit_code
    session.line_number = 0
    exit_code = navigator.finish() or exit_code  # Leaving a level may commit staged changes.
    return wait_if_requested(session) or exit_code


def _use_cib(session: Session, name: str) -> bool:
    """Switch to the CIB file or shadow CIB `name`. Report the error and return False if that fails."""
    from .levels import cib

    try:
        if "/" in name or name.endswith(".xml"):
            session.call.environ = {**session.call.environ, "CIB_file": name, "CIB_shadow": ""}
        else:
            cib.switch_shadow(session, name)
    except CommandFailed as failure:
        session.error(failure.message)
        return False
    return True
