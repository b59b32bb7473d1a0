"""Reads the cases of the shared scheduler corpus."""

from __future__ import annotations

from functools import cache

import pytest
from lxml import etree

from quorate import __version__
from quorate.core.scheduler.policy import DC_VERSION_PREFIX
from quorate.model.dates.time import parse_moment
from tests.conformance.shared import has_judge, shared

COUNT = 662
DEFAULT_TIME = 1_790_000_000  # For a case without a time of its own. All its failures are older.
CORPUS = shared() / "corpus" / "scheduler"

needs_corpus = pytest.mark.skipif(
    not (CORPUS / "cases.tsv").is_file() or not has_judge("judge"),
    reason=f"{COUNT} cases of the scheduler corpus are not here (set QUORATE_SHARED)",
)


@cache
def read_cases() -> dict[str, list[str]]:
    """Return the further arguments of crm_simulate for each case."""
    rows = [line.split("\t") for line in (CORPUS / "cases.tsv").read_text().splitlines() if line]
    assert len(rows) == COUNT
    return {name: arguments for name, *arguments in rows}


def read_time(name: str, cib: etree._Element) -> int:
    arguments = read_cases()[name]
    return int(parse_moment(arguments[1]) if arguments else cib.get("execution-date", DEFAULT_TIME))


def read_as_live(name: str) -> etree._ElementTree:
    """Return a case with quorate's `dc-version`. Its history stays Pacemaker's, as after an import."""
    cib = etree.parse(CORPUS / "xml" / f"{name}.xml")
    for pair in cib.findall("configuration/crm_config/*/nvpair[@name='dc-version']"):
        pair.getparent().remove(pair)
    options = etree.SubElement(cib.find("configuration/crm_config"), "cluster_property_set", id="live-options")
    etree.SubElement(options, "nvpair", id="live-version", name="dc-version", value=DC_VERSION_PREFIX + __version__)
    return cib
