"""The sources of scheduler inputs. Each turns a seed into CIBs with their times."""

from __future__ import annotations

import io
from collections.abc import Callable
from contextlib import redirect_stdout
from functools import cache, partial
from random import Random
from tempfile import TemporaryFile
from typing import NamedTuple
from unittest.mock import Mock, patch

from lxml import etree

from quorate.core import scheduler
from quorate.core.scheduler.pipeline import Schedule
from tests.campaigns.__main__ import main as run_campaign
from tests.campaigns.random_faults.pairs import generate_scripts, run_script
from tests.conformance.scheduler_corpus import CORPUS, read_as_live, read_cases, read_time
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.previous.variations import vary

Input = tuple[etree._Element, int]
# The campaigns "storage" and "store" do not run the scheduler.
_CAMPAIGNS = ("addresses", "crossed", "daily", "disks", "life", "self-fencing", "services")
_CASE_BYTES_MAX = 60_000
_SEEDS_PER_SIMULATION = 200


class Source(NamedTuple):
    list_inputs: Callable[[int], list[Input]]
    cost: int = 1  # Each of its seeds counts as this many.


@cache
def _list_small_cases() -> list[str]:
    """Return the small cases of the corpus that have a history."""
    texts = {name: (CORPUS / "xml" / f"{name}.xml").read_bytes() for name in read_cases()}
    return [name for name, text in texts.items() if len(text) <= _CASE_BYTES_MAX and b"<lrm_rsc_op" in text]


def _vary_case(seed: int) -> list[Input]:
    """Vary a case of the corpus. With an odd seed, it is a live cluster's CIB."""
    rng = Random(f"varied case {seed}")
    name = rng.choice(_list_small_cases())
    cib = (read_as_live(name) if seed % 2 else etree.parse(CORPUS / "xml" / f"{name}.xml")).getroot()
    etree.strip_tags(cib, etree.Comment)
    now = read_time(name, cib)
    return [(vary(cib, now, rng), now)]


def _record_inputs(run: Callable[[], object]) -> list[Input]:
    """Run a simulation, and return all that its scheduler was given."""
    with TemporaryFile(buffering=0) as log:  # A campaign may fork.

        def record(cib: etree._Element, now: int) -> Schedule:
            log.write(b"%d %s\0" % (now, etree.tostring(cib)))
            return scheduler.schedule(cib, now)

        with patch("quorate.simulation.node.scheduler", Mock(wraps=scheduler, schedule=record)):
            run()
        log.seek(0)
        records = [entry.split(b" ", 1) for entry in dict.fromkeys(log.read().split(b"\0")) if entry]
    assert records, "the scheduler has not run"
    return [(etree.fromstring(cib), int(now)) for now, cib in records]


def _record_simulation(options: tuple[str, ...], seed: int) -> list[Input]:
    def run() -> None:
        with redirect_stdout(io.StringIO()) as output:
            assert run_campaign([*options, "--seeds", "1", "--first", str(seed), "--jobs", "1"]) == 0, output.getvalue()

    return _record_inputs(run)


def _record_pair(seed: int) -> list[Input]:
    """Run a drawn pair of faults directly. Its command starts a pool of processes, which a pool's worker may not do."""

    def run() -> None:
        outcome = run_script(Random(seed).choice(list(generate_scripts())))
        assert not outcome.violation, outcome.violation

    return _record_inputs(run)


SOURCES = {
    "drawn": Source(lambda seed: [(draw_input(seed).cib, NOW)]),
    "varied": Source(_vary_case),
    "faults": Source(partial(_record_simulation, ()), _SEEDS_PER_SIMULATION),
    "pairs": Source(_record_pair, _SEEDS_PER_SIMULATION),
    **{name: Source(partial(_record_simulation, (f"--{name}",)), _SEEDS_PER_SIMULATION) for name in _CAMPAIGNS},
}
