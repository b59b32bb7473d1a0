"""The lexer of the crm configuration language: split text into tokens, and quote tokens for output.

It handles quotes, line continuations, comments, and the typographic quotes and spaces that come with text pasted from
articles. `TokenCursor` is the interface through which the parsers read a line.

A line is split as a POSIX shell would split it, but without expansions. `#` begins a comment only as the first
character of a line. A line that ends in a backslash continues on the next one.

Source: crm(8), "Comments start with #"; tested against crmsh 4.4.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec

from quorate.model.sentences import LocalizedText, Sentence, with_remedy
from quorate.model.text.escaping import invisible_character_names, replace_invisible
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words

from .spelling import spelling_hint

LINE_CHARS_MAX = 1 << 20
LINE_WORDS_MAX = 50_000  # Each word may become an XML element, so this bounds the time that a line takes.
LINES_MAX = 100_000
_TYPOGRAPHIC_DOUBLE_QUOTES = "“”„‟″«»"
_TYPOGRAPHIC_SINGLE_QUOTED = lazy_pattern(r"(?<![^\s=])[‘‚‛](.*?)[’‘]")
_UNQUOTED_VALUE = lazy_pattern(r"[\w.+:-]+", re.ASCII)
# an XPath: its first quotation mark belongs to a predicate in brackets
_XPATH = lazy_pattern(r"""[^'"\[]*\[[^'"]*[=,]\s*['"]""")
_QUOTES = lazy_pattern(r"""['"]""")
_QUOTE_INSIDE_WORD = lazy_pattern(r"""[^\s='"\\]['"]""")
# Matches one piece of a line: either the whitespace between tokens or a part of a token. Splitting with this pattern
# gives the same result as `shlex.split`, which works character by character.
_LINE_PIECE = lazy_pattern(
    r"""(?P<blank>[ \t\r\n]+)|(?P<plain>[^ \t\r\n'"\\]+)|'(?P<single>[^']*)'"""
    r"""|"(?P<double>[^"\\]*+(?:\\.[^"\\]*+)*+)"|\\(?P<escaped>.)""",
    re.DOTALL,
)
_BLANKS = frozenset(" \t\r\n")
_SPECIAL_CHARACTERS = frozenset("\"'\\") | _BLANKS
# within double quotes, a backslash before any other character is literal
_ESCAPE_IN_DOUBLE_QUOTES = lazy_pattern(r"""\\(["\\])""")


class LanguageError(Exception):
    """An error in a line of the configuration language. `near` is the offending token, and `remedy` may be empty."""

    def __init__(self, message: LocalizedText, *, near: str | None = None, remedy: LocalizedText = "") -> None:
        problem = message if near is None else f"{in_words(message)} (at {near!r})"
        self.message = in_words(message)
        self.near = near
        self.remedy = in_words(remedy)
        self.localized_message = (
            with_remedy(problem, remedy) if isinstance(problem, Sentence) else self._format(problem)
        )
        super().__init__(in_words(self.localized_message))

    def _format(self, problem: str) -> str:
        return f"{problem}; {self.remedy}" if self.remedy else problem


class LogicalLine(msgspec.Struct, frozen=True, kw_only=True):
    """A logical line, with its continuation lines joined."""

    number: int  # the number of its first physical line
    text: str
    comments: tuple[str, ...] = ()  # the comment lines above it, including their `#`


def normalize_typography(text: str) -> tuple[str, str]:
    """Replace typographic quotes with plain ones, and replace invisible characters with spaces or drop them.

    Return the new text and a note that says what was replaced, or "" if nothing was.
    """
    visible_text = replace_invisible(text)
    plain_text = _TYPOGRAPHIC_SINGLE_QUOTED.sub(lambda match: f"'{match[1]}'", visible_text)
    plain_text = plain_text.translate({ord(quote): '"' for quote in _TYPOGRAPHIC_DOUBLE_QUOTES})
    notes = ["typographic quotation marks were read as plain ones"] if plain_text != visible_text else []
    if visible_text != text:
        notes.append(
            f"characters that nobody can see were read as spaces or left out: {', '.join(invisible_character_names(text))}"
        )
    return plain_text, "; ".join(notes)


def split_line(text: str, *, is_argument: bool = False) -> list[str]:
    """Split a line into tokens. Raises LanguageError if a quote is not closed.

    `is_argument` means that the text is a command-line argument, which a Unix shell has already processed. A backslash
    before an ordinary character is then literal.
    """
    if len(text) > LINE_CHARS_MAX:
        raise LanguageError(f"the line is longer than {LINE_CHARS_MAX} characters")
    tokens: list[str] = []
    parts: list[str] = []  # of the current token; a quoted empty string counts as a part
    position = 0
    while position < len(text):
        match = _LINE_PIECE.match(text, position)
        if match is None and is_argument and text[position:] == "\\":
            parts.append("\\")
            break
        if match is None:
            raise LanguageError("a quotation mark is not closed", remedy="close it, or put a backslash before it")
        position, part_kind = match.end(), match.lastgroup or ""
        if part_kind == "escaped" and is_argument and match[part_kind] not in _SPECIAL_CHARACTERS:
            parts.append(match[0])
        elif part_kind != "blank":
            parts.append(
                _ESCAPE_IN_DOUBLE_QUOTES.sub(r"\1", match[part_kind]) if part_kind == "double" else match[part_kind]
            )
        elif parts:
            tokens.append("".join(parts))
            parts = []
            if len(tokens) > LINE_WORDS_MAX:
                raise LanguageError(
                    f"the line has more than {LINE_WORDS_MAX} words", remedy="split it into several objects"
                )
    return [*tokens, "".join(parts)] if parts else tokens


def tokenize_arguments(arguments: Sequence[str]) -> list[str]:
    """Convert command-line arguments to tokens.

    The Unix shell has already removed one level of quotes. These arguments therefore stay one token, without further
    unquoting:

    - an argument that contains whitespace, since the user must have quoted it;
    - an XPath, whose predicates need their quotes;
    - a value with a lone apostrophe inside it.
    """
    tokens: list[str] = []
    for argument in arguments:
        text, _ = normalize_typography(argument)
        if not text or not _BLANKS.isdisjoint(argument) or _XPATH.match(text) or _has_lone_apostrophe(text):
            tokens.append(text)
        else:
            tokens += split_line(text, is_argument=True)
    return tokens


def _has_lone_apostrophe(text: str) -> bool:
    """Return whether the text's only quotation mark is inside a word, as in `password=it's`."""
    return len(_QUOTES.findall(text)) == 1 and _QUOTE_INSIDE_WORD.search(text) is not None


def check_line_count(text: str) -> None:
    """Raise LanguageError if the text has too many lines to be a script. Call this before any other processing of the
    text.
    """
    if text.count("\n") > LINES_MAX:
        raise LanguageError(
            f"there are more than {LINES_MAX} lines", remedy="name the right file, or give them in parts"
        )


def logical_lines(text: str) -> Iterator[LogicalLine]:
    """Yield the non-empty logical lines. Comments are attached to the line that follows them; those at the end are
    dropped.
    """
    comments: list[str] = []
    pieces: list[str] = []
    first_line_number = 0
    for number, raw_line in enumerate(text.splitlines(), 1):
        line = raw_line.rstrip()
        if not pieces:
            if not line.strip():
                continue
            if line.lstrip().startswith("#"):
                comments.append(line.strip())
                continue
            first_line_number = number
        if line.endswith("\\"):
            content = line.rstrip("\\")
            pieces.append(content.rstrip() if not pieces else content.strip())
            continue
        pieces.append(line if not pieces else line.strip())
        logical_line = " ".join(piece for piece in pieces if piece)
        if logical_line:
            yield LogicalLine(number=first_line_number, text=logical_line, comments=tuple(comments))
        comments, pieces = [], []
    logical_line = " ".join(piece for piece in pieces if piece)
    if logical_line:
        yield LogicalLine(number=first_line_number, text=logical_line, comments=tuple(comments))


def quote_value(value: str) -> str:
    """Return a value for display, in double quotes unless it consists only of letters, digits and `_.+-`."""
    if _UNQUOTED_VALUE.fullmatch(value) and ":" not in value:
        return value
    escaped = value.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


def quote_if_needed(text: str) -> str:
    """Return a token that is not a value (such as an id or a pattern) for display, quoted only if necessary."""
    return quote_value(text) if not text or any(c.isspace() or c in "\"'\\" for c in text) else text


class TokenCursor:
    """The tokens of a line, which a parser consumes one by one. `command` is the first token and prefixes error
    messages.
    """

    def __init__(self, tokens: Sequence[str]) -> None:
        self.command = tokens[0] if tokens else ""
        self._tokens = list(tokens)
        self._position = 1

    def __len__(self) -> int:
        return len(self._tokens) - self._position

    def peek(self, ahead: int = 0) -> str | None:
        position = self._position + ahead
        return self._tokens[position] if position < len(self._tokens) else None

    def take(self, expected: str) -> str:
        """Consume and return the next token. At the end of the line, raise LanguageError saying that `expected` is
        missing.
        """
        token = self.peek()
        if token is None:
            raise self.error(f"{expected} is missing at the end of the line")
        self._position += 1
        return token

    def take_if(self, predicate: Callable[[str], bool]) -> str | None:
        token = self.peek()
        if token is not None and predicate(token):
            self._position += 1
            return token
        return None

    def is_at(self, *names: str) -> bool:
        """Return whether the next token is one of these keywords, ignoring case and a trailing colon."""
        return (self.peek() or "").lower().removesuffix(":") in names

    def take_keyword(self, *names: str) -> str | None:
        """Consume the next token if it is one of these keywords, and return the keyword. Otherwise return None."""
        return self.take("a keyword").lower().removesuffix(":") if self.is_at(*names) else None

    def take_open_brace(self) -> bool:
        """Consume a `{` if it comes next, and return whether it did.

        If the brace or its matching `}` is attached to a token, it is split off first.
        """
        first_token = self.peek()
        if first_token is None or not first_token.startswith("{"):
            return False
        end = self._find_closing_brace()
        if end is None:
            if first_token != "{":
                return False
        elif self._tokens[end] != "}":
            self._tokens[end : end + 1] = [self._tokens[end][:-1], "}"]
        if self._tokens[self._position] != "{":
            self._tokens[self._position] = self._tokens[self._position][1:]
        else:
            self._position += 1
        return True

    def _find_closing_brace(self) -> int | None:
        """Return the index of the token that closes the upcoming brace, or None.

        A token with whitespace or quotes was quoted, so its braces are literal.
        """
        for position in range(self._position, len(self._tokens)):
            text = self._tokens[position][1:] if position == self._position else self._tokens[position]
            if (
                text.endswith("}")
                and text.count("}") > text.count("{")
                and not any(c.isspace() or c in "\"'" for c in text)
            ):
                return position
        return None

    def take_braced(self) -> list[str] | None:
        """Consume and return the tokens between `{` and `}`, or return None if no brace comes next."""
        if not self.take_open_brace():
            return None
        tokens = []
        while (text := self.take("the closing }")) != "}":
            tokens.append(text)
        return tokens

    def take_rest(self) -> list[str]:
        remaining = self._tokens[self._position :]
        self._position = len(self._tokens)
        return remaining

    def expect_end(self) -> None:
        """Raise LanguageError if any tokens are left."""
        token = self.peek()
        if token is not None:
            raise self.error("cannot be understood here", near=token)

    def require_tokens(self, count: int, usage: str) -> None:
        if len(self) < count:
            raise self.error(f"needs more arguments: {self.command} {usage}")

    def error(self, message: str, *, near: str | None = None, remedy: str = "") -> LanguageError:
        return LanguageError(f"{self.command}: {message}", near=near, remedy=remedy)


def did_you_mean(name: str, known_names: Iterable[str]) -> str:
    return in_words(spelling_hint(name, known_names))
