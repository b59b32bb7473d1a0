"""The plugin of `make test-again`: it chooses the tests that have failed.

Tests that share a cluster may build on each other. So a test runs again with those that had its cluster before it.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sharing import together


def failed(config: pytest.Config) -> set[str]:
    """Tests, and files and folders that could not be loaded."""
    return set(config.cache.get("cache/lastfailed", {}))


def shared_by(item: pytest.Item) -> set[tuple[str, str]]:
    """The fixtures that it has in common with other tests of its file."""
    fixtures = item._fixtureinfo.name2fixturedefs  # type: ignore[attr-defined]
    return {(together(item.nodeid), name) for name, each in fixtures.items() if each[-1].scope in ("module", "class")}


def place_of(name: str, config: pytest.Config) -> Path:
    return config.rootpath / name.partition("::")[0]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    places = {place_of(each, config) for each in failed(config)}
    return (
        None
        if any(each.is_relative_to(collection_path) or collection_path.is_relative_to(each) for each in places)
        else True
    )


@pytest.hookimpl(trylast=True)  # after pytest has put them into their order
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Where no test has the name that has failed, its whole file or folder runs: else the run could pass without it."""
    wanted, chosen, needed = failed(config), list[pytest.Item](), set[tuple[str, str]]()
    whole = {place_of(each, config) for each in wanted - {item.nodeid for item in items}}
    for item in reversed(items):
        if item.nodeid in wanted or any(map(item.path.is_relative_to, whole)) or needed & shared_by(item):
            chosen.append(item)
            needed |= shared_by(item)
    items[:] = reversed(chosen)
