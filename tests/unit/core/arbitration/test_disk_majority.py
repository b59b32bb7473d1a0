"""A node that counts as fenced by its silence on some disks has stopped feeding its watchdog."""

from itertools import product
from unittest import mock

import pytest

from quorate.core.arbitration import disk_majority
from quorate.core.arbitration.disk_majority import DiskEvidence, fatal_disks, judge_evictions
from tests.simulation.regressions import assert_catches

SILENT, FAILED, HUNG = DiskEvidence(is_final=True, is_silent=True), DiskEvidence(is_final=True), DiskEvidence()


def check_all_combinations():
    """The sender may know fewer disks than the target, and each slot may state the spares of an earlier time."""
    for count in range(1, 5):
        for states in product((None, 0, 1, 2), repeat=count):
            unwatched = {f"disk{index}": spares for index, spares in enumerate(states) if spares is not None}
            shown = [
                FAILED if spares is None else DiskEvidence(is_final=True, is_silent=True, spare_disks=spares)
                for spares in states
            ]
            if any(judge_evictions(shown[:known], 0) for known in range(1, count + 1)):
                assert disk_majority.fatal_disks(unwatched, count), f"taken for off while it lives: {states}"


@pytest.mark.parametrize(
    ("name", "mutant"),
    [
        ("count_needed_disks", lambda disks: 1),
        ("count_needed_disks", lambda disks: len(disks) // 2 + 1),
        ("fatal_disks", lambda unwatched, count: len(unwatched) > count // 2),
    ],
)
def test_a_node_that_is_taken_for_off_is_reset(name, mutant):
    assert_catches(mock.patch.object(disk_majority, name, mutant), check_all_combinations, "while it lives")


@pytest.mark.parametrize(("count", "spares"), [(1, 0), (2, 1), (3, 1)])
def test_a_node_does_without_as_many_disks_as_in_sbd(count, spares):
    assert not fatal_disks(dict.fromkeys("abc"[:spares], 1), count)
    assert fatal_disks(dict.fromkeys("abc"[: spares + 1], 1), count)


@pytest.mark.parametrize(
    ("disks", "expected"),
    [
        ([SILENT, SILENT, HUNG], True),
        ([SILENT, FAILED, HUNG], None),
        ([SILENT, FAILED, FAILED], False),
        ([DiskEvidence(is_final=True, is_off=True), HUNG, HUNG], True),
        ([SILENT, SILENT, DiskEvidence(quiet_at=1)], None),
        ([SILENT, SILENT, DiskEvidence(is_final=True, is_alive=True)], False),
    ],
)
def test_silence_needs_most_disks_and_no_sign_of_life(disks, expected):
    assert judge_evictions(disks, 0) is expected
