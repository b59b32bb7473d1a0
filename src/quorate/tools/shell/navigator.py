"""Command dispatch for the crm shell: find the command of a line, enter and leave levels, and build the help texts.

A level is a submenu such as `configure`. If a line names levels before a command (`configure show`), the shell returns
to its previous level afterwards. If a line names only levels, the shell stays in the last one. A name may be
abbreviated as long as it is unambiguous. Anything else is refused with a suggestion, and nothing is changed.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.sentences import say
from quorate.model.text.xml_errors import describe_xml_refusal
from quorate.model.values import parse_digits
from quorate.model.words import in_words

from ..command_line.terminal import wrap_paragraph
from ..commands.awaited_change import AwaitedChange
from ..failure import CommandFailed
from . import levels
from .language.lexer import LanguageError, normalize_typography, split_line
from .levels import Command, Level
from .session import Session
from .structure import did_you_mean

# The help for the commands that work at every level. All other help is built from the levels' command tables.


_BUILTIN_HELP = (
    ("help [LEVEL] [COMMAND]", "help for a level or a command"),
    ("ls", "commands and levels here"),
    ("up, ..", "leave this level"),
    ("back", "go where you were before"),
    ("cd PATH", "go to a level: cd /configure"),
    ("quit, bye, exit", "exit the shell"),
)


def format_command_help(level: Level, command: Command) -> str:
    lines = [f"{command.name}: {command.summary}", "", f"Usage: {command.name} {command.usage}".rstrip()]
    if command.aliases:
        lines.append(f"Also called: {', '.join(command.aliases)}")
    if command.deprecated_names:
        lines.append(f"Called in former versions: {', '.join(command.deprecated_names)}")
    if command.details:
        lines += ["", *wrap_paragraph(command.details, 78)]
    if command.example:
        lines += ["", "Example:", f"  crm {command.example}"]
    return "\n".join(lines)


def format_level_help(level: Level) -> str:
    visible_commands = [command for command in level.commands if not command.hidden]
    width = max((len(command.name) for command in visible_commands), default=0)
    lines = [level.summary, "", "Commands:"]
    lines += [f"  {command.name:<{width}}  {command.summary}" for command in visible_commands]
    if level.sublevels:
        lines += ["", f"Levels below: {', '.join(level.sublevels)}"]
    lines += ["", *_format_builtin_help()]
    return "\n".join(lines)


def format_overview(level: Level) -> str:
    lines = ["The shell of the cluster", "", "Levels:"]
    names = list(levels.top_levels())
    width = max((len(name) for name in names), default=0)
    lines += [f"  {name:<{width}}  {levels.load_level(name).summary}" for name in names]
    lines += ["", "Commands:"]
    lines += [f"  {command.name:<{width}}  {command.summary}" for command in level.commands if not command.hidden]
    lines += ["", *_format_builtin_help()]
    return "\n".join(lines)


def _format_builtin_help() -> list[str]:
    width = max(len(keys) for keys, _ in _BUILTIN_HELP)
    return ["Everywhere:", *(f"  {keys:<{width}}  {text}" for keys, text in _BUILTIN_HELP)]


# Commands of crmsh and pcs that this shell lacks, and what to use instead. Such a command does nothing and exits with
# an error.


_NODE_LIST_HINT = (
    "the nodes are listed in quorate.toml, and with Corosync in corosync.conf too: change the files on all nodes"
)
_HINT_BY_COMMAND = {
    "script": "there are no wizards; `crm configure assist` and `crm configure template` build common patterns",
    "cibstatus": "`crm_simulate --live-check --simulate` with --node-down, --node-fail or --op-inject shows what would happen",
    "cluster.enable": "`systemctl enable quorate` starts this node at boot",
    "cluster.disable": "`systemctl disable quorate` leaves this node stopped at boot",
    "cluster.run": "use ssh to run commands on other nodes",
    "cluster.copy": "use scp to copy files; the cluster configuration is replicated automatically",
    "cluster.diff": "use ssh to compare files; the cluster configuration is the same on all nodes",
    "cluster.crash_test": "`quorate doctor` says what is missing; `stonith_admin --reboot NODE` tests fencing",
    "configure.graph": "`quorate dot --svg -o FILE` draws what the cluster would do",
    "resource.create": "`crm configure primitive NAME AGENT` makes a resource",
    "resource.update": "`crm resource param NAME set PARAMETER VALUE` changes a parameter",
    "resource.delete": "`crm configure delete NAME` deletes a resource",
    "resource.secret": "`cibsecret set RESOURCE PARAMETER VALUE` keeps a value out of the CIB; `cibsecret --help` has the rest",
    "corosync.add-node": _NODE_LIST_HINT,
    "corosync.del-node": _NODE_LIST_HINT,
}
_HINT_BY_LEVEL = {
    "history": "`crm history timeline`, `failures` and `transitions` show what happened; `crm_report -f TIME` collects the logs",
    "options": "`crm options show` lists the options there are, `crm options set NAME VALUE` changes one",
}


def replacement_hint(qualified_name: str) -> str | None:
    """Return what to use instead of a crmsh command that this shell lacks, or None.

    `qualified_name` is LEVEL.COMMAND, or just COMMAND at the top level.
    """
    return (
        _HINT_BY_COMMAND.get(qualified_name.replace("_", "-"))
        or _HINT_BY_COMMAND.get(qualified_name)
        or _HINT_BY_LEVEL.get(qualified_name.partition(".")[0] if "." in qualified_name else "")
    )


BUILTIN_COMMANDS = ("help", "?", "ls", "up", "back", "..", "cd", "quit", "bye", "exit", "end")
_WAITING = "waiting for the cluster to finish ..."
WAIT_TIMEOUT_MS = 3_600_000  # The longest time that `-w` waits for the cluster to become idle.


class Navigator:
    """The dispatcher that finds and runs the command of each line and tracks the current level.

    `path` holds the names of the entered levels, outermost first. It is empty at the top level.
    """

    def __init__(self, session: Session) -> None:
        self.session = session
        self.path: list[str] = []
        self._previous_path: list[str] = []  # The path that `back` returns to.

    @property
    def level(self) -> Level:
        return levels.load_level(self.path[-1] if self.path else levels.ROOT)

    def run_line(self, text: str) -> int:
        """Run one line of input and print any error. Return 0 or 1, or the exit code given to `quit`."""
        line, note = normalize_typography(text.strip())
        if not line or line.startswith("#"):
            return 0
        if note:
            self.session.warn_stderr(note)
        try:
            if line.startswith("xml ") and self.path and self.path[-1] == "configure":
                return self.run(["xml", line[4:].strip()])
            return self.run(split_line(line))
        except LanguageError as error:
            return self.session.error(str(error))

    def run(self, tokens: list[str]) -> int:
        """Run a line that is already split into tokens, starting from the current level."""
        original_path = list(self.path)
        try:
            code, stays_in_level = self._dispatch(tokens)
        except (LanguageError, CommandFailed, OSError) as error:
            code, stays_in_level = self._report_error(error), False
        except ValueError as error:
            if not (refusal := describe_xml_refusal(error, tokens)):
                raise
            code, stays_in_level = self.session.error(refusal), False
        if not stays_in_level and not self.session.should_quit:
            code = self._return_to(original_path) or code
        return code

    def _report_error(self, error: Exception) -> int:
        if isinstance(error, CommandFailed):
            if error.output:
                self.session.call.out.write(error.output)
            return self.session.error(error.message) if error.message else 1
        if isinstance(error, OSError):
            prefix = f"{error.filename}: " if error.filename else ""
            return self.session.error(f"{prefix}{error.strerror or error}")
        return self.session.error(str(error))

    def _dispatch(self, tokens: list[str]) -> tuple[int, bool]:
        """Run a line. Return the exit code, and whether the shell stays in the levels that the line entered."""
        if tokens and tokens[0].startswith("/") and len(tokens[0]) > 1:
            self._return_to([])
            tokens = [*(part for part in tokens[0].split("/") if part), *tokens[1:]]
        while tokens:
            token, args = tokens[0], tokens[1:]
            if token in BUILTIN_COMMANDS:
                return self._run_builtin(token, args)
            command = self.level.find(token)
            if command is not None:
                return self._run_command(command, token, args), False
            if self._enter_level(token):
                tokens = args
                continue
            command = self._find_by_prefix(token)
            if command is None:
                name = levels.expand_level_name(token, self._sublevels())
                if name is not None and self._enter_level(name):
                    tokens = args
                    continue
                hint = (
                    replacement_hint(self._qualified_name(token))
                    or f"there is no such command{self._format_suggestion(token)}"
                )
                raise LanguageError(f"{self._qualified_name(token)}: {hint}")
            return self._run_command(command, token, args), False
        return 0, True

    def _qualified_name(self, word: str) -> str:
        return f"{self.path[-1]}.{word}" if self.path else word

    def _format_suggestion(self, word: str) -> str:
        return did_you_mean(word, [*self.level.names(), *(self._sublevels())])

    def _sublevels(self) -> Iterable[str]:
        return levels.top_levels() if not self.path else self.level.sublevels

    def _enter_level(self, word: str) -> bool:
        """Enter the sublevel `word`. Return False if there is none, and raise CommandFailed if its entry hook fails."""
        name = levels.LEVEL_ALIASES.get(word, word)
        if name not in self._sublevels() and not (
            self.path and name in levels.top_levels() and name in self.level.sublevels
        ):
            return False
        if not levels.is_level(name):
            return False
        self.path.append(name)
        level = self.level
        if level.on_enter is not None and level.on_enter(self.session) != 0:
            self.path.pop()
            raise CommandFailed(1, "")
        return True

    def _find_by_prefix(self, word: str) -> Command | None:
        """Return the only command that `word` abbreviates, or None. An abbreviation needs at least two characters."""
        matches = [
            command
            for command in self.level.commands
            if not command.hidden and any(name.startswith(word) for name in (command.name, *command.aliases))
        ]
        if len(matches) != 1 or len(word) < 2:
            return None
        self.session.note(f"{word} is read as {matches[0].name}")
        return matches[0]

    def _run_command(self, command: Command, word: str, args: list[str]) -> int:
        if args and args[0] in ("--help", "-h") and len(args) == 1:
            self.session.print_text(format_command_help(self.level, command))
            return 0
        if word in command.deprecated_names and word.replace("_", "-") != command.name.replace("_", "-"):
            self.session.note(f"{word} is an old name for {command.name}")
        self.session.command_words = (*self.path, command.name, *map(str, args))
        if self.session.options.wait and self.path:
            _prepare_wait(self.session, self.path[-1], args)
        return command.run(self.session, args)

    def _return_to(self, path: list[str]) -> int:
        """Leave levels until the current path is `path` or a prefix of it. Return 1 if a level could not be left
        cleanly.
        """
        code = 0
        while len(self.path) > len(path) or self.path != path[: len(self.path)]:
            code = self._leave_level() or code
        return code

    def _leave_level(self) -> int:
        level = self.level
        code = 0
        if level.on_leave is not None and level.name not in self.path[:-1]:
            try:
                code = level.on_leave(self.session)
            except (LanguageError, CommandFailed, OSError) as error:
                code = self._report_error(error)
                self.session.drop_staged()
        self.path.pop()
        return code

    def finish(self) -> int:
        """Leave all levels at the end of the input, and return the exit code."""
        return self._return_to([])

    def _run_builtin(self, typed_name: str, args: list[str]) -> tuple[int, bool]:
        match typed_name:
            case "help" | "?":
                return self._help(args), False
            case "ls":
                names = [*dict.fromkeys([*self.level.names(), *self._sublevels()])]
                self.session.print_text("\n".join(_format_columns(sorted(names))))
                return 0, False
            case "up" | ".." | "end":
                if not self.path:
                    raise LanguageError("this is already the top level")
                self._previous_path = list(self.path)
                return self._leave_level(), True
            case "back":
                if not self._previous_path:
                    raise LanguageError("there is nowhere to go back to")
                target, self._previous_path = self._previous_path, list(self.path)
                code = self._return_to(_common_prefix(self.path, target))
                for name in target[len(self.path) :]:
                    self._enter_level(name)
                return code, True
            case "cd":
                return self._cd(args[0] if args else "/"), True
            case _:
                code = self.finish()
                self.session.should_quit = True
                return (parse_digits(args[0]) if args and args[0].isdecimal() else code), True

    def _cd(self, target: str) -> int:
        self._previous_path = list(self.path)
        code = self._return_to([]) if target.startswith("/") else 0
        for part in [segment for segment in target.split("/") if segment not in ("", ".")]:
            if part == "..":
                code = (self._leave_level() if self.path else 0) or code
            elif not self._enter_level(part):
                raise LanguageError(f"there is no level {part}{did_you_mean(part, self._sublevels())}")
        return code

    def _help(self, topics: list[str]) -> int:
        level = self.level
        if not topics:
            self.session.print_text(format_overview(level) if not self.path else format_level_help(level))
            return 0
        for index, topic in enumerate(topics):
            command = level.find(topic)
            if command is not None:
                self.session.print_text(format_command_help(level, command))
                return 0
            if not levels.is_level(topic):
                raise LanguageError(
                    f"there is no help for {topic}{did_you_mean(topic, [*level.names(), *levels.top_levels()])}"
                )
            level = levels.load_level(topic)
            if index == len(topics) - 1:
                self.session.print_text(format_level_help(level))
        return 0


def _common_prefix(first: list[str], second: list[str]) -> list[str]:
    prefix = []
    for left, right in zip(first, second, strict=False):
        if left != right:
            break
        prefix.append(left)
    return prefix


def _format_columns(names: list[str], width: int = 78) -> list[str]:
    """Lay out `names` in as many columns as fit into `width`, filled column by column."""
    if not names:
        return []
    column_width = max(len(name) for name in names) + 2
    column_count = max(1, width // column_width)
    row_count = -(-len(names) // column_count)
    return ["".join(name.ljust(column_width) for name in names[row::row_count]).rstrip() for row in range(row_count)]


def _prepare_wait(session: Session, level: str, args: list[str]) -> None:
    """Remember the CIB before a command, so that `-w` can tell which services the command has touched."""
    is_direct = level in ("resource", "node")
    if not is_direct and (level != "configure" or session.awaited_change.before is not None):
        return
    try:
        before = session.cib() if session.is_live else None
    except CommandFailed:  # The command reports this, if it needs the cluster.
        before = None
    session.awaited_change = AwaitedChange(before=before, names=tuple(map(str, args)) if level == "resource" else ())


def wait_if_requested(session: Session) -> int:
    """If `-w` was given and a change was made, wait for the cluster, and say how the change has ended.

    As in crmsh, a service that is down does not change the exit code.
    """
    if not (session.options.wait and session.has_pending_change):
        return 0
    change, session.awaited_change, session.has_pending_change = session.awaited_change, AwaitedChange(), False
    if not session.is_live:
        return 0
    from ..commands.outcomes import read_outcome
    from ..commands.waiting import wait_for_change

    if session.call.out_is_tty:
        session.call.err.write(f"{_WAITING}\r")
    try:
        wait_for_change(session.call, session.backend, change, WAIT_TIMEOUT_MS)
    except CommandFailed as failure:
        return session.error(f"waiting: {failure.message}")
    if session.call.out_is_tty:
        session.call.err.write(f"{' ' * len(_WAITING)}\r")
    outcome = read_outcome(session.backend, change, session.call.now())
    if session.call.out_is_tty and not (outcome.places or outcome.problems):
        session.info(in_words(say("result.unchanged")))
    for message in outcome.places:
        session.info(in_words(message))
    session.call.flush_output()
    for message in outcome.problems:
        session.warn_stderr(in_words(message))
    return 0
