"""Tests of the client between the core and the arbiter drivers. A driver that cannot be opened yet is retried later."""

from __future__ import annotations

import asyncio
from pathlib import Path

import msgspec
import pytest

from quorate.core import events
from quorate.host.arbiters import Driver, Surroundings, arbiter_client
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Question, Verdict
from tests.waiting import async_until

from .surroundings import arbiter, look, surroundings


class Witness:
    async def ask(self, question: Question) -> ArbiterAnswer:
        return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.FREE)

    async def close(self) -> None: ...


def test_a_witness_whose_token_appears_late_is_opened_without_a_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(arbiter_client, "OPEN_RETRY_SECONDS", 0.01)
    token = tmp_path / "token"
    tried: list[bool] = []

    def open_(_: Arbiter, __: Surroundings) -> Driver:
        tried.append(token.exists())
        if not tried[-1]:
            raise ValueError("there is no token yet")
        return Witness()

    async def scenario() -> None:
        posted: list[events.Event] = []
        one = arbiter_client.ArbiterClient(
            (arbiter("witness"), arbiter("lock")), lambda: surroundings(tmp_path), posted.append, open_
        )
        one.start()
        await async_until(lambda: len(tried) >= 2)
        token.touch()
        await async_until(lambda: tried[-1])
        count = len(tried)
        await asyncio.sleep(0.05)
        assert (len(tried), posted) == (count, []), "opened once, and only what is written to"
        await one.close()

    asyncio.run(scenario())


class Lock:
    """A fake lock arbiter that appends its URL to `asked` and `closed`."""

    def __init__(self, url: str, asked: list[str], closed: list[str]) -> None:
        self.url, self.asked, self.closed = url, asked, closed

    async def ask(self, question: Question) -> ArbiterAnswer:
        self.asked.append(self.url)
        return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.FREE)

    async def close(self) -> None:
        self.closed.append(self.url)


def test_an_arbiter_is_contacted_at_its_current_url(tmp_path: Path) -> None:
    """The request names the URL, which overrides the settings on this node's disk."""
    asked_urls: list[str] = []
    closed: list[str] = []

    async def scenario() -> None:
        posted: list[events.Event] = []
        one = arbiter_client.ArbiterClient(
            (),
            lambda: surroundings(tmp_path),
            posted.append,
            lambda which, _: Lock(which.option("url"), asked_urls, closed),
        )
        for count, url in enumerate(("https://a", "https://a", "https://b"), 1):
            party = arbiter("lock", url=url)
            one.ask(msgspec.structs.replace(look(key=count, name="my-lock"), party=party))
            await async_until(lambda count=count: len(posted) == count)  # type: ignore[misc]
        await async_until(lambda: closed == ["https://a"])
        await one.close()

    asyncio.run(scenario())
    assert asked_urls == ["https://a", "https://a", "https://b"] and closed == ["https://a", "https://b"]
