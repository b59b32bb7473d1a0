"""Configuration for all tests: Hypothesis profiles, isolation from the host, markers and the pytest-xdist scheduler."""

from __future__ import annotations

import gc
import os
import shutil
import signal
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import hypothesis
import pytest
from hypothesis.internal.conjecture import providers

from quorate.base.own_programs import shipped_agents_directory
from quorate.host.event_loop import disk_threads
from quorate.lab import missing_prerequisite
from quorate.tools.monitor import output_schema
from tests import REPO_ROOT
from tests.long import has_long_tests, has_quick_tests, is_extended, is_long
from tests.sharing import Sharing
from tests.waiting import PATIENCE_SECONDS

OF_THE_PRODUCT = (
    "/etc/quorate",
    "/run/quorate",
    "/var/lib/pacemaker",
    "/var/lib/quorate",
    "/var/lib/quorate-arbiter",
    "/var/lib/quorate-witness",
)
# These limits only end a test that hangs. They include its fixtures.
QUICK_TIME_LIMIT_S = 300
TIME_LIMITS_S = {"long": 900, "extended": 1800, "soak": 4 * 3600}  # by marker
SLOW = (hypothesis.HealthCheck.too_slow,)  # a busy machine must not fail a test
# Only `make simulate ONLY=properties` searches at random. Every other run tries the same examples, so that its result is no chance.
hypothesis.settings.register_profile(
    "fuzz", deadline=None, max_examples=5000, print_blob=True, suppress_health_check=SLOW, derandomize=False
)
hypothesis.settings.register_profile(
    "default", deadline=None, max_examples=50, print_blob=True, suppress_health_check=SLOW, derandomize=True
)
hypothesis.settings.load_profile("default")
# Make a failed assertion in a helper module show its values, as it does in a test file.
pytest.register_assert_rewrite(
    *(
        ".".join(file.relative_to(REPO_ROOT).with_suffix("").parts)
        for pattern in ("*_helpers.py", "*_cases.py")
        for file in (REPO_ROOT / "tests").rglob(pattern)
    )
)


@pytest.fixture(autouse=True, scope="session")
def nothing_is_left_on_this_machine() -> Iterator[None]:
    """Fail the run if a test creates one of quorate's system directories instead of using a temporary one.

    Directories that existed before are ignored, because they may belong to a running node.
    """
    missing = [path for path in OF_THE_PRODUCT if not os.path.lexists(path)]
    yield
    assert [path for path in missing if os.path.lexists(path)] == [], "a test has made this outside its own folder"


@pytest.fixture(autouse=True)
def no_peer_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hide the schemas of an installed Pacemaker, which the XML output would follow. Schema tests set their own."""
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", "/nonexistent")


@pytest.fixture(autouse=True, scope="session")
def disks_answer_in_time() -> None:
    """Keep a busy machine from looking like a disk that hangs. Tests of such disks set their own time."""
    disk_threads.WAIT_SECONDS = PATIENCE_SECONDS


@pytest.fixture(autouse=True, scope="session")
def examples_ignore_earlier_tests() -> Iterator[None]:
    """Keep Hypothesis from drawing constants from the modules that happen to be loaded. It has no setting for this."""
    with pytest.MonkeyPatch.context() as patch:
        if hypothesis.settings().derandomize:
            patch.setattr(providers, "_get_local_constants", providers.Constants)
        yield


def pytest_sessionstart() -> None:
    """Copy edited agents into `.venv`, where live clusters find them. Otherwise only `make` would install them."""
    for kind in ("resource", "fence", "alert"):
        sources, installed = REPO_ROOT / "agents" / kind, shipped_agents_directory(kind)
        if not installed.is_relative_to(REPO_ROOT / ".venv"):
            continue
        for source in (path for path in sources.rglob("*") if path.is_file() and path.suffix != ".pyc"):
            copy = installed / source.relative_to(sources)
            if not copy.exists() or copy.read_bytes() != source.read_bytes():
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(source, copy)


def pytest_configure() -> None:
    """Restore the SIGINT handler if it is ignored, as it is in a script's background job.

    Otherwise every process that a test starts would inherit the setting and ignore Ctrl-C.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Exclude the collected modules and tests from garbage collection, because they live until the run ends."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 20, 50)  # simulated clusters have many objects and few cycles
        gc.enable()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Keep the workers of `make test` and `make test ONLY=long` from importing files that have no test for them."""
    selection = config.getoption("markexpr")
    if not collection_path.match("test_*.py") or not ("not long" in selection or selection.startswith("long and ")):
        return None
    has_tests = has_quick_tests if "not long" in selection else has_long_tests
    return None if has_tests(str(collection_path.relative_to(REPO_ROOT / "tests"))) else True


@pytest.hookimpl(tryfirst=True)  # run before `-m` selects tests by marker
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the long tests, limit the time of each test, and skip those that need namespaces if there are none."""
    problem = missing_prerequisite()
    for item in items:
        if is_long(item.nodeid):
            item.add_marker("long")
        if is_extended(item.nodeid):
            item.add_marker("extended")
        if "PYTEST_TIMEOUT" not in os.environ and not item.get_closest_marker("timeout"):
            limits = (seconds for marker, seconds in TIME_LIMITS_S.items() if item.get_closest_marker(marker))
            item.add_marker(pytest.mark.timeout(max(limits, default=QUICK_TIME_LIMIT_S)))
        if problem and item.get_closest_marker("namespaces"):
            item.add_marker(pytest.mark.skip(reason=problem))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Sharing | None:  # a type of pytest-xdist
    return Sharing(config, log) if config.getvalue("dist") == "loadfile" else None
