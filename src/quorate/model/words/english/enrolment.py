"""Errors while a new node joins the cluster with the one-time code that `quorate invite` prints.

The first two are about the code as typed. The others are about the quorate.toml that the new node receives.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # invalid characters
    "no-letter": "{letters:spaced} cannot occur in a code; type it as `quorate invite` shows it",
    "code-length": "the code has {count} letters and digits instead of {wanted}; type all of it",
    "no-line-of-node": "`node = ...` is not on a line of its own",
    "other-form": 'line {line} is not of the form `{key} = "..."`',
}
