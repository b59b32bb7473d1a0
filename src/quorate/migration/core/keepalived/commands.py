"""Splits the command of a script as keepalived 2 does: first the line, and then its first argument once more."""

from __future__ import annotations

import re
import shlex

from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern

from .differences import Grade
from .statements import Remarks, error_at

_QUOTED = lazy_pattern(r"""'[^']*'|"[^"]*"|\\.""")
_CHARACTER = lazy_pattern(r"\\x[0-9a-fA-F]+|\\[0-7]{1,3}|\\.|.", re.DOTALL)
_SHELL_OPERATORS = ("|", "&&", ";", ">", "<", "$(", "`")
_SHELL_WORDS = ("[[", "if", "exit", "!", "(", "{", "<", "for", "while", "case", "cd", "source", ".", "exec")


def split_command(statement: Statement, remarks: Remarks) -> tuple[tuple[str, ...], list[str]]:
    """Return the words of the command after a keyword, and the arguments after that command. Raises MigrationError.

    There are no words if keepalived never runs the command.
    """
    command, *rest = _split_words(statement.text)[1:] or [""]
    words = _split_words(command)
    if not all(word.isprintable() and "\ufffd" not in word for word in (*words, *rest)):
        raise error_at(statement.line, say("conversion.bad-command"))
    if not words or not words[0] or words[0] in _SHELL_WORDS:
        remarks.add(statement, say("conversion.no-program", line=statement.line.number), Grade.BEHAVIOUR)
        return (), []
    is_redirection = words[0].startswith("</")  # A shell opens it, as in </dev/tcp/HOST/PORT.
    if any(operator in _QUOTED.sub("", command.removeprefix("</")) for operator in _SHELL_OPERATORS):
        remarks.add(statement, say("conversion.shell-as-arguments"), Grade.BEHAVIOUR)
    if is_redirection:  # If words follow, keepalived passes the check whenever the file can be opened.
        return ("/bin/sh", "-c", f"<{shlex.quote(words[0][1:])}"), rest
    return tuple(words), rest


def _split_words(text: str) -> list[str]:
    """Return the words, or none if a quote stays open. Unlike in a shell, a backslash works within all quotes."""
    words: list[str] = []
    quote, is_in_word = "", False
    for character in _CHARACTER.findall(text):
        if character in " \t" and not quote:
            is_in_word = False
            continue
        if not is_in_word:
            words.append("")
            is_in_word = True
        if character in (quote or "'\""):
            quote = "" if quote else character
        else:
            words[-1] += _unescape(character[1:]) if len(character) > 1 else character
    return [] if quote else words


def _unescape(code: str) -> str:
    """Return the character for what follows a backslash. One that the CIB cannot store becomes U+FFFD."""
    if code[0] in "01234567" or len(code) > 1:
        number = (int(code[1:], 16) if code[0] == "x" else int(code, 8)) % 256
        return chr(number) if number < 128 else "\ufffd"
    return "\ufffd" if code in "abcEfnrtv" else code
