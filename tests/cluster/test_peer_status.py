"""Test on two live nodes that `crmadmin -S` says "ok" only of a peer that answers, as DRBD's fence handler requires."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

TOKEN_MS = 10_000  # long enough that the peer is still a member when it is asked


def test_a_dead_peer_that_is_still_a_member_is_not_ok() -> None:
    stack = QuorateStack()
    lab = LiveLab(plan_cluster(stack, ("n1", "n2"), token_ms=TOKEN_MS))
    lab.power_on()
    wait_until_idle(stack, lab)

    def ask(node: str, peer: str) -> tuple[int, str]:
        result = lab.run(node, ["crmadmin", "-t", "1000ms", "-S", peer], check=False)
        return result.returncode, result.stdout

    until(retrying(lambda: ask("n1", "n2")[1].endswith(": ok\n")), "n2 answers")
    until(retrying(lambda: ask("n2", "n1")[1].endswith(": ok\n")), "n1 answers")
    # The handler also reads a CIB through a pipe, with the old option for XML.
    status = lab.run("n1", ["sh", "-c", "cibadmin -Q -t 60 | CIB_file=/proc/self/fd/0 crm_mon --as-xml"]).stdout
    assert 'with_quorum="true"' in status

    lab.power_off("n2")
    assert ask("n1", "n2") == (124, "")
    assert "n2" in lab.run("n1", ["crm_node", "-p"]).stdout.split()
