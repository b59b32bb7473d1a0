"""A few cells of the scheduler's grid. `make grid ONLY=scheduler` plays them all (docs/dev/conformance.md)."""

from __future__ import annotations

import subprocess
from collections import Counter
from contextlib import closing
from functools import cache
from itertools import product
from pathlib import Path

import pytest

from tests.machines.previous_scheduler import unpack_previous
from tests.property.drawn.plans import needs_peer
from tests.property.grid.cluster import CYCLE, Fact, Scheduler
from tests.property.grid.judge import judge_cell
from tests.property.grid.play import Outcome, play
from tests.property.grid.schedulers import PACEMAKER, PREVIOUS, QUORATE, Cache
from tests.property.grid.table import AXES, EVENTS, KINDS, LINKS, STATES, Cell, list_cells, name_cell
from tests.releases import LAST_RELEASE

QUICK_CELLS = (
    *(Cell(a=kind, link="on-top", event="node-loss") for kind in KINDS),
    *(Cell(link=link) for link in LINKS if Cell(link=link).is_possible),
    *(Cell(a="group", link="on-top", state=state, event="crash-b") for state in STATES),
    *(
        Cell(a="promotable", link="promote-demote", state=state, event=event)
        for state, event in product(("managed", "unmanaged", "maintenance"), ("crash-b", "disable-b"))
    ),
    *(Cell(a="bundle", link="optional", state="notify", place=place) for place in ("primitive", "bundle")),
    *(Cell(a="migratable", event=f"migrate_to:{event}") for event in ("unban", "source-loss")),
)

play_once = cache(play)


def list_faults(cell: Cell, *peers: Scheduler) -> list[str]:
    return judge_cell(cell, peers, play_once).faults


@pytest.mark.parametrize("cell", QUICK_CELLS, ids=str)
def test_a_cell_settles_and_its_plans_pass_the_checker(cell: Cell) -> None:
    assert list_faults(cell) == []


@needs_peer
@pytest.mark.parametrize("cell", QUICK_CELLS, ids=str)
def test_a_cell_differs_from_the_peers_only_as_listed(cell: Cell) -> None:
    try:
        unpack_previous()
    except subprocess.CalledProcessError:
        pytest.skip(f"the history of this checkout has no commit {LAST_RELEASE}: git fetch --unshallow")
    assert list_faults(cell, PACEMAKER, PREVIOUS) == []


@pytest.mark.parametrize(
    "fact", [Fact("stop", "b", "n2"), Fact("started", "a", "n3"), Fact("notify", "a", "n1", "pre-stop")], ids=str
)
@pytest.mark.parametrize("damaged", [QUORATE, PACEMAKER], ids=lambda scheduler: scheduler.name)
def test_no_policy_hides_a_further_fact_of_either_side(fact: Fact, damaged: Scheduler) -> None:
    def play_with_damage(cell: Cell, scheduler: Scheduler) -> Outcome:
        *earlier, last = play_once(cell, QUORATE)
        return (*earlier, last + Counter([fact] if scheduler is damaged else []))

    sign = "+" if damaged is QUORATE else "-"
    assert judge_cell(Cell(), [PACEMAKER], play_with_damage).faults == [f"event, compared with pacemaker: {sign}{fact}"]


def test_a_cycle_is_a_fault_even_if_the_peer_has_it_too() -> None:
    verdict = judge_cell(Cell(), [PACEMAKER], lambda *_: (Counter(), Counter(), Counter([Fact(CYCLE)])))
    assert verdict.faults == ["event: cycle"]


def test_a_later_run_gets_its_answers_from_the_cache(tmp_path: Path) -> None:
    with closing(Cache(tmp_path)) as cache:
        outcome = cache.play(Cell(), QUORATE)
    silent = QUORATE._replace(plan=lambda _: pytest.fail("the scheduler was asked again"))
    with closing(Cache(tmp_path)) as cache:
        assert cache.play(Cell(), silent) == outcome == play_once(Cell(), QUORATE)


def test_the_grid_has_every_value_and_each_event_meets_each_kind_and_state() -> None:
    cells = list_cells()
    for axis, values in AXES.items():
        assert axis == "third_link" or {getattr(cell, axis) for cell in cells} >= set(values)
    for axis, values in (("a", KINDS), ("b", KINDS), ("state", STATES)):
        missing = set(product(values, EVENTS)) - {(getattr(cell, axis), cell.event) for cell in cells}
        assert missing <= {("managed", "undo")}
    assert [name_cell(str(cell)) for cell in cells[::50]] == cells[::50]


@pytest.mark.parametrize("name", ["a=cloud", "colour=red", "link=on-promoted", "c=clone"])
def test_a_name_of_no_cell_is_refused(name: str) -> None:
    with pytest.raises(ValueError, match="choose from|do not go together"):
        name_cell(name)
