"""The commands of docs/recipes/pacemaker.md, so that the test types what the manual says."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.machines.installation.guide import DOCS

_TABLE_ROW = re.compile(r"(?m)^\| `([^`]+)` \| (every|one) node")
_LIST_ITEM = re.compile(r"(?m)^\d\. `([^`]+)` on (every|one) node")
_CODE_BLOCK = re.compile(r"(?ms)^```sh\n(.*?)^```$")


class Step(NamedTuple):
    command: str
    is_for_every_node: bool


def _section(heading: str) -> str:
    text = (DOCS / "recipes/pacemaker.md").read_text()
    return text[text.index(f"# {heading}\n") :].partition("\n#")[0]


def preview_steps() -> list[Step]:
    return [Step(line, False) for line in _CODE_BLOCK.findall(_section("Preview the migration"))[0].splitlines()]


def migration_steps() -> list[Step]:
    return [Step(command, nodes == "every") for command, nodes in _TABLE_ROW.findall(_section("Migrate"))]


def removal_steps() -> list[Step]:
    return [Step(line, True) for line in _CODE_BLOCK.findall(_section("Remove Pacemaker"))[0].splitlines()]


def return_steps() -> list[Step]:
    return [Step(command, nodes == "every") for command, nodes in _LIST_ITEM.findall(_section("Go back to Pacemaker"))]
