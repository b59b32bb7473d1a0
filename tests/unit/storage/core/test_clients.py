"""Tests for which clients may have continued on another path while their requests were waiting."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.storage.core.clients import ClientConnectionTracker


def test_a_lost_connection_counts_until_requests_have_flowed_without_it() -> None:
    clients = ClientConnectionTracker(6 * SECOND)
    assert not clients.poll({"a": 0, "b": 0}, SECOND, is_flowing=True)
    assert clients.poll({"a": 0}, 2 * SECOND, is_flowing=True)
    assert clients.poll({"a": 0}, 7 * SECOND, is_flowing=True)
    for now in (9, 11, 13):
        clients.poll({"a": 0}, now * SECOND, is_flowing=True)
    assert not clients.poll({"a": 0}, 15 * SECOND, is_flowing=True)


def test_silence_is_a_loss_and_a_message_ends_it() -> None:
    clients = ClientConnectionTracker(6 * SECOND)
    assert not clients.poll({"a": 5 * SECOND}, SECOND, is_flowing=False)
    assert clients.poll({"a": 6 * SECOND}, 2 * SECOND, is_flowing=False)
    assert not clients.poll({"a": 0}, 3 * SECOND, is_flowing=False)


def test_after_a_standstill_traffic_must_prove_the_connection_again() -> None:
    clients = ClientConnectionTracker(6 * SECOND)
    for now in range(1, 20):
        clients.poll({"a": 0}, now * SECOND, is_flowing=True)
    assert clients.poll({}, 40 * SECOND, is_flowing=True) and clients.poll({}, 41 * SECOND, is_flowing=True)
    clients.forget()
    assert not clients.poll({}, 42 * SECOND, is_flowing=True)
