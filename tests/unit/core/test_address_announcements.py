"""Tests of the times at which an address is announced."""

from __future__ import annotations

import pytest

from quorate.core.addresses.announcements import Announcer
from quorate.core.addresses.rivalry import Reaction, Rivalry
from quorate.model.addresses.parameters import parse_address_parameters
from quorate.model.ids import SECOND


@pytest.mark.parametrize(
    ("values", "seconds"),
    [
        ({"arp_count": "2"}, [0, 0.2, 2, 5, 5.2, 10, 10.2]),
        ({"ip": "2001:db8::1"}, [0, 1, 2, 5, 6, 7, 10, 11, 12]),
        ({"ip": "2001:db8::1", "arp_repeat_delay": "1"}, list(range(9))),
        ({"arp_repeat_delay": "0"}, [0, 0.2, 0.4, 0.6, 0.8]),
        ({"arp_count": "0"}, []),
    ],
)
def test_the_series_after_a_start(values, seconds):
    announcer, times = Announcer(), []
    announcer.begin(parse_address_parameters({"ip": "192.0.2.1", **values}), 0)
    while (now := announcer.due_at) is not None:
        assert announcer.take_announcement(now)
        times.append(now / SECOND)
    assert times == seconds


def test_a_holder_yields_only_to_the_announcement_of_a_rival_that_hears_it():
    rivalry = Rivalry()
    kinds = ["announcement"] * 5 + ["reply", "announcement"]
    reactions = [rivalry.on_rival_heard(kind, second * SECOND, wins_tie=False) for second, kind in enumerate(kinds)]
    assert reactions.index(Reaction.YIELD) == 6


def test_the_answers_between_a_repair_and_the_merge_are_no_service():
    rivalry = Rivalry()
    rivalry.on_split(None, 0)
    for second in range(1, 5):
        assert not rivalry.has_served
        rivalry.on_split(second * SECOND, second * SECOND)
    assert rivalry.has_served
