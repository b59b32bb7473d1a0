"""A deleted user has no access, while a user who cannot be looked up right now keeps the previous groups."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import NoReturn

import pytest

from quorate.host.linux.accounts import DirectoryUnavailable, NoSuchUser, groups_of, name_of
from quorate.peer_requests.visitors import judge
from quorate.peer_requests.visitors.judge import CACHE_FALLBACK_NS, LOOKUP_INTERVAL_NS, UserGroupCache
from tests.waiting import async_until


class Directory:
    """A fake directory service. `says` is called for each lookup."""

    def __init__(self) -> None:
        self.asked = 0
        self.now = CACHE_FALLBACK_NS
        self.says: Callable[[], tuple[str, ...]] = lambda: ("ops",)
        self.accounts = UserGroupCache(self._find, lambda: self.now)

    def _find(self, user: str) -> tuple[str, ...]:
        self.asked += 1
        return self.says()

    def groups(self, user: str = "anna") -> tuple[str, ...]:
        return asyncio.run(self.accounts.groups_of(user))


def gone() -> NoReturn:
    raise NoSuchUser


def silent() -> NoReturn:
    raise DirectoryUnavailable


def test_a_deleted_user_has_no_access_until_recreated() -> None:
    directory = Directory()
    assert directory.groups() == directory.groups() == ("ops",) and directory.asked == 1
    directory.now += LOOKUP_INTERVAL_NS
    directory.says = gone
    for _ in range(2):
        with pytest.raises(NoSuchUser):
            directory.groups()
    directory.says = lambda: ()
    assert directory.groups() == ()


def test_a_recently_known_user_survives_a_directory_outage() -> None:
    directory = Directory()
    assert directory.groups() == ("ops",)
    directory.says = silent
    directory.now += CACHE_FALLBACK_NS - 1
    assert directory.groups() == ("ops",)
    directory.now += 1
    with pytest.raises(DirectoryUnavailable):
        directory.groups()
    with pytest.raises(DirectoryUnavailable):
        directory.groups("berta")


def test_a_directory_that_hangs_is_asked_once_and_holds_up_nobody_else(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(judge, "LOOKUP_TIMEOUT_SECONDS", 0.05)
    directory = Directory()

    async def run() -> None:
        never = asyncio.Event()
        loop = asyncio.get_running_loop()
        directory.says = lambda: asyncio.run_coroutine_threadsafe(never.wait(), loop).result() and ("ops",)
        lookups = [directory.accounts.groups_of("anna") for _ in range(40)]
        assert {type(result) for result in await asyncio.gather(*lookups, return_exceptions=True)} == {
            DirectoryUnavailable
        }
        assert await async_until(lambda: directory.asked) == 1
        assert await directory.accounts.groups_of("root") == () and await directory.accounts.groups_of("12345") == ()
        never.set()
        await async_until(lambda: not directory.accounts._lookups)
        assert await directory.accounts.groups_of("anna") == ("ops",) and directory.asked == 1

    asyncio.run(run())


def test_local_accounts_are_looked_up() -> None:
    assert "root" in groups_of("root") and name_of(0) == "root"
    for name in ("no-such-user", "a\0b"):
        with pytest.raises(NoSuchUser):
            groups_of(name)
    with pytest.raises(NoSuchUser):
        name_of(4_200_000_000)
