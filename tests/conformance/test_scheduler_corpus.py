"""Run crm_simulate in this process on every case of the shared corpus, and compare with the corpus's own checker.

As Pacemaker's CIB, every case must agree. As the CIB of a live cluster, exactly those in `scheduler_differences.toml`
differ. Pseudo-actions, intermediate scores and the choice of a reason are not compared. The tests are
skipped if the corpus is absent.
"""

from __future__ import annotations

import io
import re
import tomllib
from collections import Counter
from functools import cache
from itertools import groupby
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands.crm_simulate import main
from tests.conformance.scheduler_corpus import CORPUS, COUNT, needs_corpus, read_as_live, read_cases
from tests.conformance.shared import judge
from tests.property.previous.facts import read_scores
from tests.reworded import reword

DIFFERENCES = tomllib.loads(Path(__file__).with_name("scheduler_differences.toml").read_text())
LISTED_LEVELS = {name: levels for entry in DIFFERENCES.values() for name, levels in entry["cases"].items()}
REWORDED = {
    'Schema validation of configuration is disabled (support for validate-with set to "none" is deprecated and will be '
    "removed in a future release)": 'warning: this CIB has validate-with="none"; name a schema there, such as pacemaker-3.9',
    "Device definition changed": "the definition of fencing changed",
}
UNORDERED_LINES = ("  * Fence ", "  * Fencing ", "  * Resource action:", "  * Cluster action:")
REASON = re.compile(r" +due to .*?(?= \(blocked\)$|$)")

load_judge = cache(judge)


def simulate(args: list[str]) -> str:
    """Run crm_simulate. The summary was recorded with stderr merged into stdout, and the scores without stderr."""
    out = io.StringIO()
    err = io.StringIO() if "-sSQ" in args else out
    # The recordings were made in UTC.
    main(Invocation(name="crm_simulate", args=args, out=out, err=err, cwd="/", environ={"TZ": "UTC"}))
    return out.getvalue()


def reduce_summary(text: str) -> list[str]:
    """Remove reasons and pseudo-actions. Fencings and executed actions are sorted: the graph decides their order."""
    lines = [
        REASON.sub("", line).replace(" (blocked)", "  blocked")
        for line in load_judge("judge").text_lines(text)
        if "* Pseudo action:" not in line
    ]
    runs = groupby(lines, key=lambda line: line.startswith(UNORDERED_LINES))
    return [line for is_unordered, run in runs for line in (sorted(run) if is_unordered else run)]


def has_recorded_scores(text: str, recording: str) -> bool:
    """A recording is sorted. If Pacemaker has assigned an instance more than once, any of its scores may be the last."""
    final, recorded = dict(read_scores(text.splitlines())), set(read_scores(recording.splitlines()))
    return final.keys() == dict(recorded).keys() and final.items() <= recorded


def find_differing_levels(name: str, source: Path, graph: Path) -> str:
    graph.unlink(missing_ok=True)
    summary = simulate(["-x", str(source), "-S", *read_cases()[name]])
    scores = simulate(["-x", str(source), "-G", str(graph), "-sSQ", *read_cases()[name]])
    checker = load_judge("judge")
    verdict, _ = checker.compare_case(CORPUS, name, graph, scores, summary)
    expected_summary, _ = reword((CORPUS / "summary" / f"{name}.summary").read_text(), REWORDED)
    verdict["summary"] = reduce_summary(summary) == reduce_summary(expected_summary)
    verdict["scores"] = has_recorded_scores(scores, (CORPUS / "scores" / f"{name}.scores").read_text())
    return " ".join(level for level, agrees in verdict.items() if not agrees)


@needs_corpus
def test_every_case_agrees_as_pacemakers_cib(tmp_path: Path) -> None:
    graph = tmp_path / "graph.xml"
    levels = {name: find_differing_levels(name, CORPUS / "xml" / f"{name}.xml", graph) for name in read_cases()}
    assert {name: text for name, text in levels.items() if text} == {}


@needs_corpus
def test_exactly_the_listed_cases_differ_in_a_live_cluster(tmp_path: Path) -> None:
    levels = {}
    for name in read_cases():
        read_as_live(name).write(tmp_path / "cib.xml")
        levels[name] = find_differing_levels(name, tmp_path / "cib.xml", tmp_path / "graph.xml")
    assert {name: text for name, text in levels.items() if text} == LISTED_LEVELS


@needs_corpus
@pytest.mark.parametrize("difference", DIFFERENCES)
def test_the_reason_covers_each_differing_action_and_parameter(difference: str, tmp_path: Path) -> None:
    """A container that Pacemaker leaves running loses its digests here, so its one restart cannot hide anything."""
    entry, load_graph = DIFFERENCES[difference], load_judge("judge").graphdiff.load
    for name in entry["cases"]:
        cib, theirs = read_as_live(name), load_graph(CORPUS / "exp" / f"{name}.exp")
        keys = {key for _, key, _ in theirs.real}
        for history in cib.xpath("//lrm_resource[@type='docker' or @type='podman']"):
            if f"{history.get('id')}_stop_0" not in keys:
                etree.strip_attributes(history, "op-digest", "op-restart-digest")
        cib.write(tmp_path / "cib.xml")
        simulate(["-x", str(tmp_path / "cib.xml"), "-G", str(tmp_path / name), "-RQ", *read_cases()[name]])
        ours = load_graph(tmp_path / name)
        for _, key, _ in theirs.real - ours.real:
            assert re.fullmatch(entry.get("omitted-actions", ""), key), name
        for _, key, _ in ours.real - theirs.real:
            assert re.fullmatch(entry.get("further-actions", ""), key), name
        for action in theirs.real & ours.real:
            changes = theirs.params[action][0].items() ^ ours.params[action][0].items()
            assert {parameter for parameter, _ in changes} <= set(entry.get("parameters", ())), name


def test_the_manual_has_the_figures_of_a_live_cluster() -> None:
    counts = Counter(level for levels in LISTED_LEVELS.values() for level in levels.split())
    figures = (
        f"{COUNT - counts['actions']} of {COUNT} cases have the same actions, {COUNT - counts['order']} also in the "
        f"same order, and {COUNT - len(LISTED_LEVELS)} agree in every detail"
    )
    assert figures in (Path(__file__).parents[2] / "docs/dev/conformance.md").read_text()
