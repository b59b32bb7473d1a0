"""Runs one cell with both programs, and reduces the two answers to the facts in which they differ."""

from __future__ import annotations

import functools
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from unittest import mock

from lxml import etree

from quorate.tools.monitor import output_schema
from tests.property.commands_peer_helpers import ours
from tests.property.drawn.plans import PEER
from tests.waiting import PATIENCE_SECONDS

from .cells import Cell, build_cib
from .differences import restate_results

SCHEMAS = PEER.parent / "root/usr/share/pacemaker/api"
# The clock and the path of the program differ between any two runs.
_VOLATILE = re.compile(r'(?<=<last_update time=")[^"]*|(?<=Last updated: ).*|(?<= request=")[^"]*')


class Answer(NamedTuple):
    """The exit code and standard output of a command, and the tickets that it left in the CIB."""

    code: int
    output: str
    tickets: str


def has_peer() -> bool:
    return all(PEER.with_name(command).exists() for command in ("crm_mon", "crm_ticket"))


def compare_cell(cell: Cell, file: Path) -> list[str]:
    """Return all differences of a cell. `file` is overwritten with its CIB."""
    return find_differences(cell, ask_quorate(cell, file), ask_pacemaker(cell, file))


def ask_pacemaker(cell: Cell, file: Path) -> Answer:
    file.write_bytes(build_cib(cell.variant))
    command, *arguments = shlex.split(cell.line)
    done = subprocess.run(
        [PEER.with_name(command), *arguments],
        env={"CIB_file": str(file), "TZ": "UTC"},
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return Answer(done.returncode, restate_results(done.stdout), _stored_tickets(file))


def ask_quorate(cell: Cell, file: Path) -> Answer:
    """Run the cell as on a node that has the output schemas of Pacemaker 3."""
    file.write_bytes(build_cib(cell.variant))
    with mock.patch.object(output_schema, "SCHEMA_DIRECTORY", str(SCHEMAS)):
        code, output = ours(shlex.split(cell.line), file)
    return Answer(code, output, _stored_tickets(file))


def _stored_tickets(file: Path) -> str:
    states = etree.parse(file).iterfind("status/tickets/ticket_state")
    return re.sub(r"'(?!1700000000)\d{10}'", "now", str([sorted(state.attrib.items()) for state in states]))


def find_differences(cell: Cell, our_answer: Answer, their_answer: Answer) -> list[str]:
    """Return the facts of only Pacemaker's answer after "- ", and those of only quorate's after "+ "."""
    our_facts, their_facts = _facts(cell, our_answer), _facts(cell, their_answer)
    missing, extra = Counter(their_facts) - Counter(our_facts), Counter(our_facts) - Counter(their_facts)
    differences = [*(f"- {fact}" for fact in missing), *(f"+ {fact}" for fact in extra)]
    our_order, their_order = (
        [fact for fact in facts if fact not in missing and fact not in extra and not _is_unordered(cell, fact)]
        for facts in (our_facts, their_facts)
    )
    pairs = zip(our_order, their_order, strict=True)
    differences += [f"order: {one} / {other}" for one, other in pairs if one != other][:1]
    if _is_valid(cell, their_answer) and not _is_valid(cell, our_answer):
        differences.append("invalid by the schema")
    return differences


def _is_unordered(cell: Cell, fact: str) -> bool:
    """Return whether the fact is about a ticket, since Pacemaker lists tickets in no fixed order."""
    return cell.line.startswith("crm_ticket") or bool(re.search(r"/ticket\[|\s(granted|revoked)\b", fact))


def _facts(cell: Cell, answer: Answer) -> list[str]:
    output = _VOLATILE.sub("", answer.output)
    printed = _xml_facts(etree.fromstring(output), "") if cell.is_xml and output else output.splitlines()
    return [f"exit code {answer.code}", f"stored {answer.tickets}", *printed]


def _xml_facts(element: etree._Element, path: str) -> Iterator[str]:
    """Yield the path of each element and attribute. An element is named by its id or name."""
    yield path
    yield from (f"{path}@{name!s}={value!s}" for name, value in sorted(element.attrib.items()))
    for child in element.iterchildren(etree.Element):
        name = child.get("name") or child.get("id")
        yield from _xml_facts(child, f"{path}/{child.tag}[{name}]" if name else f"{path}/{child.tag}")


def _is_valid(cell: Cell, answer: Answer) -> bool:
    return cell.is_xml and bool(answer.output) and _schema().validate(etree.fromstring(answer.output))


@functools.cache
def _schema() -> etree.RelaxNG:
    return etree.RelaxNG(file=str(SCHEMAS / "api-result.rng"))
