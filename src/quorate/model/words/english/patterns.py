"""Reasons why a regular expression is invalid or not supported."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "at": "character {place}: {problem}",
    "too-long": "it is longer than {most} characters",
    # after repetitions are expanded
    "too-large": "it is too large: it expands to more than {most} characters",
    "not-open": "this ) has no matching (",  # an unmatched closing parenthesis
    "group-open": "this ( is not closed",
    "of-perl": "(? is Perl syntax; only POSIX regular expressions are supported",
    "too-deep": "more than {most} nested parentheses",
    "backslash-last": "there is nothing after the last backslash",
    "group-again": "\\{number} (a back-reference) is not supported",
    "anchor-repeated": "there is nothing to repeat before this",
    "nothing-repeated": "there is nothing to repeat before this {mark}",
    "repeated-often": "more than {most} repetitions",
    "times-turned": "{{{least},{most}}} ends before it begins",  # reversed bounds
    "bracket-open": "this [ is not closed",
    "no-class": "[:{name}:] is not a character class; the classes are {classes:row}",
    "no-character": "[{mark}{name}{mark}] is not a single character",
    "no-mark": "this has no closing {mark}",
    "range-turned": "the range {first}-{last} ends before it begins",  # a reversed range
}
