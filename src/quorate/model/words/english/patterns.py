"""Why a text is no regular expression, or none that may be used."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "at": "character {place}: {problem}",
    "too-long": "it is longer than {most} characters",
    "too-large": "it is too large: it stands for more than {most} characters",
    "not-open": "there is no ( for this )",
    "group-open": "this ( is not closed",
    "of-perl": "(? is of Perl's regular expressions; those of POSIX are understood here",
    "too-deep": "more than {most} parentheses inside each other",
    "backslash-last": "there is nothing after the last backslash",
    "group-again": "\\{number} (what a group found, once more) is not supported",
    "anchor-repeated": "there is nothing to repeat before this",
    "nothing-repeated": "there is nothing to repeat before this {mark}",
    "repeated-often": "more than {most} repetitions of the same",
    "times-turned": "{{{least},{most}}} ends before it begins",
    "bracket-open": "this [ is not closed",
    "no-class": "[:{name}:] is no class; there are {classes:row}",
    "no-character": "[{mark}{name}{mark}] is no single character",
    "no-mark": "there is no {mark} for this",
    "range-turned": "the range {first}-{last} ends before it begins",
}
