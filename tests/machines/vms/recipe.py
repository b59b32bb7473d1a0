"""Run the command blocks of a recipe on the virtual machines, and compare their output with the page."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from tests.machines.installation.guide import DOCS, put
from tests.machines.storage.machines import Trouble
from tests.machines.transcript import BOTH, Block, find_missing_line, read_transcript

from .site import Site

_LAB_NAMES = {
    "n1": "c1",
    "n2": "c2",
    "10.0.0.0": "10.77.0.0",
    "10.0.0.100": "10.77.0.100",
    "10.0.0.102": "10.77.0.100",
    "10.1.0.1": "10.77.4.1",
    "10.1.0.2": "10.77.4.2",
}
# An agent takes seconds in these machines, so the monitors of a page would use up a node's only CPU.
_SLOWDOWN = {"interval": 10, "timeout": 4}
_DURATION = re.compile(r"\b(interval|timeout)=(\d+)s")


def read_recipe(name: str, placeholders: Mapping[str, str]) -> list[Block]:
    """Return the blocks of a page in docs/recipes, with the lab's names, addresses and timing."""
    values = {**_LAB_NAMES, **placeholders}
    return [
        replace(
            block,
            machine=put(block.machine, values),
            script=_DURATION.sub(_lengthen, put(block.script, values)),
            output=put(block.output, values),
        )
        for block in read_transcript((DOCS / f"recipes/{name}.md").read_text())
    ]


def _lengthen(duration: re.Match[str]) -> str:
    return f"{duration[1]}={int(duration[2]) * _SLOWDOWN[duration[1]]}s"


def run_block(site: Site, block: Block) -> None:
    """Run a block where the page says. Raise `Trouble` if a command fails, or if the documented output is missing."""
    site.say(f"{block.heading}, on {block.machine}: {block.script.splitlines()[0]}")
    # A reader is slow enough for files to reach the disk before the next power cut.
    script = f"set -e\n{block.script}sync\n"
    for output in site.run_on_all(script) if block.machine == BOTH else [site.run(block.machine, script)]:
        print(output, end="", flush=True)
        if line := find_missing_line(block.output, output):
            raise Trouble(f"the output under `{block.heading}` lacks the line `{line.strip()}`")
