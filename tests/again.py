"""The plugin of `make test-again`: it chooses the tests that have failed.

Tests that share a cluster may build on each other. So a test runs again with those that had its cluster before it.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sharing import together


def failed(config: pytest.Config) -> set[str]:
    """Tests, and files that could not be loaded."""
    return set(config.cache.get("cache/lastfailed", {}))


def shared_by(item: pytest.Item) -> set[tuple[str, str]]:
    """The fixtures that it has in common with other tests of its file."""
    fixtures = item._fixtureinfo.name2fixturedefs  # type: ignore[attr-defined]
    return {(together(item.nodeid), name) for name, each in fixtures.items() if each[-1].scope in ("module", "class")}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    files = {config.rootpath / each.partition("::")[0] for each in failed(config)}
    return None if any(each.is_relative_to(collection_path) for each in files) else True


@pytest.hookimpl(trylast=True)  # after pytest has put them into their order
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted, chosen, needed = failed(config), list[pytest.Item](), set[tuple[str, str]]()
    for item in reversed(items):
        if wanted & {item.nodeid, item.nodeid.partition("::")[0]} or needed & shared_by(item):
            chosen.append(item)
            needed |= shared_by(item)
    items[:] = reversed(chosen)
