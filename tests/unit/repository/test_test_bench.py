"""The test bench stays out of the package, and its judges stay independent of what they judge."""

from __future__ import annotations

from tests.find import imports, sources


def imported_by(directory):
    """Return each (file, imported name) below a directory."""
    files = [path for path in sources() if path.startswith(directory)]
    assert files
    return [(path, f"{module}.{name}") for path in files for module, name in imports(path)]


def test_the_package_imports_no_test_code():
    test_code = ("tests.", "generators.", "bench.", "unittest.", "pytest.")
    assert [(path, name) for path, name in imported_by("src/") if name.startswith(test_code)] == []


def test_the_plan_checker_shares_no_code_with_the_scheduler():
    """The model cannot import the core, so these imports cannot lead there either."""
    allowed = ("quorate.model.", "tests.campaigns.plan_checker.")
    own = [pair for pair in imported_by("tests/campaigns/plan_checker/") if pair[1].startswith(("quorate.", "tests."))]
    assert [(path, name) for path, name in own if not name.startswith(allowed)] == []


def test_the_checker_of_stated_waits_reads_only_the_status():
    parts = "lost_nodes controller fencing manager.hold_waits manager.outlooks manager.watchdog_waits"
    forbidden = tuple(f"quorate.core.{part}." for part in parts.split())
    found = imported_by("tests/campaigns/stated_waits/")
    assert [(path, name) for path, name in found if f"{name}.".startswith(forbidden)] == []
