"""Tests of how `make test-of` finds the tests of a file."""

from __future__ import annotations

from tests import find


def test_tests_that_use_a_file_through_their_rig_are_its_tests() -> None:
    test_files = find.tests_of("src/quorate/core/controller/machine.py")
    assert "tests/unit/core/controller/test_controller.py" in test_files  # through rig.py
    assert "tests/unit/core/manager/test_options.py" in test_files  # imports it


def test_a_test_file_is_its_own_test() -> None:
    assert find.tests_of("tests/unit/machinery/test_find.py") == ["tests/unit/machinery/test_find.py"]


def test_a_file_gets_the_tests_of_its_package_or_of_the_one_above() -> None:
    for file, directory in [("messaging/rounds.py", "messaging"), ("fencing/race_delays.py", "fencing")]:
        own_tests = {find.relative(test) for test in (find.ROOT / "tests/unit/core" / directory).glob("test_*.py")}
        assert own_tests and own_tests <= set(find.tests_of(f"src/quorate/core/{file}"))
