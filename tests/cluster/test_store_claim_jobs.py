"""Test jobs under `quorate claim` on two live nodes.

`make soak ONLY=files PART='store*'` runs these tests. The quick ones are in tests/contract/test_claim_jobs.py.
"""

from __future__ import annotations

import shlex
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.cluster.store_helpers import Nodes, two_nodes
from tests.contract.claim_jobs_helpers import QUORATE, WORKER, crontab_command
from tests.waiting import until

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
STORE_PID = "for p in /proc/[0-9]*; do ls -l $p/fd 2>/dev/null | grep -q /var/lib/quorate/store && echo ${p#/proc/}; done | head -1"


@pytest.fixture(scope="module")
def nodes() -> Nodes:
    return two_nodes()


def shell(nodes: Nodes, node: str, script: str) -> tuple[int, str]:
    return nodes.on(node, "sh", "-c", script)


def until_free(nodes: Nodes, name: str) -> None:
    until(
        lambda: shell(nodes, "n2", f"quorate claim {name} -- true")[0] == 0,
        lambda: shell(nodes, "n2", f"quorate claim {name} --show"),
    )


@pytest.mark.parametrize("delay_seconds", [0, 3])
def test_the_crontab_line_of_the_manual_runs_the_job_once(nodes: Nodes, delay_seconds: int) -> None:
    line = crontab_command().replace("nightly", f"nightly-{delay_seconds}")
    line = line.replace("/usr/sbin/quorate", QUORATE).replace("/usr/local/bin/backup", "echo ran")

    def cron(node: str, delay: int) -> tuple[int, str]:
        time.sleep(delay)
        return shell(nodes, node, f"env -i PATH=/usr/bin:/bin /bin/sh -c {shlex.quote(line)} </dev/null")

    with ThreadPoolExecutor() as pool:
        assert sorted(pool.map(cron, ["n1", "n2"], [0, delay_seconds])) == [(0, "ran\n"), (1, "")]
    assert [cron("n1", 0), cron("n2", 0)] == [(1, ""), (1, "")]


def test_the_name_is_free_for_the_next_period(nodes: Nodes) -> None:
    assert shell(nodes, "n1", "quorate claim period --for 5 -- true") == (0, "")
    until_free(nodes, "period")


@pytest.mark.parametrize("signal_name", ["TERM", "KILL"])
def test_the_other_node_waits_for_the_last_process_of_the_job(nodes: Nodes, signal_name: str) -> None:
    name = f"job-{signal_name}"
    job = shlex.quote(f"setsid sh -c {shlex.quote(WORKER)}; true")
    start = f"cd /tmp; rm -f pid; touch alive; quorate claim {name} -- sh -c {job} >/dev/null 2>&1 &"
    assert shell(nodes, "n1", f"{start} until [ -e pid ]; do sleep 0.1; done; kill -{signal_name} $!")[0] == 0
    assert shell(nodes, "n2", f"quorate claim {name} --wait 3 -- true") == (1, f"n1 has the claim {name}\n")
    assert shell(nodes, "n1", f"quorate claim {name} --release")[0] == 1
    shell(nodes, "n1", "rm /tmp/alive")
    until_free(nodes, name)


def test_a_worker_that_outlives_its_command_is_named_everywhere(nodes: Nodes) -> None:
    job = shlex.quote("sleep 600 >/dev/null 2>&1 & echo $! >/tmp/left")
    code, warning = shell(nodes, "n1", f"quorate claim left -- sh -c {job}")
    pid = int(shell(nodes, "n1", "cat /tmp/left")[1])
    worker = f"PID {pid} (sleep)"
    assert code == 0 and worker in warning
    for words in ("claim left --for 60 --quiet -- true", "claim left --release", "claim left --show", "store status"):
        assert worker in shell(nodes, "n1", f"quorate {words}")[1], words
    for words in ("claim left --show", "store status"):
        assert f'"pid": {pid}' in shell(nodes, "n1", f"quorate {words} --json")[1], words
    assert worker in shell(nodes, "n2", "quorate doctor --json")[1]
    assert worker in shell(nodes, "n1", "grep -r 'claim left' /var/log")[1]
    shell(nodes, "n1", f"kill {pid}")
    until_free(nodes, "left")
    assert "claim-still-held" not in shell(nodes, "n2", "quorate doctor --json")[1]


def test_a_guardian_without_a_store_exits_after_sigterm_and_logs_the_remedy(nodes: Nodes) -> None:
    """The job removes the link through which its guardian, which is its parent, would reach the store."""
    job = shlex.quote("echo $PPID; kill -TERM $PPID; rm /tmp/linked/store.sock; kill -KILL $(cat /tmp/caller)")
    prepare = "mkdir /tmp/linked; ln -s /run/quorate/store.sock /tmp/linked; echo $$ >/tmp/caller"
    guardian = int(
        shell(nodes, "n1", f"{prepare}; QUORATE_RUN=/tmp/linked exec quorate claim stranded -- sh -c {job}")[1].split()[
            0
        ]
    )
    until(lambda: shell(nodes, "n1", f"kill -0 {guardian}")[0] != 0, "the guardian exits")
    until(
        lambda: "quorate claim stranded --release" in shell(nodes, "n1", "cat /var/log/syslog")[1],
        "the remedy is logged",
    )
    assert shell(nodes, "n1", "quorate claim stranded --release") == (0, "")
    until_free(nodes, "stranded")


def test_a_lost_answer_does_not_block_the_job(nodes: Nodes) -> None:
    store = int(shell(nodes, "n2", STORE_PID)[1])
    supervisor = int(shell(nodes, "n2", f"ps -o ppid= {store}")[1])  # It would replace a hung store.
    assert shell(nodes, "n2", f"kill -STOP {supervisor} {store}")[0] == 0
    code, output = shell(nodes, "n1", "quorate claim unanswered -- echo ran")
    shell(nodes, "n2", f"kill -CONT {store} {supervisor}")
    assert code == 75, output
    until_free(nodes, "unanswered")
