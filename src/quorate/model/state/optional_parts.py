"""The optional features of the cluster daemon, and the private node attribute that lists the disabled ones.

If such a feature ("part"), for example alerts, hits an internal error, the daemon disables it instead of crashing. The
node's services keep running.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal, get_args

from quorate.model.sentences import Sentence, say

OptionalPart = Literal["updates", "usage", "recording", "events", "alerts", "addresses", "incidents"]
OPTIONAL_PARTS: tuple[OptionalPart, ...] = get_args(OptionalPart)
ATTRIBUTE = "#disabled-parts"
LOG_CODE = "part-disabled"  # the code in the log; its fields are `part` and `error`
ERROR_CHARACTERS_MAX = 200
# For each part, a translatable message that says what stops working without it.
_EFFECTS: dict[OptionalPart, Sentence] = {
    "updates": say("manager.without-updates"),
    "usage": say("manager.without-usage"),
    "recording": say("manager.without-recording"),
    "events": say("manager.without-events"),
    "alerts": say("manager.without-alerts"),
    "addresses": say("manager.without-addresses"),
    "incidents": say("manager.without-incidents"),
}


def encode_parts(parts: Iterable[str]) -> str | None:
    """Return the value of the attribute, or None if no part is disabled."""
    return " ".join(sorted(parts)) or None


def decode_parts(value: str | None) -> tuple[OptionalPart, ...]:
    """Return the parts that a value of the attribute names. Other words are ignored."""
    names = (value or "").split()
    return tuple(part for part in OPTIONAL_PARTS if part in names)


def format_parts(node: str, parts: Iterable[OptionalPart]) -> Iterator[Sentence]:
    """Describe a node's disabled parts for the status."""
    for part in parts:
        yield say("manager.part-disabled", node=node, part=part, effect=_EFFECTS[part])


def format_error(error: BaseException) -> str:
    """Return one line of ASCII that says what was raised, and where.

    The message is left out, because it can quote a password.
    """
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    if trace is None:
        return type(error).__name__
    code = trace.tb_frame.f_code
    line = f"{type(error).__name__} in {code.co_name} ({code.co_filename.rpartition('/')[2]}:{trace.tb_lineno})"
    return line.encode("ascii", "backslashreplace").decode()[:ERROR_CHARACTERS_MAX]
