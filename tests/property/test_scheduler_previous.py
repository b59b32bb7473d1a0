"""The scheduler plans like the previous one. `make plans-previous` does the same for many more seeds."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from quorate.core.scheduler import schedule
from quorate.model.graph import Synapse
from tests.conformance.scheduler_corpus import needs_corpus
from tests.machines.previous_scheduler import COMMIT, unpack_previous
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.drawn.plans import needs_peer
from tests.property.previous import corrections
from tests.property.previous.campaign import judge_input
from tests.property.previous.sources import SOURCES

pytestmark = needs_peer
DAMAGES: dict[str, Callable[[Synapse], Synapse]] = {
    "action": lambda synapse: replace(synapse, actions=(replace(synapse.actions[0], key="other"),)),
    "order": lambda synapse: replace(synapse, inputs=()),
    "parameter": lambda synapse: replace(synapse, actions=(replace(synapse.actions[0], router_node="other"),)),
}


@pytest.fixture(autouse=True)
def previous_sources() -> None:
    try:
        unpack_previous()
    except subprocess.CalledProcessError:
        pytest.skip(f"the history of this checkout has no commit {COMMIT}: git fetch --unshallow")


@pytest.mark.parametrize(
    ("source", "count"), [("drawn", 20), pytest.param("varied", 20, marks=needs_corpus), ("daily", 1)]
)
def test_each_difference_is_a_correction(source: str, count: int) -> None:
    inputs = [entry for seed in range(1, count + 1) for entry in SOURCES[source].list_inputs(seed)]
    assert len(inputs) > 5
    assert [failure for cib, now in inputs for failure in judge_input(cib, now, must_pass_checker=False)[1]] == []


@pytest.mark.parametrize("kind", DAMAGES)
def test_damage_is_no_correction(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def schedule_with_damage(cib, now):
        result = schedule(cib, now)
        return replace(result, graph=replace(result.graph, synapses=tuple(map(DAMAGES[kind], result.graph.synapses))))

    cib = next(drawn.cib for drawn in map(draw_input, range(1, 100)) if drawn.story[1] == "cold")
    monkeypatch.setattr(corrections, "schedule", schedule_with_damage)
    _, unexplained = corrections.explain_changes(corrections.Comparison(cib, NOW))
    assert {fact.kind for fact in unexplained} == {kind}


def test_each_correction_is_documented() -> None:
    page = (Path(__file__).parents[2] / "docs/dev/conformance.md").read_text()
    rows = page.partition("| Name | The previous scheduler |")[2].partition("\n\n")[0].splitlines()[2:]
    assert sorted(row.split("`")[1] for row in rows) == sorted(each.name for each in corrections.CORRECTIONS)
