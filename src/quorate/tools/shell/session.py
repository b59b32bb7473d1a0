"""The context that every crm shell command receives: CIB access, output, confirmations and staged changes.

One session lasts for one run of `crm`. Its backend (the live cluster, a file or a shadow CIB) is opened on first use,
and again after `cib use` has selected another configuration.

This module also defines the prefixes of messages and how confirmations work. As in crmsh, `-F` answers yes to every
question. Without it and without a terminal, each question gets its default answer.
"""

from __future__ import annotations

import io
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from quorate.base.manual import with_installed_pages
from quorate.model.cib import Cib
from quorate.model.files import saved_text
from quorate.model.words import in_words

from ..backends import Backend, open_backend
from ..commands.awaited_change import AwaitedChange
from ..failure import CommandFailed, Exit
from ..invocation import CommandExecutor, Invocation

if TYPE_CHECKING:
    from .configuration import StagedCib

DISPLAY_MODES = ("plain", "color", "uppercase", "color,uppercase")


class Options(msgspec.Struct, kw_only=True):
    """The options of a session, set on the command line and later by the `options` level."""

    force: bool = False
    wait: bool = False
    display: str = "plain"
    batch: bool = False  # True if commands come from a file or a pipe.
    interactive: bool = False
    debug: bool = False
    settings: dict[str, str] = msgspec.field(default_factory=dict)  # Settings of the `options` level, by name.


def _refuse_to_execute(call: Invocation) -> int:
    raise AssertionError(f"a session that only stages changes was asked to run {call.name}")


