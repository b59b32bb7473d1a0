"""Formats what a resource or fence agent wrote to standard error and to its log: as log lines, and as a short failure
reason for the status display.

It decides which lines can be the cause of a failure, how much of them is shown, and how they are made safe for a
terminal. A reason is either plain text or a localized message (`LocalizedText`).

Source: the output of `ocf-shellfuncs` of resource-agents and of the library of fence-agents (both 4.12).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.sentences import LocalizedText, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words

from .excerpts import ELLIPSIS, damages_name, select_words

REASON_CHARACTERS_MAX = 200  # The length of an exit reason. It must fit an error with a file name and line.
EXCERPT_CHARACTERS_MIN = 80  # The space for the last output lines, however long the agent's own reason is.
LOG_LINES_MAX = 100  # Per run of an agent.
LOG_CHARACTERS_MAX = 1_000  # Per line.
_EXIT_REASON_PREFIX = "ocf-exit-reason:"
_TIMESTAMP = lazy_pattern(r"^\d{4}[-/]\d\d[-/]\d\d[ T][\d:,.]+Z? ")
_LEVEL = lazy_pattern(r"^(CRIT|CRITICAL|ERROR|WARN|WARNING|NOTICE|INFO|DEBUG):(?:root:)? ?(?:Failed: )?")
_ERROR_LEVELS = ("CRIT", "CRITICAL", "ERROR")
# The heading of a Python warning or traceback. The indented lines after it are source code.
_HEADING = lazy_pattern(r"^(?:\S.*:\d+: \w*Warning: |Traceback \(most recent call last\):)")
# A warning for the agent's developers, with its line of source code.
_DEPRECATION = lazy_pattern(r"(?m)^\S+:\d+: (?:\w*Deprecation|Syntax|Future|Resource)Warning: .*(?:\n  .*)?")
# Lines that never explain a failure. A fence agent writes the first on every run, because the cluster passes options
# that it does not know (`nodeid`). The second is the last line of its usage text. The third is about a system
# user without a home directory.
_NOISE = (
    "Parse error: Ignoring unknown option ",
    "Please use '-h' for usage",
    "runuser: warning: cannot change directory to /nonexistent",
)
# The words with which programs and strerror(3) report an error. They do not count within a path or an option, such as
# `error.log`.
_ERROR_WORDS = lazy_pattern(
    r"(?i)(?<![\w/.=-])(?:can't|cannot|can not|could not|couldn't|unable to|failed|failure|fatal|panic|emerg|errors?"
    r"|[\w.]+(?:error|exception):|denied|refused|invalid|illegal|unknown|unexpected|expecting|missing|corrupt(?:ed)?|no such"
    r"|no space|no route|out of memory|too many|timed out|unreachable"
    r"|not (?:found|permitted|supported)|does not exist|already in use|read-only file|line \d+:)(?![\w/=-]|\.\w)"
)
_CONTEXT_CHARACTERS = 40  # The characters around such a word that show what it refers to.


def reports_error(line: str) -> bool:
    return _ERROR_WORDS.search(line) is not None


def printable_lines(error_output: str) -> list[str]:
    """Return the non-empty lines of an agent's error output, with control characters replaced by question marks."""
    collapsed_lines = (" ".join(line.split()) for line in error_output.splitlines())
    return [replace_unprintable(line) for line in collapsed_lines if line]


def replace_unprintable(text: str) -> str:
    return "".join(character if character.isprintable() else "?" for character in text)


def log_lines(error_output: str) -> list[str]:
    """Return the last distinct lines of one run for the log. If some are omitted, a first line says how many."""
    all_lines = list(dict.fromkeys(printable_lines(_DEPRECATION.sub("", error_output))))
    omitted_count = len(all_lines) - LOG_LINES_MAX
    shown_lines = [shorten(line, LOG_CHARACTERS_MAX) for line in all_lines[-LOG_LINES_MAX:]]
    return [f"({omitted_count} earlier lines are left out)", *shown_lines] if omitted_count > 0 else shown_lines


def without_timestamp(line: str) -> str:
    return _TIMESTAMP.sub("", line)


def candidate_lines(error_output: str) -> tuple[list[str], list[str]]:
    """Return the lines that the agent logged as errors, and its other lines, without timestamps and without the noise
    of every run.
    """
    error_lines: list[str] = []
    other_lines: list[str] = []
    for line in dict.fromkeys(printable_lines("\n".join(_without_source(error_output)))):
        text = _TIMESTAMP.sub("", line)
        level = _LEVEL.match(text)
        text = _TIMESTAMP.sub("", text[level.end() :]) if level is not None else text
        if text and not text.startswith((_EXIT_REASON_PREFIX, *_NOISE)):
            (error_lines if level is not None and level[1] in _ERROR_LEVELS else other_lines).append(text)
    return error_lines, other_lines


def _without_source(error_output: str) -> Iterator[str]:
    """Yield the lines of an error output without Python's warnings and traceback headings, and without the source lines
    below them.
    """
    is_below_heading = False
    for line in error_output.splitlines():
        if is_below_heading and line[:1].isspace():
            continue
        is_below_heading = _HEADING.match(line) is not None
        if not is_below_heading:
            yield line


def likeliest_cause(error_output: str) -> str:
    """Return the line that best explains why the agent failed, or "" if there is none."""
    error_lines, other_lines = candidate_lines(error_output)
    return (error_lines or other_lines or [""])[-1]


