"""A configuration that loses a merge against forced changes is saved as a fork."""

from quorate.core.replication import saving
from quorate.model.state.history import with_change
from tests.campaigns.random_faults.campaign import run_seed

SEED = 380106019  # A node misses two changes while its disk is full. It then forces two, and confirms its peer as off.


def test_a_change_that_forced_ones_outrank_is_kept_as_a_fork(monkeypatch):
    assert not run_seed(SEED).violation
    monkeypatch.setattr(saving, "with_fork", with_change)
    assert "lost-write" in run_seed(SEED).violation
