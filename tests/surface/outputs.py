"""Compares the codes that two checkouts emit in the same situations. `emitted_codes` prints them."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple


class Emission(NamedTuple):
    """A code at one place of a document, in one situation."""

    situation: str
    path: str
    code: str


def find_losses(released: Iterable[str], current: Iterable[str]) -> list[Emission]:
    """Return the released emissions that are missing, or that lack one of their fields."""
    offered = _parse_fields(current)
    return [key for key, fields in _parse_fields(released).items() if key not in offered or fields - offered[key]]


def _parse_fields(lines: Iterable[str]) -> dict[Emission, set[str]]:
    fields = defaultdict(set)
    for situation, path, messages in (line.split("\t") for line in lines):
        for code, *names in (re.findall("[^(),]+", message) for message in messages.split()):
            fields[Emission(situation, path, code)].update(names)
    return fields
