"""The commands of the `history` level that read the scheduler's saved inputs, one for each past transition.

Each node saves only the inputs that it scheduled itself, so they are found on the node that was the DC.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable

from quorate.base.locations import config_file
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

from ...client import raw_settings
from ...failure import CommandFailed, Exit
from ..language.lexer import LanguageError
from ..session import Session

STATE_DIR_DEFAULT = "/var/lib/quorate"
DEFAULT_TRANSITION_COUNT = 20  # Number of transitions that `history transitions` lists by default.
_INPUT_FILE_NAME = lazy_pattern(r"^pe-input-(\d+)\.(?:bz2|xml)$")


def _inputs_directory(session: Session) -> str:
    """Return the directory in which this node saves the scheduler's inputs."""
    path = config_file(session.call.environ)
    try:
        state_dir = raw_settings(path).get("state_dir") or STATE_DIR_DEFAULT
    except FileNotFoundError:
        state_dir = STATE_DIR_DEFAULT
    except ValueError as error:
        raise CommandFailed(Exit.CONFIG, f"{path}: {error}") from None
    return os.path.join(str(state_dir), "pengine")


def _saved_input_paths(session: Session) -> dict[int, str]:
    """Return the paths of the saved scheduler inputs by their number, oldest first."""
    directory = _inputs_directory(session)
    try:
        names = os.listdir(directory)
    except FileNotFoundError:
        names = []
    paths = {int(match[1]): os.path.join(directory, name) for name in names if (match := _INPUT_FILE_NAME.match(name))}
    return dict(sorted(paths.items(), key=lambda item: (os.stat(item[1]).st_mtime_ns, item[0])))


def list_transitions(session: Session, args: list[str]) -> int:
    if len(args) > 1 or (args and not args[0].isdecimal()):
        raise session.usage_error("history transitions [HOW-MANY]")
    inputs = _saved_input_paths(session)
    if not inputs:
        session.info("this node has kept no inputs of the scheduler; the DC has them")
    count = parse_digits(args[0]) if args else DEFAULT_TRANSITION_COUNT
    for number, path in list(inputs.items())[-count:] if count else ():
        timestamp = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(os.stat(path).st_mtime))
        session.print_text(f"{number:>6}  {timestamp}  {path}")
    return 0


def _input_path(session: Session, number: str) -> str:
    inputs = _saved_input_paths(session)
    if not number.isdecimal() or parse_digits(number) not in inputs:
        raise LanguageError(f"this node has no transition {number}", remedy="`history transitions` lists those it has")
    return inputs[parse_digits(number)]


def replay_transition(session: Session, args: list[str]) -> int:
    if len(args) > 1:
        raise session.usage_error("history transition [NUMBER]")
    inputs = _saved_input_paths(session)
    if not args and not inputs:
        return session.error("this node has kept no inputs of the scheduler; the DC has them")
    path = _input_path(session, args[0]) if args else list(inputs.values())[-1]
    return session.run("crm_simulate", "-S", "-x", path)


def diff_inputs(session: Session, args: list[str]) -> int:
    if len(args) != 2:
        raise session.usage_error("history diff NUMBER NUMBER")
    old_path, new_path = (_input_path(session, number) for number in args)
    code, text, errors = session.run_captured("crm_diff", "--original", old_path, "--new", new_path)
    session.call.out.write(text)
    if code not in (0, 1):
        return session.error(errors.strip() or f"crm_diff exited with code {code}")
    if not text.strip():
        session.info("both are the same")
    return 0


def complete_input_numbers(session: Session, args: list[str]) -> Iterable[str]:
    return [str(number) for number in _saved_input_paths(session)]
