"""Tests of how the storage lab client's output becomes verdicts and the summary line of a demo."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.machines.storage.machines import Trouble
from tests.machines.storage.rounds import Round, summary, totals
from tests.machines.storage.witness import SIZE, fault_of, stamp
from tests.machines.storage.writes import parse

GOOD = """8921 writes acknowledged in 62.1 s (144/s), 0 errors
pause 3.41 s from 08:21:03.350 to 08:21:06.760, writer 3
pause 3.40 s from 08:21:03.351 to 08:21:06.751, writer 1
read back: 3790 blocks, 0 lost, 0 torn
"""
BAD = GOOD.replace("0 errors", "2 errors").replace("0 lost, 0 torn", "1 lost, 3 torn")


def test_a_verdict_is_what_the_witness_says() -> None:
    good, bad = parse(GOOD), parse(BAD)
    assert (good.writes, good.pause, good.is_good) == (8921, 3.41, True)
    assert (bad.errors, bad.lost, bad.torn, bad.is_good) == (2, 1, 3, False)


def test_two_possible_writers_are_never_good() -> None:
    verdict = replace(parse(GOOD), rivals=2)
    assert not verdict.is_good and "two controllers might have written, 2 times; pause" in str(verdict)


def test_a_witness_that_has_not_read_back_says_nothing_good() -> None:
    with pytest.raises(Trouble, match="has not judged"):
        parse(GOOD.partition("read back")[0])
    assert not parse(GOOD.replace("8921", "0")).is_good


def test_the_last_line_counts_all_rounds() -> None:
    rounds = [Round(name="port", verdict=parse(GOOD)), Round(name="power", verdict=parse(BAD.replace("3.41", "6.2")))]
    expected = (
        "storage: 17842 writes acknowledged, 4 lost, 2 errors; longest pause: port 3.4 s, give back 0.0 s, power 6.2 s"
    )
    assert summary(rounds) == expected
    assert totals(rounds)[1] == "power: 0 of 1 without a lost write or an error; pause 6.2 to 6.2 s"


def test_the_witness_knows_a_lost_block_and_a_torn_one() -> None:
    """Write 5 was acknowledged, and write 6 got no answer."""
    assert [fault_of(stamp(3, number), 3, 5, 6) for number in (4, 5, 6, 7)] == ["lost", "", "", "lost"]
    assert fault_of(stamp(2, 5), 3, 5, 6) == fault_of(bytes(SIZE), 0, 0, 0) == "lost"
    assert fault_of(stamp(3, 5)[:512] + stamp(3, 6)[512:], 3, 5, 6) == "torn"