class Session:
    """One run of the shell, with its options and its staged (not yet committed) configuration.

    `call` is the invocation that started the shell, with its streams, working directory and environment.

    `execute` runs the Pacemaker-compatible commands. A caller that only stages changes can omit it.
    """

    def __init__(
        self, call: Invocation, options: Options | None = None, execute: CommandExecutor = _refuse_to_execute
    ) -> None:
        self.call = call
        self._execute = execute
        self.options = options or Options()
        self.line_number = 0  # for messages; 0 if there is no current input line
        self.has_pending_change = False  # A command made a change that the cluster still has to apply.
        self.awaited_change = AwaitedChange()  # What `-w` knows about that change.
        self.should_quit = False
        # Asks the user a question. It is set only if there is a terminal.
        self.ask: Callable[[str], str] | None = None
        self._base_environ = dict(call.environ)  # The environment at startup, before the session selected a shadow CIB.
        self._backend: Backend | None = None
        self.command_words: tuple[str, ...] = ()  # The command that is running, for the configuration history.
        self._staged: StagedCib | None = None

    @property
    def backend(self) -> Backend:
        if self._backend is None:
            self._backend = open_backend(self.call)
        return self._backend

    @property
    def is_live(self) -> bool:
        return self.backend.live

    def cib(self) -> Cib:
        """Return the current configuration and status from the cluster or file, without the staged changes."""
        return self.backend.cib()

    def read_text(self, name: str) -> str:
        """Read the text of a file relative to the caller's directory, or of standard input for `-`.

        Raises OSError if it cannot be read, and CommandFailed if it is not text.
        """
        return decode_text(self.call.read_file(name), "standard input" if name == "-" else name)

    def reopen(self) -> None:
        """Close the backend so that its next use opens it again.

        Call this after another configuration was selected, or after the configuration was changed by other means.
        """
        if self._backend is not None:
            self._backend.close()
        self._backend = None

    def use_shadow(self, name: str | None) -> None:
        """Make later commands work on the shadow CIB `name`, or on the cluster if `name` is None."""
        environ = {variable: value for variable, value in self._base_environ.items() if variable != "CIB_shadow"}
        if name is not None:
            environ["CIB_shadow"] = name
            environ.pop("CIB_file", None)
        self.call.environ = environ
        self._staged = None
        self.reopen()

    @property
    def staged(self) -> StagedCib:
        """The working copy of the `configure` level: the configuration with the uncommitted changes."""
        if self._staged is None:
            from .configuration import StagedCib

            self._staged = StagedCib(self)
        return self._staged

    def drop_staged(self) -> None:
        self._staged = None

    def record_direct_change(self) -> None:
        """Record that a command changed the cluster directly: `-w` must wait for it, and the working copy is out of
        date.
        """
        self.has_pending_change = True
        self.drop_staged()

    @property
    def has_staged_changes(self) -> bool:
        return self._staged is not None and self._staged.has_changes

    def close(self) -> None:
        self.reopen()

    def print_text(self, text: str = "") -> None:
        """Print one or more lines of the command's result on standard output."""
        self.call.print(text)

    def print_line(self, text: str) -> None:
        """Print exactly one result line, escaping any line breaks in the untrusted names or values that it contains."""
        self.call.print_line(text)

    def print_verbatim(self, text: str) -> None:
        """Print text unchanged, because it may be saved and loaded again."""
        self.call.out.write(f"{text}\n")

    def info(self, text: str) -> None:
        """Report what else a command did. As in crmsh, this goes to standard output as part of the result."""
        self.call.print_line(f"INFO: {text}")

    def warn(self, text: str) -> None:
        """Warn about something unwise in the configuration. As in crmsh, this goes to standard output."""
        self.call.print_line(f"WARNING: {with_installed_pages(text)}")

    def note(self, text: str) -> None:
        """Print a hint, such as the current spelling of an old name or the risk of a setting.

        It goes to standard error so that it does not disturb scripts that parse the output.
        """
        self.call.print_error(f"NOTE: {text}")

    def note_kept_value(self, text: str) -> None:
        """Report that a mask in the input was replaced with the stored value."""
        self.note(text)

    def warn_stderr(self, text: str) -> None:
        """Print a warning that is not part of the result on standard error."""
        self.call.print_error(f"WARNING: {text}")

    def error(self, text: str, *, line: int | None = None) -> int:
        """Print an error with its input line number, and return 1 for use as the exit code.

        `line` overrides the current line number.
        """
        number = self.line_number if line is None else line
        prefix = f"line {number}: " if number and (self.options.batch or line is not None) else ""
        self.call.print_error(f"ERROR: {prefix}{text}")
        return 1

    def confirm(self, question: str, *, default: bool = False) -> bool:
        """Ask a yes/no question at the terminal. Return True without asking for `-F`, and `default` if there is no
        terminal.
        """
        if self.options.force:
            return True
        if self.ask is None:
            return default
        while True:
            answer = self.ask(f"{question} (y/n)? ").strip().lower()
            if not answer:
                return default
            if answer in ("y", "yes", "n", "no"):
                return answer.startswith("y")
            self.warn(
                f"{answer!r} is neither yes nor no"
            )  # Ask again: taking a stray command for "no" could discard staged changes.

    def usage_error(self, text: str) -> CommandFailed:
        """Return the exception to raise when a command's arguments are invalid."""
        return CommandFailed(Exit.USAGE, f"usage: {text}")

    def run_command(self, name: str, *args: str, stdin: bytes = b"") -> int:
        """Run a cluster command (`crm_mon`, ...) with this session's streams, and return its exit code."""
        call = self.call.for_command(name, list(args))
        call.shell_words = self.command_words
        call.read_input = lambda: stdin
        code = self._execute(call)
        self.reopen()
        return code

    def run(self, name: str, *args: str) -> int:
        """Run a cluster command like `run_command`, but return the shell's exit code: 0, or 1 on any failure."""
        return 0 if self.run_command(name, *args) == 0 else 1

    def run_captured(
        self, name: str, *args: str, stdin: bytes = b"", on_base_cib: bool = False
    ) -> tuple[int, str, str]:
        """Run a cluster command like `run_command`, and return its exit code, standard output and standard error.

        With `on_base_cib`, the command gets the session's original environment. It can therefore reach the cluster or
        file that the shadow CIB was copied from. `CIB_shadow` still names the shadow CIB in use.
        """
        out, err = io.StringIO(), io.StringIO()
        call = self.call.for_command(name, list(args), out=out, err=err)
        call.shell_words = self.command_words
        if on_base_cib:
            call.environ = {**self._base_environ, "CIB_shadow": self.call.environ.get("CIB_shadow", "")}
        call.read_input = lambda: stdin
        code = self._execute(call)
        self.reopen()
        return code, out.getvalue(), err.getvalue()


def decode_text(data: bytes, source: str) -> str:
    """Decode the contents of a file. Raises CommandFailed if they are not text.

    Invalid UTF-8 is not refused here, because it may be inside a comment.
    """
    try:
        return saved_text.decode_text(data, errors="surrogateescape")
    except saved_text.NotText as error:
        raise CommandFailed(Exit.DATAERR, f"{source}: {error}; {in_words(saved_text.REMEDY)}") from None


def ask_at_terminal(question: str) -> str:
    """Ask a question at the terminal when the shell runs in its own process. Return the answer, or "" at the end of
    input.
    """
    from ..command_line.progress import pause_progress

    with pause_progress():
        sys.stdout.write(question)
        sys.stdout.flush()
        return sys.stdin.readline()
