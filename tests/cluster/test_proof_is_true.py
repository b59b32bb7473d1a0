"""What `quorate prove` tells is so: rows of a proof are played on real processes as well, from the same files.

The proof must name the node that serves at the end, and the nodes that are fenced. Times are printed, not judged: the machine may be busy.
`make truth` plays all rows of all clusters, `make truth CLUSTER=lock` those of one.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from quorate.analysis.proof.cases import all_cases
from quorate.analysis.proof.proof import form_cluster, prove
from quorate.analysis.proof.times import read_recorded_durations
from quorate.analysis.proof.verdicts import FaultOutcome, FaultVerdict
from quorate.lab import LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, StackError
from quorate.lab.stacks.configuration import WEB_RESOURCES
from quorate.model.cib import Cib
from quorate.model.settings import Settings

from .rounds import tell
from .truth_clusters import KINDS, NODES
from .truth_faults import CUTS_CLIENTS, NOT_PLAYED, Ground

pytestmark = pytest.mark.namespaces

SEEN_S = 12  # by then a fault has been noticed, and who should not be fenced would have been
STAYS_S = 45  # what is told to stay down would have come back by then
SAMPLE = [("web", "{active} loses power"), ("web", "every heartbeat link fails")]
WANTED = os.environ.get("QUORATE_TRUTH", "")
CHOSEN = (
    [(name, row) for name, kind in KINDS.items() if WANTED in (name, "all") for row in kind.rows] if WANTED else SAMPLE
)


Ending = tuple[set[str], set[str]]


class Told:
    """The proof of a cluster's own files and of its recording. `serving`: who serves there before each fault."""

    def __init__(self, cluster: Any, rows: list[str]) -> None:
        cib = Cib.parse(cluster.lab.run("n1", ["cibadmin", "-Q"]).stdout.encode())
        settings = Settings.parse(cluster.lab.read("n1", "/etc/quorate/quorate.toml"), "quorate.toml")
        measured: dict[tuple[str, str], int] = {}
        for node in NODES:
            for key, ms in read_recorded_durations(str(Path(cluster.lab.directory, node, "lib/quorate")), node).items():
                measured[key] = max(ms, measured.get(key, 0))
        proved, _ = form_cluster(settings, cib, measured)
        self.all_rows = [fault.text for fault in all_cases(proved)]
        (self.serving,) = proved.outage_tracker.serving_nodes("address")
        self.other = next(node for node in NODES if node != self.serving)
        texts = [self.text(row) for row in rows]
        self._proof = prove(
            settings, cib, is_selected=lambda fault: fault.text in texts, seeds_max=1, recorded_durations=measured
        )

    def text(self, row: str) -> str:
        return row.format(active=self.serving, other=self.other)

    def verdict(self, row: str) -> FaultVerdict:
        found = self._proof.find_verdict(self.text(row))
        assert found is not None and found.is_simulated, f"the proof does not play {self.text(row)!r}: {found}"
        return found


class Played:
    """A cluster of one kind. What was told of it is read when the first row is played."""

    def __init__(self, name: str) -> None:
        self.name, self.kind = name, KINDS[name]
        self.cluster = self.kind.make()
        self._told: Told | None = None

    def told(self) -> Told:
        if self._told is None:
            self._told = Told(self.cluster, [row for name, row in CHOSEN if name == self.name])
        return self._told

    def settle(self) -> str:
        """Everything whole, and no failure remembered: the node that serves."""
        active = str(self.cluster.settle())
        self.cluster.lab.run(active, ["crm_resource", "--cleanup"])
        return active

    def holders(self) -> set[str]:
        """Who has the address now; a client may be cut off with the nodes."""
        return {
            node
            for node, holdings in self.cluster.lab.address_holdings(VIRTUAL_IP).items()
            if any(each.end is None for each in holdings)
        }


@pytest.fixture(scope="module")
def played(request: pytest.FixtureRequest) -> Iterator[Played]:
    made = Played(request.param)
    yield made
    made.cluster.close()


@pytest.mark.skipif(WANTED not in ("", "all", "web"), reason="another cluster was chosen")
@pytest.mark.parametrize("played", ["web"], indirect=True)
def test_the_command_reads_the_running_cluster_and_its_recording(played: Played) -> None:
    played.cluster.settle()
    done = played.cluster.lab.run("n1", ["quorate", "prove"], check=False, timeout=300)
    assert done.returncode == 1, done.stdout + done.stderr
    first, second, *_ = done.stdout.splitlines()
    assert first.startswith("n1 n2, ") and "Times from history: address server" in first
    assert second == "UNSAFE      none: no service ever had two owners"


@pytest.mark.parametrize(("played", "row"), CHOSEN, indirect=["played"])
def test_a_row_of_the_proof_is_true(played: Played, row: str) -> None:
    cluster = played.cluster
    try:
        with contextlib.ExitStack() as after:
            seen, told = _play(played, row, after)
        assert seen == told
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\n{cluster.lab.events()[-12:]}\n{cluster.logs()}") from error


def _play(played: Played, row: str, after: contextlib.ExitStack) -> tuple[Ending, Ending]:
    """Who has the address at the end, and who was fenced: as it was seen, and as it was told."""
    cluster, active = played.cluster, played.settle()
    other = next(node for node in NODES if node != active)
    told = played.told()
    verdict = told.verdict(row)
    names = {told.serving: active, told.other: other}  # of the proof -> here
    ends = {names[node] for node in verdict.worst_run.placement["address"]}
    hit = {names[node] for node in NODES if f"{node} loses power" in verdict.text or f"{node} hangs" in verdict.text}
    fenced = {names[node] for node in (*verdict.worst_run.fenced_by, *verdict.worst_run.self_fenced_nodes)} - hit
    struck = boottime_ns()
    played.kind.rows[row](Ground(cluster, active, other, after))
    time.sleep(STAYS_S if verdict.outcome >= FaultOutcome.STAYS_DOWN else SEEN_S)
    told_ending = (ends, fenced)

    def ending() -> Ending:
        return played.holders(), cluster.fenced(struck) - hit

    with contextlib.suppress(StackError):  # then the caller compares the two
        cluster.stack.wait_until(f"it ends with {told_ending}", lambda: ending() == told_ending, timeout=120)
    seen = ending()
    if seen == told_ending and ends and not any(each in row for each in CUTS_CLIENTS):
        cluster.lab.await_answer(boottime_ns(), 60)
        outage = cluster.lab.outage(struck)
        assert outage is not None
        told_ms = max(verdict.worst_run.outage_ms.get(each, 0) for each in WEB_RESOURCES)  # what the client asks
        tell(f"{played.name}, {row}: told {told_ms / 1000:.1f} s, seen", outage.duration_ns / 1e9)
    return seen, told_ending


@pytest.mark.skipif(not WANTED, reason="`make truth` plays all rows")
@pytest.mark.parametrize("played", [name for name in KINDS if WANTED in (name, "all")], indirect=True)
def test_no_row_is_left_out(played: Played) -> None:
    played.settle()
    told = played.told()
    known = {told.text(row) for row in played.kind.rows}
    left = [row for row in told.all_rows if row not in known and not row.startswith(NOT_PLAYED)]
    tell(f"{played.name}: rows of the proof, {len(left)} of them not played", float(len(told.all_rows)))
    assert not left, "; ".join(left)
