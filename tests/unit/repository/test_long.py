"""The tests that tests/long.py names exist, so a rename cannot take a live failover out of `make test`."""

import re

import pytest

from tests import REPO_ROOT
from tests.long import LONG, QUICK, is_long


@pytest.mark.parametrize(("file", "pattern"), (LONG | QUICK).items())
def test_each_row_names_a_test(file, pattern):
    names = " ".join(re.findall(r"def (test_\w+)", (REPO_ROOT / "tests" / file).read_text()))
    alternatives = re.findall(r"\w+", pattern.partition(r"\[")[0])
    assert names
    assert [word for word in alternatives if word not in names] == []


def test_a_live_failover_is_quick_and_its_repetitions_are_long():
    assert not is_long("tests/cluster/test_faults.py::test_the_active_node_is_killed[heartbeat-1]")
    assert is_long("tests/cluster/test_faults.py::test_the_active_node_is_killed[heartbeat-2]")
