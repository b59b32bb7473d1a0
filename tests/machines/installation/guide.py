"""Extract the steps from a page in docs/: which commands to run, and on which machine.

A step is an item of a numbered list. Its commands are the lines of its code block. If it has no block, its command is
the first inline code that has arguments. The text names the machine ("On `n1`", "on both machines", "on a cluster
node"). A step that names none runs where the previous one did.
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
_FENCED = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
_CODE = re.compile(r"`([^`]+)`")
_MACHINE = re.compile(rf"\bon ({BOTH}|{MEMBER}|`(\w+)`)", re.IGNORECASE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    number: int
    machine: str
    commands: tuple[str, ...]


def steps(text: str, heading: str) -> list[Step]:
    """Return the steps of the numbered list under `heading`. Raise `ValueError` if there are none."""
    _, found, rest = text.partition(f"\n## {heading}\n")
    items = _ITEM.split(rest.partition("\n## ")[0])[1:]
    if not found or not items:
        raise ValueError(f"there are no steps under `## {heading}`")
    return list(_steps(list(zip(items[::2], items[1::2], strict=True))))


def _steps(items: Sequence[tuple[str, str]]) -> Iterator[Step]:
    machine = ""
    for number, text in items:
        item = re.split(r"\n(?=\S)", text)[0]  # unindented text is no longer part of the list
        if match := _MACHINE.search(item):
            machine = match[2] or match[1]
        yield Step(number=int(number), machine=machine, commands=tuple(_commands(item)))


def _commands(text: str) -> list[str]:
    if block := _BLOCK.search(text):
        return textwrap.dedent(block[1]).replace("\\\n", "").splitlines()
    return [code for code in _CODE.findall(text) if re.match(r"[\w-]+ ", code)][:1]


def code_blocks(text: str, heading: str, language: str = "") -> list[str]:
    """Return the code blocks of one language under `heading`. Raise `ValueError` if there are none."""
    section = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    blocks = [textwrap.dedent(block) for _, name, block in _FENCED.findall(section) if name == language]
    if not blocks:
        raise ValueError(f"there is no {language or 'plain'} code block under `## {heading}`")
    return blocks


def put(command: str, values: Mapping[str, str]) -> str:
    """Replace each whole word in `command` that is a key of `values`. All are replaced in a single pass."""
    words = "|".join(re.escape(word) for word in sorted(values, key=len, reverse=True))
    return re.sub(rf"(?<![\w.])(?:{words})(?![\w]|\.\d)", lambda word: values[word[0]], command)
