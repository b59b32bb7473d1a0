"""The scheduler plans like that of the last release. `tests.property.previous.campaign` does the same for many more seeds."""

from __future__ import annotations

import subprocess
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from quorate.core.scheduler import schedule
from quorate.model.graph import Synapse
from tests.conformance.scheduler_corpus import needs_corpus
from tests.machines.previous_scheduler import unpack_previous
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.previous import comparison
from tests.property.previous.comparison import judge_input
from tests.property.previous.sources import SOURCES
from tests.releases import LAST_RELEASE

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
        pytest.skip(f"the history of this checkout has no commit {LAST_RELEASE}: git fetch --unshallow")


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
    monkeypatch.setattr(comparison, "schedule", schedule_with_damage)
    failures = judge_input(cib, NOW, must_pass_checker=False)[1]
    assert {failure.split()[1] for failure in failures if failure.startswith(("now: ", "was: "))} == {kind}
