"""The guardian of a claim waits for a store that may still release the name, and for no other."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable
from pathlib import Path

import pytest

from quorate.model.store import requests as rq
from quorate.store.commands import holding, releasing
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.store.client import StoreConnection, StoreUnreachable

DAY = 24 * 3600
FREE = rq.ClaimStatus("job", "", is_held_by_requester=False)
WAITING = rq.UnavailableReply("not-off", subject="n2")


class FakeStore(StoreConnection):
    """A store with its own clock, which moves when the guardian sleeps. If `answer` returns None, no store answers."""

    def __init__(self, run_dir: Path) -> None:
        super().__init__({"QUORATE_RUN": str(run_dir)})
        self.now = 0.0
        self.answer: Callable[[object], rq.StoreReply | None] = lambda request: None

    def send_request(self, request: object) -> rq.StoreReply:
        if (answer := self.answer(request)) is None:
            raise StoreUnreachable(Exit.DISCONNECT, "No store answers")
        return answer

    def sleep(self, seconds: float) -> None:
        self.now += seconds
        assert self.now < 3 * DAY, "the guardian never exits"

    def release(self, *, keep_until: float = 0.0, terminated_at: float = math.inf) -> bool:
        """Return whether the name was released."""
        with contextlib.suppress(CommandFailed):
            releasing.release_with_retries(
                self, "job", "holder", keep_until=keep_until, should_exit_soon=lambda: self.now >= terminated_at
            )
            return True
        return False


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeStore:
    fake = FakeStore(tmp_path)
    monkeypatch.setattr(holding, "boottime_now", lambda: fake.now)
    monkeypatch.setattr(releasing, "time", fake)
    return fake


def test_a_store_that_cannot_decide_is_awaited_without_a_limit(
    store: FakeStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(releasing, "RETRY_SECONDS_MAX", 600.0)
    store.answer = lambda request: WAITING if store.now < 2 * DAY else FREE
    assert store.release()


def test_a_store_that_starts_again_gets_the_release(store: FakeStore) -> None:
    store.answer = lambda request: None if store.now < 3600 else FREE
    assert store.release() and store.now < 3610


def test_a_store_that_never_comes_back_is_given_up_after_a_day(store: FakeStore) -> None:
    assert not store.release() and DAY <= store.now < DAY + 10


def test_a_removed_run_directory_ends_the_wait(store: FakeStore, tmp_path: Path) -> None:
    tmp_path.rmdir()
    assert not store.release() and store.now == 0


def test_a_refused_release_is_not_repeated(store: FakeStore) -> None:
    store.answer = lambda request: rq.RefusedReply(code="too-large")
    assert not store.release() and store.now == 0


def test_a_refused_expiry_becomes_a_release_at_its_time(store: FakeStore) -> None:
    store.answer = lambda request: rq.RefusedReply(code="full") if isinstance(request, rq.ClaimRequest) else FREE
    assert store.release(keep_until=600) and 600 <= store.now < 610


@pytest.mark.parametrize("terminated_at", [0, 1000])
def test_a_shutdown_does_not_wait_for_a_store_that_has_stopped(store: FakeStore, terminated_at: int) -> None:
    assert not store.release(terminated_at=terminated_at) and terminated_at <= store.now <= terminated_at + 5


def test_sigterm_leaves_time_for_a_fencing(store: FakeStore) -> None:
    store.answer = lambda request: WAITING
    assert not store.release(terminated_at=1000) and 1110 < store.now < 1130
