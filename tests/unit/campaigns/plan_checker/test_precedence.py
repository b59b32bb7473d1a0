"""The answers about all orders equal those of a search through all orders."""

from __future__ import annotations

from itertools import combinations, permutations
from random import Random

import pytest

from tests.campaigns.plan_checker.precedence import Precedence, peak_weight

IDS = range(6)


@pytest.mark.parametrize("seed", range(20))
def test_order_and_peak_equal_an_exhaustive_search(seed: int) -> None:
    rng = Random(seed)
    inputs = {id: [earlier for earlier in range(id) if rng.random() < 0.3] for id in IDS}
    is_before = Precedence(inputs).is_before
    rankings = [rank for rank in permutations(IDS) if all(rank[first] < rank[id] for id in IDS for first in inputs[id])]
    for first, then in permutations(IDS, 2):
        assert is_before(first, then) == all(rank[first] < rank[then] for rank in rankings)
    weights = [rng.randrange(5) for _ in IDS]
    subsets = (subset for size in IDS for subset in combinations(IDS, size + 1))
    concurrent = (subset for subset in subsets if not any(is_before(*pair) for pair in combinations(subset, 2)))
    assert peak_weight(weights, is_before) == max(sum(weights[id] for id in subset) for subset in concurrent)
