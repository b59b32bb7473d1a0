"""A restart reaches the top of any number of clones, in whichever order they are defined."""

from itertools import pairwise, permutations

import pytest

from tests.build import clone, parameters, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location, on_top_of

ORDERS = [*permutations(range(4)), tuple(range(5)), tuple(range(6)), (3, 0, 5, 1, 4, 2)]


@pytest.mark.parametrize("order", ORDERS, ids=str)
def test_the_service_stops_first_and_starts_last(order):
    names = [f"layer{number}" for number in range(len(order) - 1)]
    resources = [*(clone(f"{name}-clone", primitive(name), interleave="true") for name in names), primitive("service")]
    constraints = "".join(on_top_of(*pair) for pair in pairwise([*(f"{name}-clone" for name in names), "service"]))
    cluster = SteppedCluster("".join(resources[index] for index in order), constraints + location("service", "n2", 50))
    cluster.run()
    cluster.add("primitive[@id='layer0']", parameters("layer0", mode="new"))
    stack = [*names, "service"]
    expected = [f"{name} stop n2" for name in reversed(stack)] + [f"{name} start n2" for name in stack]
    assert [call for call in cluster.run() if call.endswith("n2")] == expected
