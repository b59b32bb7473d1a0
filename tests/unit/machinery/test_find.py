"""make test-of: which tests belong to a file."""

from __future__ import annotations

from tests import find


def test_tests_that_use_a_file_through_their_rig_are_its_tests() -> None:
    found = find.tests_of("src/quorate/core/controller/machine.py")
    assert "tests/unit/core/controller/test_controller.py" in found  # through rig.py
    assert "tests/unit/core/manager/test_options.py" in found  # imports it


def test_a_test_is_its_own() -> None:
    assert find.tests_of("tests/unit/machinery/test_find.py") == ["tests/unit/machinery/test_find.py"]
