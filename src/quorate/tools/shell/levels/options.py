"""The `options` level of the crm shell: preferences of the shell itself, which last until it exits."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import msgspec

from quorate.model.values import FALSE_WORDS, TRUE_WORDS, is_true

from ..language.lexer import LanguageError
from ..session import DISPLAY_MODES, Session
from ..structure import did_you_mean
from . import Command, Level


class _Option(msgspec.Struct, frozen=True, kw_only=True):
    """A shell option: its description, its allowed values, and the functions that read and change it."""

    description: str
    values: tuple[str, ...]  # The allowed values. If this is empty, any value is allowed.
    get: Callable[[Session], str]
    set: Callable[[Session, str], None]


def _flag_accessors(name: str) -> tuple[Callable[[Session], str], Callable[[Session, str], None]]:
    """Return the getter and setter of the boolean `session.options.<name>`."""

    def get(session: Session) -> str:
        return "yes" if getattr(session.options, name) else "no"

    def set_value(session: Session, value: str) -> None:
        setattr(session.options, name, is_true(value))

    return get, set_value


def _environment_accessors(name: str) -> tuple[Callable[[Session], str], Callable[[Session, str], None]]:
    """Return the getter and setter of an environment variable, such as the one that names the editor or the pager."""

    def get(session: Session) -> str:
        return session.call.environ.get(name, "")

    def set_value(session: Session, value: str) -> None:
        session.call.environ = {**session.call.environ, name: value}

    return get, set_value


def _set_display(session: Session, value: str) -> None:
    session.options.display = value


def _make_option(
    description: str,
    values: tuple[str, ...],
    accessors: tuple[Callable[[Session], str], Callable[[Session, str], None]],
) -> _Option:
    return _Option(description=description, values=values, get=accessors[0], set=accessors[1])


OPTIONS = {
    "output": _Option(
        description="the output style", values=DISPLAY_MODES, get=lambda s: s.options.display, set=_set_display
    ),
    "wait": _make_option(
        "wait after each change until the cluster is idle", (*TRUE_WORDS, *FALSE_WORDS), _flag_accessors("wait")
    ),
    "force": _make_option("answer yes to all questions", (*TRUE_WORDS, *FALSE_WORDS), _flag_accessors("force")),
    "debug": _make_option("accepted and ignored", (*TRUE_WORDS, *FALSE_WORDS), _flag_accessors("debug")),
    "editor": _make_option("the editor that `edit` starts", (), _environment_accessors("EDITOR")),
    "pager": _make_option("the pager for long output", (), _environment_accessors("PAGER")),
}


def _require_option(name: str) -> _Option:
    if name not in OPTIONS:
        raise LanguageError(
            f"there is no option {name}{did_you_mean(name, OPTIONS)}", remedy="one of " + ", ".join(OPTIONS)
        )
    return OPTIONS[name]


def _show(session: Session, args: list[str]) -> int:
    for name in args or OPTIONS:
        option = _require_option(name)
        session.print_text(f"{name:<8} {option.get(session) or '(not set)':<16} {option.description}".rstrip())
    return 0


def _set(session: Session, args: list[str]) -> int:
    if len(args) != 2:
        raise session.usage_error("options set NAME VALUE")
    option, value = _require_option(args[0]), args[1]
    if option.values and value not in option.values:
        remedy = "one of " + ", ".join(option.values)
        raise LanguageError(f"{args[0]} cannot be {value}{did_you_mean(value, option.values)}", remedy=remedy)
    option.set(session, value)
    return 0


def _complete_set(session: Session, args: list[str]) -> Iterable[str]:
    if len(args) <= 1:
        return OPTIONS
    return OPTIONS[args[0]].values if args[0] in OPTIONS else ()


LEVEL = Level(
    name="options",
    summary="How this shell behaves",
    commands=(
        Command(
            name="show",
            usage="[NAME ...]",
            summary="Print the shell's settings",
            example="options show",
            run=_show,
            complete=lambda session, args: OPTIONS,
        ),
        Command(
            name="set",
            usage="NAME VALUE",
            summary="Change an option until the shell exits",
            example="options set wait yes",
            run=_set,
            complete=_complete_set,
        ),
    ),
)
