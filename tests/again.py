"""A pytest plugin for `make test ONLY=again` that selects the tests that failed in the last run.

Tests that share a cluster may depend on each other, so a failed test is rerun together with the earlier tests that used
its cluster.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sharing import together


def failed(config: pytest.Config) -> set[str]:
    """Return the IDs of the failed tests, and of the files and directories that could not be collected."""
    return set(config.cache.get("cache/lastfailed", {}))


def shared_by(item: pytest.Item) -> set[tuple[str, str]]:
    """Return the module-scoped and class-scoped fixtures that a test shares with other tests of its file."""
    fixtures = item._fixtureinfo.name2fixturedefs  # type: ignore[attr-defined]
    return {
        (together(item.nodeid), name)
        for name, definitions in fixtures.items()
        if definitions[-1].scope in ("module", "class")
    }


def place_of(name: str, config: pytest.Config) -> Path:
    return config.rootpath / name.partition("::")[0]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    failed_paths = {place_of(each, config) for each in failed(config)}
    return (
        None
        if any(each.is_relative_to(collection_path) or collection_path.is_relative_to(each) for each in failed_paths)
        else True
    )


@pytest.hookimpl(trylast=True)  # run after pytest has ordered the tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep the failed tests and the earlier tests that share a fixture with them.

    If a failed ID matches no test, keep its whole file or directory. Otherwise the run could pass without it.
    """
    failed_ids, chosen, needed_fixtures = failed(config), list[pytest.Item](), set[tuple[str, str]]()
    whole_paths = {place_of(nodeid, config) for nodeid in failed_ids - {item.nodeid for item in items}}
    for item in reversed(items):
        if (
            item.nodeid in failed_ids
            or any(map(item.path.is_relative_to, whole_paths))
            or needed_fixtures & shared_by(item)
        ):
            chosen.append(item)
            needed_fixtures |= shared_by(item)
    items[:] = reversed(chosen)
