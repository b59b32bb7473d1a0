"""The interactive crm shell: a prompt that shows the cluster state, command history, and tab completion.

The prompt shows what the commands work on (`live`, or the name of a shadow configuration or file), the current level,
and a star while changes are staged. Its colour shows the cluster state: green if all nodes are online, yellow if not,
and red if there is no quorum or the cluster is not running.

Completion uses the command tables of the levels. An error during completion results in no candidates.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable

import msgspec
from prompt_toolkit import PromptSession
from prompt_toolkit.auto_suggest import AutoSuggestFromHistory
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.formatted_text import FormattedText
from prompt_toolkit.history import FileHistory, History, InMemoryHistory

from ..failure import CommandFailed
from . import levels
from .language.lexer import LanguageError, normalize_typography, split_line
from .levels import Command, Level
from .navigator import BUILTIN_COMMANDS, Navigator, wait_if_requested
from .session import Session

STATE_CACHE_SECONDS = 2.0  # how long the prompt caches the cluster state
_STYLES = {"good": "ansigreen", "warn": "ansiyellow", "bad": "ansired", "offline": "ansiblue"}


class _CachedState(msgspec.Struct):
    """The cached cluster state (a key of `_STYLES`) and the time at which it was read."""

    name: str = "offline"
    read_ns: int = 0


class Prompt:
    """A callable that builds the prompt. It reads the cluster state at most once every `STATE_CACHE_SECONDS`."""

    def __init__(self, navigator: Navigator) -> None:
        self._navigator = navigator
        self._state = _CachedState()

    def __call__(self) -> FormattedText:
        session = self._navigator.session
        target = target_name(session)
        star = "*" if session.has_staged_changes else ""
        path = "".join(f"/{name}" for name in self._navigator.path)
        return FormattedText(
            [
                ("", "crm("),
                (_STYLES[self._cached_state(session)], target),
                ("", f"){path}"),
                ("ansiyellow", star),
                ("", "# "),
            ]
        )

    def _cached_state(self, session: Session) -> str:
        now = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        if not self._state.read_ns or now - self._state.read_ns > STATE_CACHE_SECONDS * 1e9:
            self._state = _CachedState(cluster_state(session), now)
        return self._state.name


def target_name(session: Session) -> str:
    """Return the name of what the session works on: `live`, a shadow configuration or a file."""
    environ = session.call.environ
    if environ.get("CIB_shadow"):
        return environ["CIB_shadow"]
    if environ.get("CIB_file"):
        return os.path.basename(environ["CIB_file"])
    return "live"


def cluster_state(session: Session) -> str:
    """Return the cluster state for the prompt: "good", "warn", "bad", or "offline" for a shadow configuration or file."""
    if target_name(session) != "live":
        return "offline"
    try:
        status = session.backend.status(cib=False)
    except CommandFailed:
        return "bad"
    if not status.quorate:
        return "bad"
    # a node is online if it is up and its cluster daemon (the manager) is a member
    return "good" if all(node.in_view and node.has_manager for node in status.nodes) else "warn"


class ShellCompleter(Completer):
    def __init__(self, navigator: Navigator) -> None:
        self._navigator = navigator

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterable[Completion]:
        text = document.text_before_cursor
        for candidate in complete(self._navigator, text):
            suffix = "" if candidate.endswith(("=", ":", "/")) else " "  # no space if the argument continues
            yield Completion(candidate + suffix, start_position=-len(_last_word(text)), display=candidate)


def _last_word(text: str) -> str:
    return "" if not text or text[-1].isspace() else text.split()[-1]


def complete(navigator: Navigator, text: str) -> list[str]:
    """Return the sorted completions for the last word of `text`.

    The completer then appends a space to a complete value, but not to a prefix such as `name=`.
    """
    prefix = _last_word(text)
    try:
        tokens = split_line(normalize_typography(text[: len(text) - len(prefix)])[0])
    except LanguageError:
        return []
    level, arguments, command = _resolve_command(navigator, tokens)
    if level is None:
        return []
    if command is None:
        candidates: Iterable[str] = [*level.names(), *_sublevel_names(navigator, level), *BUILTIN_COMMANDS[:8]]
    elif command.name == "help":
        candidates = [*level.names(), *levels.top_levels()]
    elif command.complete is None:
        return []
    else:
        try:
            candidates = command.complete(navigator.session, [*arguments, prefix])
        except (CommandFailed, LanguageError, OSError):
            return []
    return sorted({word for word in candidates if word.startswith(prefix) and word})


def _sublevel_names(navigator: Navigator, level: Level) -> Iterable[str]:
    return levels.top_levels() if level.name == levels.ROOT else level.sublevels


_HELP = Command(name="help", run=lambda session, tokens: 0)


def _resolve_command(navigator: Navigator, tokens: list[str]) -> tuple[Level | None, list[str], Command | None]:
    """Follow the tokens through the levels, and return (level, arguments, command).

    The command is None if the tokens name none. The level is None if a token is neither a command nor a level.
    """
    level = navigator.level
    for number, token in enumerate(tokens):
        if token in ("help", "?"):
            return level, tokens[number + 1 :], _HELP
        command = level.find(token)
        if command is not None:
            return level, tokens[number + 1 :], command
        if token not in _sublevel_names(navigator, level) or not levels.is_level(token):
            return None, [], None
        level = levels.load_level(token)
    return level, [], None


def _history() -> History:
    directory = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    try:
        os.makedirs(os.path.join(directory, "quorate"), mode=0o700, exist_ok=True)
        return FileHistory(os.path.join(directory, "quorate", "crm_history"))
    except OSError:
        return InMemoryHistory()


def run(navigator: Navigator) -> int:
    """Run the interactive shell until `quit` or the end of the input. Returns the last exit code."""
    session = navigator.session
    command_prompt: PromptSession[str] = PromptSession(
        Prompt(navigator),
        history=_history(),
        completer=ShellCompleter(navigator),
        auto_suggest=AutoSuggestFromHistory(),
        complete_while_typing=False,
        enable_history_search=True,
    )
    question_prompt: PromptSession[str] = PromptSession()
    session.ask = lambda question: _ask(question_prompt, question)
    if session.options.display == "plain" and session.call.uses_colour:
        session.options.display = "color"
    code = 0
    while not session.should_quit:
        try:
            text = command_prompt.prompt()
            while text.endswith("\\"):
                text = (
                    text[:-1].rstrip() + " " + question_prompt.prompt("> ")
                )  # `command_prompt` is not used here, because it would keep "> " as its prompt
        except KeyboardInterrupt:
            continue
        except EOFError:
            break
        try:
            code = navigator.run_line(text) or wait_if_requested(session)
        except KeyboardInterrupt:
            session.error("interrupted; what was already sent to the cluster is not undone")
            code = 130
    return navigator.finish() or code


def _ask(question_prompt: PromptSession[str], question: str) -> str:
    try:
        return question_prompt.prompt(question)
    except (EOFError, KeyboardInterrupt):
        return "n"
