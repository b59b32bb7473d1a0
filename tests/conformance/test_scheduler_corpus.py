"""Run crm_simulate in this process on every case of the shared corpus, and compare with the corpus's own checker.

The test is skipped if the corpus is absent. `scheduler_floor.json` holds the numbers of matches, which may only grow.
"""

from __future__ import annotations

import io
import json
import tempfile
from pathlib import Path

import pytest

from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands.crm_simulate import main
from tests.conformance.shared import has_judge, judge, shared

FLOOR = Path(__file__).with_name("scheduler_floor.json")
LEVELS = ("actions", "order", "params", "scores", "summary")


def simulate(args: list[str]) -> str:
    """Run crm_simulate. The summary was recorded with stderr merged into stdout, and the scores without stderr."""
    out = io.StringIO()
    err = io.StringIO() if "-sSQ" in args else out
    # The recordings were made in UTC.
    main(Invocation(name="crm_simulate", args=args, out=out, err=err, cwd="/", environ={"TZ": "UTC"}))
    return out.getvalue()


def test_corpus_does_not_regress(capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())
    corpus = shared() / "corpus" / "scheduler"
    if not (corpus / "cases.tsv").is_file() or not has_judge("judge"):
        pytest.skip(f"{floor['all']} cases of the scheduler corpus are not here (set QUORATE_SHARED)")
    compare = judge("judge")
    counts = dict.fromkeys((*LEVELS, "all"), 0)
    cases = [line.split("\t") for line in (corpus / "cases.tsv").read_text().splitlines() if line]
    with tempfile.TemporaryDirectory() as scratch:
        graph = Path(scratch) / "graph.xml"
        for name, *extra in cases:
            graph.unlink(missing_ok=True)
            source = str(corpus / "xml" / f"{name}.xml")
            summary = simulate(["-x", source, "-S", *extra])
            scores = simulate(["-x", source, "-G", str(graph), "-sSQ", *extra])
            verdict, _ = compare.compare_case(corpus, name, graph, scores, summary)
            for level in LEVELS:
                counts[level] += verdict[level]
            counts["all"] += all(verdict.values())
    with capsys.disabled():
        print(f"\nscheduler corpus: {len(cases)} cases run: " + " ".join(f"{k} {v}" for k, v in counts.items()))
    shortfalls = {level: (counts[level], minimum) for level, minimum in floor.items() if counts[level] < minimum}
    assert not shortfalls, f"fewer cases than before (now, floor): {shortfalls}"
