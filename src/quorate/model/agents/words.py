"""What an agent wrote to standard error and to its log, for people: as lines for a log, and as the few words that a status has room for.

Decided here: which lines can be the cause of a failure, how much of them is shown, and how they are made safe for a terminal.
Source: what `ocf-shellfuncs` of resource-agents and the library of fence-agents (both 4.12) write.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

REASON_ROOM = 200  # of an exit reason: a mistake in a file is told with the file and the line
ADDED_ROOM = 80  # for the last lines, however long the agent's own reason is
LOG_LINES_MAX = 100  # of one run
LOG_CHARACTERS_MAX = 1_000  # of a line
_OWN_REASON = "ocf-exit-reason:"
_CUT = " ... "
_STAMP = lazy_pattern(r"^\d{4}[-/]\d\d[-/]\d\d[ T][\d:,.]+Z? ")
_LEVEL = lazy_pattern(r"^(CRIT|CRITICAL|ERROR|WARN|WARNING|NOTICE|INFO|DEBUG):(?:root:)? ?(?:Failed: )?")
_ERRORS = ("CRIT", "CRITICAL", "ERROR")
# What follows, further in, are lines of source.
_HEADING = lazy_pattern(r"^(?:\S.*:\d+: \w*Warning: |Traceback \(most recent call last\):)")
# Written at every run: the cluster gives a fence agent options that it does not know (`nodeid`). And the last line of its usage.
_NOISE = ("Parse error: Ignoring unknown option ", "Please use '-h' for usage")


def lines(errors: str) -> list[str]:
    """The lines of an agent's error output, without empty ones; what a terminal would obey becomes a question mark."""
    found = (" ".join(line.split()) for line in errors.splitlines())
    return ["".join(c if c.isprintable() else "?" for c in line) for line in found if line]


def for_log(errors: str) -> list[str]:
    """The last lines of one run; the first one says how many were left out."""
    found = lines(errors)
    left_out = len(found) - LOG_LINES_MAX
    shown = [shortened(line, LOG_CHARACTERS_MAX) for line in found[-LOG_LINES_MAX:]]
    return [f"({left_out} earlier lines are left out)", *shown] if left_out > 0 else shown


def causes(errors: str) -> tuple[list[str], list[str]]:
    """What the agent has called an error, and its other lines; without times, and without what it writes at every run."""
    named: list[str] = []
    others: list[str] = []
    for line in dict.fromkeys(lines("\n".join(_without_source(errors)))):
        text = _STAMP.sub("", line)
        level = _LEVEL.match(text)
        text = _STAMP.sub("", text[level.end() :]) if level is not None else text
        if text and not text.startswith((_OWN_REASON, *_NOISE)):
            (named if level is not None and level[1] in _ERRORS else others).append(text)
    return named, others


def _without_source(errors: str) -> Iterator[str]:
    """The lines of an error output without Python's warnings, and the lines of source below them and below its errors."""
    is_below = False
    for line in errors.splitlines():
        if is_below and line[:1].isspace():
            continue
        is_below = _HEADING.match(line) is not None
        if not is_below:
            yield line


def likeliest(errors: str) -> str:
    """The one line that says best why the agent failed; "" for none."""
    named, others = causes(errors)
    return (named or others or [""])[-1]


def in_full(reason: Said, code: int | None, errors: str) -> Said:
    """The agent's own reason, its exit code where that must be said, and as many of its last lines as there is room for: errors first."""
    parts = [reason] if reason else []
    if code is not None:
        parts.append(say("reasons.exit-code", code=code))
    before = in_words(reason)
    room = max(REASON_ROOM - len("; ".join(map(in_words, parts))), ADDED_ROOM)
    added = ""
    for found in causes(errors):
        room -= len(f"{added}; ") if added else 0
        added = _last([line for line in found if line not in before], room, may_cut=not added)
        parts += [added] if added else []
    words = [part for part in parts if isinstance(part, str)]
    return "; ".join(words) if len(words) == len(parts) else parts[0] if len(parts) == 1 else say("reasons.several", reasons=tuple(parts))


def _last(said: Sequence[str], room: int, *, may_cut: bool) -> str:
    """The last line, shortened if it must be and may, and those before it that fit."""
    found = ""
    for line in reversed(said):
        longer = f"{line}; {found}" if found else shortened(line, room) if may_cut else line
        if len(longer) > room:
            break
        found = longer
    return found


def shortened(text: str, room: int) -> str:
    """The text cut to `room` characters. Its middle goes: what failed stands at the beginning of a message, why at its end."""
    if len(text) <= room:
        return text
    kept = room - len(_CUT)
    return text[: kept - kept // 2] + _CUT + text[-(kept // 2) :]
