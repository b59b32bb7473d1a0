"""The standby checks the lock service while all is well, and fails over when the name no longer resolves."""

from __future__ import annotations

import pytest

from quorate.lab.kernel import boottime_ns
from tests.waiting import until

from .live import SHORT_TOKEN_MS
from .lock_cluster import HOST, NODES, LockCluster, as_arbiter, with_arbiter

pytestmark = pytest.mark.namespaces
TOKEN = "/etc/quorate/arbiter.token"
CHECK_SECONDS = 40


def test_the_standby_has_tried_what_its_failover_needs() -> None:
    cluster = LockCluster(with_arbiter(is_fenced=True), as_arbiter(HOST), token_ms=SHORT_TOKEN_MS)
    lab = cluster.lab

    def run(node: str, command: str) -> str:
        return lab.run(node, ["sh", "-c", command], check=False).stdout

    def restart(node: str) -> None:
        run(node, "quorate reload")
        cluster.stack.wait_until_online(lab, NODES, CHECK_SECONDS)

    active, standby = cluster.settle()
    until(
        lambda: "nobody holds it" in run("n1", "quorate arbiters") + run("n2", "quorate arbiters"), "a settled service"
    )
    run(standby, f"cp -p {TOKEN} {TOKEN}.good; printf '%s' '{lab.read(active, TOKEN).strip()}' > {TOKEN}")
    restart(standby)
    assert run(active, "crmadmin -D").split()[-1] == active
    for node in NODES:
        until(
            lambda node=node: f"DOES NOT ANSWER {standby}: " in run(node, "quorate status"),
            "a banner",
            seconds=CHECK_SECONDS,
        )
    assert "see its `owners`" in run(active, "quorate arbiters")

    run(standby, f"cat {TOKEN}.good > {TOKEN}; grep -v {HOST} /etc/hosts > /tmp/hosts; cat /tmp/hosts > /etc/hosts")
    until(lambda: "ARBITER" not in run(active, "quorate status"), "the end of the banner", seconds=CHECK_SECONDS)

    restart(standby)  # Now only the state directory has the address.
    lost_at = boottime_ns()
    lab.power_off(active)
    lab.await_answer(lost_at, CHECK_SECONDS, [standby])
