"""The colours of the reports of `prove`, `drill`, `explain` and others, and of error messages.

The rules are applied to finished lines on their way to a terminal. They only emphasize words that carry the meaning by
themselves. `status`, `links` and `doctor` colour their own output.
"""

from __future__ import annotations

import functools

from quorate.tools.command_line.terminal import (
    BOLD,
    BOLD_RED,
    GREEN,
    RED,
    YELLOW,
    ColourRule,
    colourize,
    make_colour_rule,
)

# The key is a subcommand, for its standard output, or "errors" for the standard error of all of them.
_PATTERNS: dict[str, tuple[tuple[str, str], ...]] = {
    "errors": (
        (r"^(?:[Ee]rror|quorate):", BOLD_RED),
        (r"^[Ww]arning:", YELLOW),
    ),
    "prove": (
        (r"^UNSAFE +(none):", GREEN),
        (r"^(?:UNSAFE|ALL DOWN|STAYS DOWN|FENCING)\b", BOLD_RED),
        (r"^(?:AT RISK|MEMORY|MAINTENANCE|not simulated)\b", YELLOW),
        (r"^ +(do:)", BOLD),
        (r"^ *(\d[\d.]* s)  ", BOLD),
    ),
    "drill": (
        (r"^(?:CANNOT START|NOT READY)\b", BOLD_RED),
        (r"^(?:MAY FAIL|NOT CHECKED|PERHAPS|UNKNOWN)\b", YELLOW),
        (r"^READY\b", GREEN),
        (r"^(?:takeover|failover|return)(?=  )", BOLD),
    ),
    "explain": (
        (r"^\S+: (was .*|has FAILED .*)", RED),
        (r"^\S+: is (Stopped)$", RED),
        (r"^\S+: (is .*, will be .*|is starting .*)", YELLOW),
        (r"^\S+: is ((?:Started|Promoted|Unpromoted) on (?!.*, will be ).*)", GREEN),
        (r"^\S+  +(has failed|does not run|is blocked|was\b[^:]*)", RED),  # the list of all resources
        (r"^\S+  +(is starting|is stopping|is stopped on purpose|runs\b.*(?:not everywhere|has failed|:))", YELLOW),
        (r"^\S+  +(runs\b.*)", GREEN),
        (r"^\S+ (has been (?:down|in an unknown state)) for ", BOLD_RED),
        (r"^Incident .*(NOT OVER)", BOLD_RED),
        (r"^(?:Unavailable|Cause|Change|Then|Now|Next|Also|Note):", BOLD),
        (r"^What would change .*:$", BOLD),
    ),
    "check": (
        (r"^warning:", YELLOW),
        (r"^usable\b", YELLOW),
        (r"^fine$", GREEN),
    ),
}


def add_colour(text: str, key: str) -> str:
    """Return the text coloured by the rules for `key`. Most subcommands have none."""
    return colourize(text, _colour_rules(key))


@functools.cache
def _colour_rules(key: str) -> tuple[ColourRule, ...]:
    return tuple(make_colour_rule(pattern, style) for pattern, style in _PATTERNS.get(key, ()))
