"""What a command of the shell gets: where to read and change, where to print, how to ask, and what is staged.

One session lasts from the start of `crm` to its end. Its backend is opened at the first need and anew after the
configuration in use was changed (`cib use`). Decided here: the marks in front of messages, who is asked and what counts
as the answer where nobody can be (crmsh: a confirmation that cannot be asked for is a yes for `-F`, else the default).
"""

from __future__ import annotations

import io
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from quorate.model.cib import Cib
from quorate.model.files import saved_text
from quorate.model.words import in_words

from ..backends import Backend, open_backend
from ..failure import CommandFailed, Exit
from ..invocation import Execute, Invocation

if TYPE_CHECKING:
    from .configuration import StagedCib

DISPLAYS = ("plain", "color", "uppercase", "color,uppercase")


class Options(msgspec.Struct, kw_only=True):
    """The options of this session: command line, then `options`. `batch`: commands come from a file or a pipe."""

    force: bool = False
    wait: bool = False
    display: str = "plain"
    batch: bool = False
    interactive: bool = False
    debug: bool = False
    settings: dict[str, str] = msgspec.field(default_factory=dict)  # of the level `options`, by name


def _no_commands(call: Invocation) -> int:
    raise AssertionError(f"a session that only stages changes was asked to run {call.name}")


class Session:
    """One run of the shell, with its options and its staged configuration. `call` is whoever started the shell: streams, directory,
    environment. `execute` runs Pacemaker's commands for it; who only stages changes needs none."""

    def __init__(self, call: Invocation, options: Options | None = None, execute: Execute = _no_commands) -> None:
        self.call = call
        self._execute = execute
        self.options = options or Options()
        self.line = 0  # of the input, for messages; 0 where there are no lines
        self.wants_wait = False  # a command changed something that the cluster still has to carry out
        self.quits = False
        self.ask: Callable[[str], str] | None = None  # set by the interactive shell
        self._home = dict(call.environ)  # the environment without a shadow configuration in use
        self._backend: Backend | None = None
        self._staged: StagedCib | None = None

    @property
    def backend(self) -> Backend:
        if self._backend is None:
            self._backend = open_backend(self.call)
        return self._backend

    @property
    def live(self) -> bool:
        return self.backend.live

    def cib(self) -> Cib:
        """The configuration and status as they are in the cluster (or the file) now; staged changes are not in it."""
        return self.backend.cib()

    def read_text(self, name: str) -> str:
        """Read the text of a file in the caller's directory, or of standard input. Raises OSError, and CommandFailed for what is no
        text."""
        return text_from(self.call.read_file(name), "standard input" if name == "-" else name)

    def reopen(self) -> None:
        """Close the backend, so that the next use opens it anew: the configuration in use is another one, or was changed by other means."""
        if self._backend is not None:
            self._backend.close()
        self._backend = None

    def use_shadow(self, name: str | None) -> None:
        """Make commands work on the shadow configuration `name` from now on; with None, on the cluster."""
        environ = {k: v for k, v in self._home.items() if k != "CIB_shadow"}
        if name is not None:
            environ["CIB_shadow"] = name
            environ.pop("CIB_file", None)
        self.call.environ = environ
        self._staged = None
        self.reopen()

    @property
    def staged(self) -> StagedCib:
        """The configuration level's work: what is there with the changes that are not committed yet."""
        if self._staged is None:
            from .configuration import StagedCib

            self._staged = StagedCib(self)
        return self._staged

    def drop_staged(self) -> None:
        self._staged = None

    def note_change(self) -> None:
        """Note that a command has changed the cluster itself: `-w` waits for it, and what was read before is out of date."""
        self.wants_wait = True
        self.drop_staged()

    @property
    def has_staged_changes(self) -> bool:
        return self._staged is not None and self._staged.changed

    def close(self) -> None:
        self.reopen()

    def say(self, text: str = "") -> None:
        """One line (or several) of standard output: the command's result."""
        self.call.print(text)

    def tell(self, text: str) -> None:
        """One line of it, with names and values of others."""
        self.call.line(text)

    def document(self, text: str) -> None:
        """What is loaded again somewhere: as it is."""
        self.call.out.write(f"{text}\n")

    def info(self, text: str) -> None:
        """What else was done, as part of the result: standard output, as crmsh has it."""
        self.call.line(f"INFO: {text}")

    def warn(self, text: str) -> None:
        """What is unwise in the configuration: standard output, as crmsh has it."""
        self.call.line(f"WARNING: {text}")

    def note(self, text: str) -> None:
        """Today's spelling of something old, what a setting puts at risk: standard error, so that scripts that read
        the output do not stumble over it."""
        self.call.error(f"NOTE: {text}")

    def warn_aside(self, text: str) -> None:
        """A warning that is no part of the result: standard error."""
        self.call.error(f"WARNING: {text}")

    def error(self, text: str, *, line: int | None = None) -> int:
        """Say what is wrong, and in which line of the input (`line`: another than the present one); gives 1, the exit
        code to return."""
        number = self.line if line is None else line
        place = f"line {number}: " if number and (self.options.batch or line is not None) else ""
        self.call.error(f"ERROR: {place}{text}")
        return 1

    def confirm(self, question: str, *, default: bool = False) -> bool:
        """Yes with `-F`; asked at a terminal; else `default`."""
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
            )  # a command, perhaps: staged changes are not thrown away for it

    def usage(self, text: str) -> CommandFailed:
        """The failure to raise when the words behind a command make no sense."""
        return CommandFailed(Exit.USAGE, f"usage: {text}")

    def command(self, name: str, *args: str, stdin: bytes = b"") -> int:
        """Run one of the cluster commands (`crm_mon`, ...) with this session's streams; gives its exit code."""
        call = self.call.derived(name, list(args))
        call.read_input = lambda: stdin
        code = self._execute(call)
        self.reopen()
        return code

    def run(self, name: str, *args: str) -> int:
        """The same with the shell's own exit code: 0, or 1 where it failed."""
        return 0 if self.command(name, *args) == 0 else 1

    def output_of(self, name: str, *args: str, stdin: bytes = b"", at_home: bool = False) -> tuple[int, str, str]:
        """`command` with its output caught: exit code, standard output, standard error. `at_home`: on the cluster (or
        file) behind the shadow configuration; which one is in use is still known."""
        out, err = io.StringIO(), io.StringIO()
        call = self.call.derived(name, list(args), out=out, err=err)
        if at_home:
            call.environ = {**self._home, "CIB_shadow": self.call.environ.get("CIB_shadow", "")}
        call.read_input = lambda: stdin
        code = self._execute(call)
        self.reopen()
        return code, out.getvalue(), err.getvalue()


def text_from(data: bytes, source: str) -> str:
    """Decode the text of a file. Raises CommandFailed. What is not UTF-8 may stand in a comment, so it is not refused here."""
    try:
        return saved_text.decoded(data, errors="surrogateescape")
    except saved_text.NotText as error:
        raise CommandFailed(Exit.DATAERR, f"{source}: {error}; {in_words(saved_text.REMEDY)}") from None


def terminal_ask(question: str) -> str:
    """Ask at the terminal, for the shell in its own process. Returns the answer; "" at the end of input."""
    sys.stdout.write(question)
    sys.stdout.flush()
    return sys.stdin.readline()
