"""Tests for cluster options of schemas before pacemaker-3.0 that act as resource and operation defaults."""

from __future__ import annotations

import pytest

from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import actions


@pytest.mark.parametrize(("schema", "moves"), [("pacemaker-2.0", False), ("pacemaker-3.0", True)])
def test_a_service_stays_by_the_stickiness_that_an_old_configuration_has_among_the_cluster_options(
    schema: str, moves: bool
) -> None:
    status = {1: history("vip", ("monitor", 0, 7)), 2: history("vip", ("start", 0, 0))}
    better = '<rsc_location id="l" rsc="vip" node="n1" score="50"/>'
    root = live_cib(primitive("vip"), better, options={"default-resource-stickiness": "100"}, nodes=2, status=status)
    root.set("validate-with", schema)
    assert (("vip_start_0", "n1") in actions(root)) is moves
