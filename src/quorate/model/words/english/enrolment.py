"""Errors in an invitation code, or in the settings file that comes with it."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # invalid characters
    "no-letter": "{letters:spaced} cannot occur in a code; type it as `quorate invite` shows it",
    "code-length": "the code has {count} letters and digits instead of {wanted}; type all of it",
    "no-line-of-node": "`node = ...` is not on a line of its own",
    "other-form": 'line {line} is not of the form `{key} = "..."`',
}
