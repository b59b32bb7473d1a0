"""The keys of `crm_mon` while it refreshes its screen: each switches a part of the display. Source: Pacemaker's crm_mon 3.

Only `q` is quorate's own: it ends the command.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from .options import FENCING, SUMMARY, Shown

HELP, END = "?", "q"
_FENCE_LEVELS = 4


class Key(msgspec.Struct, frozen=True):
    """A key that switches a part of the display. `letter` is also the short option for the same part."""

    letter: str
    is_on: Callable[[Shown], bool]
    press: Callable[[Shown], None]


def _section(letter: str, name: str) -> Key:
    def press(shown: Shown) -> None:
        shown.sections ^= {name}

    return Key(letter, lambda shown: shown.has(name), press)


def _switch(letter: str, field: str) -> Key:
    def press(shown: Shown) -> None:
        setattr(shown, field, not getattr(shown, field))

    return Key(letter, lambda shown: bool(getattr(shown, field)), press)


def _operations(shown: Shown) -> None:
    shown.sections ^= {"operations"}
    shown.timing = shown.timing and shown.has("operations")


def _timing(shown: Shown) -> None:
    shown.timing = not shown.timing
    if shown.timing:
        shown.sections.add("operations")


def _headers(shown: Shown) -> None:
    """All or none."""
    if shown.sections & SUMMARY:
        shown.sections -= SUMMARY
    else:
        shown.sections |= SUMMARY


def _fencing(shown: Shown) -> None:
    """One level more; after the last one none."""
    shown.fence_level = (shown.fence_level + 1) % _FENCE_LEVELS
    shown.sections |= FENCING


KEYS = (
    _section("c", "tickets"),
    _section("f", "failcounts"),
    _switch("n", "by_node"),
    Key("o", lambda shown: shown.has("operations"), _operations),
    _switch("r", "inactive"),
    Key("t", lambda shown: shown.timing, _timing),
    _section("A", "attributes"),
    _section("L", "bans"),
    Key("D", lambda shown: not shown.sections & SUMMARY, _headers),
    _switch("R", "detail"),
    _switch("b", "brief"),
    Key("m", lambda shown: shown.fence_level > 0, _fencing),
)
_BY_LETTER = {key.letter: key for key in KEYS}


def press(shown: Shown, letter: str) -> bool:
    """Switch what a key switches. False for a key that switches nothing."""
    key = _BY_LETTER.get(letter)
    if key is not None:
        key.press(shown)
    return key is not None


def help_page(shown: Shown, texts: dict[str, str]) -> str:
    """The page that lists the keys. `texts`: what each short option is for."""
    lines = ["Display option change mode", ""]
    for key in KEYS:
        mark = str(shown.fence_level) if key.letter == "m" else "*" if key.is_on(shown) else " "
        lines.append(f"{mark} {key.letter}: \t{texts[key.letter]}")
    return "\n".join([*lines, "", "Toggle fields via field letter, type any other key to return (q ends crm_mon)", ""])
