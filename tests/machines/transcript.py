"""Read a page of the manual as a transcript: which commands a reader runs, where, and what they print.

Each `sh` block holds commands. The last machine that the text before it names ("On `n1`", "on both nodes", "On all
nodes,") runs them. If the text names none, the previous block's machine does. A `text` block directly below an `sh`
block is its output.
"""

from __future__ import annotations

import re
import textwrap
from dataclasses import dataclass

BOTH = "both"

_BLOCK = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
_HEADING = re.compile(r"^#+ (.*)$", re.MULTILINE)
_MACHINE = re.compile(rf"\bon\s+(?:({BOTH}\b|all\s+nodes,)|`([\w-]+)`)", re.IGNORECASE)
# A number that is not part of a name such as `n1`, or the names in a date, differ from run to run.
_VARIABLE = re.compile(
    r"(?<![A-Za-z\d])\d+(?:\.\d+)?|\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) (?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Block:
    heading: str
    machine: str
    script: str
    output: str


def read_transcript(page: str) -> list[Block]:
    """Return the page's command blocks in their order."""
    blocks = []
    matches = list(_BLOCK.finditer(page))
    heading, machine, position = "", "", 0
    for match, following in zip(matches, [*matches[1:], None], strict=False):
        prose, position = page[position : match.start()], match.end()
        heading = [heading, *_HEADING.findall(prose)][-1]
        machine = [machine, *(BOTH if both else name for both, name in _MACHINE.findall(prose))][-1]
        if match[2] != "sh":
            continue
        output = ""
        if following and following[2] == "text" and not page[position : following.start()].strip():
            output = textwrap.dedent(following[3])
        blocks.append(Block(heading=heading, machine=machine, script=textwrap.dedent(match[3]), output=output))
    return blocks


def find_missing_line(documented: str, printed: str) -> str | None:
    """Return the first documented line that the real output lacks, or None. The lines must come in the same order.

    Numbers, dates and spacing may differ. In the documented output, `...` stands for any text.
    """
    remaining = iter(map(_normalize, printed.splitlines()))
    for line in documented.splitlines():
        if line.strip() in ("", "..."):
            continue
        pattern = re.compile(".*".join(re.escape(_normalize(part)) for part in line.split("...")))
        if not any(pattern.fullmatch(candidate) for candidate in remaining):
            return line
    return None


def _normalize(line: str) -> str:
    return " ".join(_VARIABLE.sub("0", line).split())
