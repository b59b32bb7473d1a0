"""Takes six nodes of two releases through the faults of `make bench ONLY=scale PART=steps`.

From five nodes on, this release batches its requests and aligns its heartbeats, which the last one does not.
"""

from __future__ import annotations

import dataclasses

import pytest

from bench.comparison import DefaultQuorateStack
from bench.scale_steps import PLACES, STEPS, take_steps
from quorate.lab.stacks.quorate import BIN
from tests.releases import LAST_RELEASE

from .daily_cluster import SETTINGS
from .mixed_versions_helpers import unpack_release

pytestmark = [pytest.mark.namespaces, pytest.mark.long, pytest.mark.extended]


@pytest.mark.parametrize("old_nodes", ["n1|n3|n5", "n2|n4|n6"])
def test_six_nodes_of_mixed_releases_run_each_resource_once(tmp_path, old_nodes):
    unpack_release(LAST_RELEASE, tmp_path)
    start = (
        f'case "$(hostname)" in {old_nodes}) export PYTHONPATH={tmp_path}/src ;; esac; '
        f"exec {BIN}/python -Pm quorate.cli.main run --config {SETTINGS}"
    )

    class MixedStack(DefaultQuorateStack):
        def plan(self, nodes, **options):
            plan = super().plan(nodes, **options)
            return dataclasses.replace(
                plan, boot=(("/bin/sh", "-c", start),), keep_paths=(*plan.keep_paths, str(tmp_path))
            )

    steps = list(take_steps(MixedStack(), 6, [step for step in STEPS if step != "idle"], PLACES))
    assert steps[-1].name == "restart all"
    assert [step for step in steps if step.wrongly_lost] == []
