"""The steps of a page in docs/: which commands it tells to type, and on which machine.

A step is an item of a numbered list. Its commands are the lines of its code block. Without a block it is the first command in its text that
has a space. Machines are named in the text ("On `n1`", "on both machines", "on a cluster node"); a step that names none goes on where the
former was.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

DOCS = Path(__file__).resolve().parents[3] / "docs"
BOTH, MEMBER = "both", "a cluster node"

_ITEM = re.compile(r"^(\d+)\. ", re.MULTILINE)
_BLOCK = re.compile(r"^ *```\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
_CODE = re.compile(r"`([^`]+)`")
_PLACE = re.compile(rf"\bon ({BOTH}|{MEMBER}|`(\w+)`)", re.IGNORECASE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    number: int
    machine: str
    commands: tuple[str, ...]


def steps(text: str, heading: str) -> list[Step]:
    """Of the numbered list under `heading`. Raises ValueError without any."""
    _, found, rest = text.partition(f"\n## {heading}\n")
    items = _ITEM.split(rest.partition("\n## ")[0])[1:]
    if not found or not items:
        raise ValueError(f"there are no steps under `## {heading}`")
    return list(_steps(list(zip(items[::2], items[1::2], strict=True))))


def _steps(items: Sequence[tuple[str, str]]) -> Iterator[Step]:
    machine = ""
    for number, text in items:
        own = re.split(r"\n(?=\S)", text)[0]  # what follows the list is not indented
        if place := _PLACE.search(own):
            machine = place[2] or place[1]
        yield Step(number=int(number), machine=machine, commands=tuple(_commands(own)))


def _commands(text: str) -> list[str]:
    if block := _BLOCK.search(text):
        return textwrap.dedent(block[1]).replace("\\\n", "").splitlines()
    return [code for code in _CODE.findall(text) if re.match(r"[\w-]+ ", code)][:1]


def put(command: str, values: Mapping[str, str]) -> str:
    """The command for real machines: whole words of `values` replaced, all at once."""
    words = "|".join(re.escape(word) for word in sorted(values, key=len, reverse=True))
    return re.sub(rf"(?<![\w.])(?:{words})(?![\w]|\.\d)", lambda word: values[word[0]], command)
