"""Test two threats to quorum and to healthy nodes: stopping half of the nodes, and a clock that is years behind."""

from __future__ import annotations

import time

import pytest

from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .daily_cluster import SETTINGS, Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3", "n4")
PATIENT_S = 20  # a node that considered the others lost would have fenced one by then
# This shifts the clock for all Python programs on the node.
BEHIND = """\
import time
_time, _time_ns, _years = time.time, time.time_ns, 5 * 31_556_952
time.time = lambda: _time() - _years
time.time_ns = lambda: _time_ns() - _years * 10**9
"""


@pytest.fixture(scope="module")
def four() -> Daily:
    return Daily(nodes=NODES, token_ms=SHORT_TOKEN_MS)


def test_stopping_two_of_four_nodes_needs_force(four: Daily) -> None:
    four.begin()
    refused = four.lab.run("n1", ["crm", "cluster", "stop", "n3", "n4"], check=False)
    assert refused.returncode and "quorum" in refused.stderr and "--force" in refused.stderr, refused
    assert four.stack.online_nodes(four.lab, "n1") == set(NODES)


def test_a_node_whose_clock_is_years_behind_causes_no_fencing(four: Daily) -> None:
    four.begin()
    until(retrying(lambda: four.holders() == ["n2"]), "n2 serves")
    four.stop("n4")
    four.run("sh", "-e", "-c", "rm -rf /var/lib/quorate; cat >/etc/sitecustomize.py", node="n4", stdin=BEHIND)
    run = f"PYTHONPATH=/etc exec {BIN}/python -Pm quorate.cli.main run --config {SETTINGS} >>/var/log/boot-0.log 2>&1"
    four.lab.run("n4", ["sh", "-c", f"setsid sh -c '{run}' </dev/null >/dev/null 2>&1 &"])
    until(retrying(lambda: four.lab.run("n4", ["crm_mon", "-1"]).stdout), "n4 is up")
    time.sleep(PATIENT_S)
    assert four.holders() == ["n2"] and four.fenced() == []
    assert four.stack.online_nodes(four.lab, "n1") == set(NODES)
    years = [int(four.stack.logs(four.lab, node).splitlines()[-1][:4]) for node in ("n1", "n4")]
    assert years[0] - years[1] >= 4, years  # the clock really is behind  # the clock really is behind
