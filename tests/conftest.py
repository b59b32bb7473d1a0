"""Settings for all tests: Hypothesis profiles, and who may make namespaces."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import hypothesis
import pytest

from quorate.lab import missing_prerequisite
from quorate.tools.monitor import output_schema
from tests import REPO_ROOT
from tests.long import has_quick_tests, is_long
from tests.sharing import Sharing

OF_THE_PRODUCT = (
    "/etc/quorate",
    "/run/quorate",
    "/var/lib/pacemaker",
    "/var/lib/quorate",
    "/var/lib/quorate-arbiter",
    "/var/lib/quorate-witness",
)
SLOW = (hypothesis.HealthCheck.too_slow,)  # a busy machine is no fault of the test
hypothesis.settings.register_profile(
    "default", deadline=None, max_examples=50, print_blob=True, suppress_health_check=SLOW
)
hypothesis.settings.register_profile(
    "fuzz", deadline=None, max_examples=5000, print_blob=True, suppress_health_check=SLOW
)
hypothesis.settings.load_profile("default")
# A failed assertion in a shared module shows its values, as one in a test file does.
pytest.register_assert_rewrite(
    *(
        ".".join(file.relative_to(REPO_ROOT).with_suffix("").parts)
        for pattern in ("*_helpers.py", "*_cases.py")
        for file in (REPO_ROOT / "tests").rglob(pattern)
    )
)


@pytest.fixture(autouse=True, scope="session")
def nothing_is_left_on_this_machine() -> Iterator[None]:
    """Each test writes into folders of its own. What was here before may belong to a node that runs."""
    missing = [place for place in OF_THE_PRODUCT if not os.path.lexists(place)]
    yield
    assert [place for place in missing if os.path.lexists(place)] == [], "a test has made this outside its own folder"


@pytest.fixture(autouse=True)
def no_peer_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The XML follows the schemas of an installed Pacemaker; a test that is about them sets its own."""
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", "/nonexistent")


def pytest_configure() -> None:
    """Started in the background of a script, the tests would hand on to what they start that Ctrl-C is ignored."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Modules and tests stay to the end: no search for garbage among them, neither while they are loaded nor later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 20, 50)  # simulated clusters have many objects and few cycles
        gc.enable()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare every process of `make test` the import of files whose tests are all long."""
    if "not long" not in config.getoption("markexpr") or not collection_path.match("test_*.py"):
        return None
    return None if has_quick_tests(str(collection_path.relative_to(REPO_ROOT / "tests"))) else True


@pytest.hookimpl(tryfirst=True)  # before markers choose
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Who may not make namespaces is told so by each test that needs them."""
    problem = missing_prerequisite()
    for item in items:
        if is_long(item.nodeid):
            item.add_marker("long")
        if problem and item.get_closest_marker("namespaces"):
            item.add_marker(pytest.mark.skip(reason=problem))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Sharing | None:  # noqa: ANN401 - of pytest-xdist
    return Sharing(config, log) if config.getvalue("dist") == "loadfile" else None
