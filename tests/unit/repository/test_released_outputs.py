"""Each code that the last release emits in a situation is still emitted there, at the same place and with its fields."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.surface.checkouts import run_lister, unpack_last_release
from tests.surface.outputs import Emission, find_losses

# The deliberate differences from the last release, with their reasons. Each release empties this table.
# A pattern is searched for in "situation: document path code".
CORRECTIONS = {
    r" (reasons\.rc|reasons\.rc-why|why\.fail-count)$": "They repeated another cause, and the manual said to skip them.",
    r"/why \.nodes\.reasons\.text\.said\.fields why\.banned-by-failure$": "It was nested only in such a repetition.",
    r"\.former_said ": "It was the text for such a repetition.",
    r"/status \.failover\.text\.said verdict\.unchecked$": "The status alone now shows that no node could take over.",
}


def test_no_released_code_or_field_is_lost(tmp_path: Path) -> None:
    released = run_lister(unpack_last_release(tmp_path), "emitted_codes")
    assert released
    losses = ["{}: {} {}".format(*loss) for loss in find_losses(released, run_lister(REPO_ROOT, "emitted_codes"))]
    breaks = [loss for loss in losses if not any(re.search(pattern, loss) for pattern in CORRECTIONS)]
    assert not breaks, "\n".join(["See docs/dev/public-names.md:", *breaks])
    assert all(any(re.search(pattern, loss) for loss in losses) for pattern in CORRECTIONS)


@pytest.mark.parametrize(
    ("current", "is_lost"),
    [
        ("failed\texplain .because\twhy.failed(node,reason,result) why.new", False),
        ("failed\texplain .because\twhy.failed(result)", True),
        ("failed\texplain .because\twhy.renamed(reason,result)", True),
        ("failed\texplain .causes\twhy.failed(reason,result)", True),
        ("healthy\texplain .because\twhy.failed(reason,result)", True),
    ],
)
def test_a_lost_field_or_a_moved_code_is_found(current: str, is_lost: bool) -> None:
    losses = find_losses(["failed\texplain .because\twhy.failed(reason,result)"], [current])
    assert losses == [Emission("failed", "explain .because", "why.failed")] * is_lost