def full_reason(reason: LocalizedText, code: int | None, error_output: str) -> LocalizedText:
    """Return the failure reason for the status display.

    It consists of the agent's own exit reason, the exit code if `code` is given, and as many of the last output lines
    as fit. Lines that were logged as errors come first.
    """
    parts = [reason] if reason else []
    if code is not None:
        parts.append(say("reasons.exit-code", code=code))
    reason_text = " ".join(in_words(reason).split())  # The lines have their spaces collapsed too.
    width = max(REASON_CHARACTERS_MAX - sum(len(f"{in_words(part)}; ") for part in parts), EXCERPT_CHARACTERS_MIN)
    excerpt = ""
    for group in candidate_lines(error_output):
        width -= len(f"{excerpt}; ") if excerpt else 0
        excerpt = _most_relevant_text(
            [line for line in group if line not in reason_text], width, may_shorten=not excerpt
        )
        parts += [excerpt] if excerpt else []
    plain_parts = [part for part in parts if isinstance(part, str)]
    return (
        "; ".join(plain_parts)
        if len(plain_parts) == len(parts)
        else parts[0]
        if len(parts) == 1
        else say("reasons.several", reasons=tuple(parts))
    )


def _most_relevant_text(output_lines: Sequence[str], width: int, *, may_shorten: bool) -> str:
    """Return the last lines that fit. If that would omit lines with an error, prefer those.

    Many programs print a banner before the error, and advice after it.
    """
    last_text = _last_lines(output_lines, width, may_shorten=may_shorten)
    error_lines = [line for line in output_lines if _ERROR_WORDS.search(line)]
    if len(output_lines) < 2 or all(line in last_text for line in error_lines):
        return last_text
    text = "; ".join(error_lines)
    if len(text) > width:
        return shorten(text, width) if may_shorten else _last_lines(error_lines, width, may_shorten=False)
    return (
        f"{text}; {output_lines[-1]}"
        if output_lines[-1] not in error_lines and len(f"{text}; {output_lines[-1]}") <= width
        else text
    )


def _last_lines(output_lines: Sequence[str], width: int, *, may_shorten: bool) -> str:
    """Return the last line, shortened if that is needed and `may_shorten` allows it, with as many preceding lines as
    fit.
    """
    joined = ""
    for line in reversed(output_lines):
        candidate = f"{line}; {joined}" if joined else shorten(line, width) if may_shorten else line
        if len(candidate) > width:
            break
        joined = candidate
    return joined


def without_middle(text: str, width: int) -> str:
    """Cut a text to `width` characters by removing its middle.

    Do not change how this cuts. The result is stored in the cluster's replicated state, so nodes with different
    releases must compute the same text.
    """
    if len(text) <= width:
        return text
    kept_length = width - len(ELLIPSIS)
    return text[: kept_length - kept_length // 2] + ELLIPSIS + text[-(kept_length // 2) :]


def shorten(text: str, width: int) -> str:
    """Cut a text to `width` characters.

    Usually the middle is removed, because a message starts with what failed and ends with why. But `ocf_run` joins all
    output of a program into one line, so the error may be in the middle. The text around that error is then kept. The
    beginning and the end are kept only if they report an error too. A path or a quoted name near an error
    stays whole if it fits.
    """
    if len(text) <= width:
        return text
    error_offsets = [match.start() for match in _ERROR_WORDS.finditer(text)]
    excerpt = _cut_around_error(text, width, error_offsets)
    if damages_name(text, excerpt, error_offsets):
        return select_words(text, width, error_offsets) or excerpt
    return excerpt


def _cut_around_error(text: str, width: int, error_offsets: Sequence[int]) -> str:
    kept_length = width - len(ELLIPSIS)
    head, tail = kept_length - kept_length // 2, kept_length // 2
    middle_offsets = [
        start for start in error_offsets if head - min(_CONTEXT_CHARACTERS, head // 2) < start < len(text) - tail
    ]
    if not middle_offsets or width < 2 * _CONTEXT_CHARACTERS:
        return without_middle(text, width)
    return _excerpt(
        text,
        width,
        middle_offsets[0],
        has_head=error_offsets[0] < middle_offsets[0],
        has_tail=error_offsets[-1] > middle_offsets[-1],
    )


def _excerpt(text: str, width: int, error_at: int, *, has_head: bool, has_tail: bool) -> str:
    """Return the part of a text around an error. The beginning and the end, if they are included, get a quarter of
    `width` each. A beginning that lies near the error is joined with it, so that a path between them stays whole.
    """
    quarter = width // 4
    head, tail = text[:quarter] if has_head else "", text[-quarter:] if has_tail else ""
    length = width - len(head) - len(tail) - 2 * len(ELLIPSIS)
    start = max(0, error_at - min(_CONTEXT_CHARACTERS, length // 3))
    if text[error_at].isupper() and text[error_at + 1].islower():  # A sentence begins here.
        start = error_at
    elif start:
        start = text.find(" ", start, error_at) + 1 or start
    if has_head and error_at + _CONTEXT_CHARACTERS <= len(head) + length:
        start = min(start, len(head) + len(ELLIPSIS))
    start = min(start, len(text) - len(tail) - length)
    end = start + length
    before = text[:start] if start <= len(head) + len(ELLIPSIS) else (head + ELLIPSIS).lstrip()
    after = text[end:] if len(text) - end <= len(tail) + len(ELLIPSIS) else (ELLIPSIS + tail).rstrip()
    return before + text[start:end] + after
