"""The proof is computed in a separate process, within limits."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from quorate.console.cluster import Principal
from quorate.console.live import workers
from quorate.console.manager import LiveCluster
from quorate.console.values import Fault, Proof
from tests.campaigns.life.cluster import initial_settings
from tests.waiting import PATIENCE_SECONDS

from .acts_helpers import post
from .asking import asked
from .reads_helpers import ROOT, app
from .standing import cluster, live

READ = "import pickle, sys; task = pickle.load(sys.stdin.buffer); "
FOUND = """found = b'{"faults": [{"id": "c1", "text": "%d", "kind": "node", "verdict": "survives"}]}' % (task.cib == task.present); """

# The real worker, limited to one fault and at normal priority, because it would wait a long time on a busy machine.
REAL = """
import os, runpy
from quorate.analysis.proof import proof
os.sched_setscheduler = lambda *given: None
prove = proof.prove
proof.prove = lambda *given, **how: prove(*given, **{"is_selected": lambda fault: fault.text == "n1 loses power", "seeds_max": 1, **how})
runpy.run_module("quorate.console.proving.worker", run_name="__main__")
"""


def held_worker(gate: Path) -> str:
    """Return the program of a worker that answers only once the file `gate` exists."""
    wait = f"import os, time\nwhile not os.path.exists({str(gate)!r}): time.sleep(0.01)\n"
    return f"{READ}{FOUND}{wait}sys.stdout.buffer.write(found)"


def proved(
    monkeypatch: pytest.MonkeyPatch, directory: Path, program: str, work: Callable[[LiveCluster], Awaitable[None]]
) -> None:
    monkeypatch.setattr(workers, "PROOF_WORKER", (sys.executable, "-c", program))

    async def inner() -> None:
        async with live(cluster(2), directory, settings=initial_settings(["n1", "n2"])) as live_cluster:
            await work(live_cluster)

    asyncio.run(inner())


async def ended(found: LiveCluster) -> Proof:
    async with asyncio.timeout(PATIENCE_SECONDS):
        while (newest := (await found.proofs(ROOT))[0]).state == "running":  # noqa: ASYNC110 - polls as a browser does
            await asyncio.sleep(0.01)
    return newest


def test_one_proof_runs_at_a_time_for_the_current_or_a_staged_configuration(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    async def work(found: LiveCluster) -> None:
        assert (await asked(app(found), "GET", "/api/v1/proofs")).json == []
        assert (await post(found, "/proofs")).status == 202
        assert (await post(found, "/proofs")).json["code"] == "busy"
        (tmp_path / "go").touch()
        proof = await ended(found)
        assert proof.faults == (Fault(id="c1", text="0", kind="node", verdict="survives"),) and not proof.is_stale
        document = (await found.configuration(ROOT)).replace(b'id="db" class', b'id="db" description="x" class')
        change = await found.stage_change(ROOT, document)
        assert (await post(found, f"/changes/{change.id}/proof", who=ROOT)).json["change"] == change.id
        await ended(found)
        # The newest comes first, even within one second.
        assert [entry.change for entry in await found.proofs(ROOT)] == [
            change.id,
            "",
        ]
        assert (await post(found, "/proofs")).status == 202
        assert [entry.change for entry in await found.proofs(ROOT)] == ["", change.id]
        await ended(found)
        # This user may not see the change.
        assert [entry.change for entry in await found.proofs(Principal(user="root", scope="operate"))] == [""]

    proved(monkeypatch, tmp_path, held_worker(tmp_path / "go"), work)


def test_each_user_may_have_one_proof_pending(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    async def work(found: LiveCluster) -> None:
        document = (await found.configuration(ROOT)).replace(b'id="db" class', b'id="db" description="x" class')
        change = await found.stage_change(ROOT, document)
        assert (await post(found, "/proofs", who=Principal(user="hacluster", scope="configure"))).status == 202
        assert (await post(found, f"/changes/{change.id}/proof", who=ROOT)).status == 202
        assert (await post(found, "/proofs", who=ROOT)).json["code"] == "busy"
        (tmp_path / "go").touch()
        await ended(found)
        assert [proof.state for proof in await found.proofs(ROOT)] == ["done"] * 2

    proved(monkeypatch, tmp_path, held_worker(tmp_path / "go"), work)


@pytest.mark.parametrize(
    "program, problem", [("import time; time.sleep(999)", "It took longer"), ("raise SystemExit(3)", "exited with 3")]
)
def test_a_timeout_or_crash_of_the_worker_is_reported(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, program: str, problem: str
) -> None:
    async def work(found: LiveCluster) -> None:
        await found.prove(ROOT)
        proof = await ended(found)
        assert proof.state == "failed" and problem in proof.problem and "`quorate prove`" in proof.problem

    monkeypatch.setattr(workers, "PROOF_SECONDS_MAX", 0.5 if "sleep" in program else PATIENCE_SECONDS)
    proved(monkeypatch, tmp_path, program, work)


def test_the_worker_plays_faults_and_compares(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    async def work(found: LiveCluster) -> None:
        await found.prove(ROOT)
        (nothing,) = (await ended(found)).faults
        assert (nothing.text, nothing.verdict) == ("nothing fails", "stays-down") and nothing.remedy
        document = await found.configuration(ROOT)
        accepted = document.replace(
            b'name="run-without-defence" value="true"', b'name="two-nodes-without-defence" value="accepted"'
        )
        await found.prove(ROOT, (await found.stage_change(ROOT, accepted)).id)
        changed = await ended(found)
        assert [fault.text for fault in changed.faults] == ["n1 loses power"], changed.faults

    proved(monkeypatch, tmp_path, REAL, work)
