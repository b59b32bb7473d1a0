"""Check the predictions of `quorate prove` by injecting the same faults into real processes with the same files.

The proof must name the node that finally runs the service, and the nodes that are fenced. Times are printed but not
checked, because the machine may be busy. `make soak ONLY=predictions PART=proof` runs all rows of all clusters, and with
`CLUSTER=lock` those of one.
"""

from __future__ import annotations

import contextlib
import os
import time
from pathlib import Path
from typing import Any

import pytest

from quorate.analysis.proof.cases import all_cases
from quorate.analysis.proof.proof import form_cluster, prove
from quorate.analysis.proof.times import read_recorded_durations
from quorate.analysis.proof.verdicts import FaultOutcome, FaultVerdict
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.configuration import WEB_RESOURCES
from quorate.model.cib import Cib
from quorate.model.settings import Settings
from tests.waiting import until

from .live import retrying
from .rounds import tell
from .truth_clusters import KINDS, NODES
from .truth_faults import CUTS_CLIENTS, NOT_PLAYED, Ground

pytestmark = pytest.mark.namespaces

SEEN_S = 12  # by then a fault has been noticed, and any wrong fencing would have happened
STAYS_S = 45  # by then a service that is predicted to stay down would have recovered
SAMPLE = [("web", "{active} loses power"), ("web", "every heartbeat link fails")]
WANTED = os.environ.get("QUORATE_TRUTH", "")
CHOSEN = (
    [(name, row) for name, kind in KINDS.items() if WANTED in (name, "all") for row in kind.rows] if WANTED else SAMPLE
)


Ending = tuple[set[str], set[str]]


class Told:
    """The proof computed from a cluster's files and recording. `serving` is the active node before each simulated
    fault.
    """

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
        verdict = self._proof.find_verdict(self.text(row))
        assert verdict is not None and verdict.is_simulated, f"the proof does not play {self.text(row)!r}: {verdict}"
        return verdict


class Played:
    """A live cluster of one kind. Its proof is computed when the first row runs."""

    def __init__(self, name: str) -> None:
        self.name, self.kind = name, KINDS[name]
        self.cluster = self.kind.make()
        self._told: Told | None = None

    def told(self) -> Told:
        if self._told is None:
            self._told = Told(self.cluster, [row for name, row in CHOSEN if name == self.name])
        return self._told

    def settle(self) -> str:
        """Restore the cluster, clean up its failures, and return the active node."""
        active = str(self.cluster.settle())
        self.cluster.lab.run(active, ["crm_resource", "--cleanup"])
        until(retrying(self._are_links_up), "every link is back")
        return active

    def _are_links_up(self) -> bool:
        return not any(
            "disconnected" in self.cluster.lab.run(node, ["corosync-cfgtool", "-s"]).stdout for node in NODES
        )

    def holders(self) -> set[str]:
        """Return the nodes that hold the virtual IP. The client cannot tell, because a fault may cut it off too."""
        return {
            node
            for node, holdings in self.cluster.lab.address_holdings(VIRTUAL_IP).items()
            if any(holding.end is None for holding in holdings)
        }


@pytest.fixture(scope="module")
def played(request: pytest.FixtureRequest) -> Played:
    return Played(request.param)


@pytest.mark.skipif(WANTED not in ("", "all", "web"), reason="another cluster was chosen")
@pytest.mark.parametrize("played", ["web"], indirect=True)
def test_the_command_reads_the_running_cluster_and_its_recording(played: Played) -> None:
    played.cluster.settle()
    result = played.cluster.lab.run("n1", ["quorate", "prove"], check=False, timeout=300)
    assert result.returncode == 1, result.stdout + result.stderr
    first, second, *_ = result.stdout.splitlines()
    assert first.startswith("n1 n2, ") and "Times from history: address server" in first
    assert second == "UNSAFE      none: no service ever had two owners"


@pytest.mark.parametrize(("played", "row"), CHOSEN, indirect=["played"])
def test_a_row_of_the_proof_is_true(played: Played, row: str) -> None:
    with contextlib.ExitStack() as after:
        observed, predicted = _play(played, row, after)
    assert observed == predicted


def _play(played: Played, row: str, after: contextlib.ExitStack) -> tuple[Ending, Ending]:
    """Inject the row's fault, and return the observed and the predicted outcome: (address holders, fenced nodes)."""
    cluster, active = played.cluster, played.settle()
    other = next(node for node in NODES if node != active)
    prediction = played.told()
    verdict = prediction.verdict(row)
    names = {prediction.serving: active, prediction.other: other}  # node in the proof -> live node
    final_holders = {names[node] for node in verdict.worst_run.placement["address"]}
    hit = {names[node] for node in NODES if f"{node} loses power" in verdict.text or f"{node} hangs" in verdict.text}
    fenced = {names[node] for node in (*verdict.worst_run.fenced_by, *verdict.worst_run.self_fenced_nodes)} - hit
    cluster.lab.expect_fencing(*fenced, *hit)
    fault_at = boottime_ns()
    played.kind.rows[row](Ground(cluster, active, other, after))
    time.sleep(STAYS_S if verdict.outcome >= FaultOutcome.STAYS_DOWN else SEEN_S)
    predicted = (final_holders, fenced)

    def ending() -> Ending:
        return played.holders(), cluster.fenced(fault_at) - hit

    with contextlib.suppress(AssertionError):  # the caller compares the two outcomes
        until(retrying(lambda: ending() == predicted), f"it ends with {predicted}")
    observed = ending()
    if observed == predicted and final_holders and not any(name in row for name in CUTS_CLIENTS):
        cluster.lab.await_answer(boottime_ns(), 60)
        outage = cluster.lab.outage(fault_at)
        assert outage is not None
        # The resources that the client needs.
        predicted_ms = max(verdict.worst_run.outage_ms.get(name, 0) for name in WEB_RESOURCES)
        tell(f"{played.name}, {row}: told {predicted_ms / 1000:.1f} s, seen", outage.duration_ns / 1e9)
    return observed, predicted


@pytest.mark.soak
@pytest.mark.skipif(not WANTED, reason="`make soak ONLY=predictions PART=proof` plays all rows")
@pytest.mark.parametrize("played", [name for name in KINDS if WANTED in (name, "all")], indirect=True)
def test_no_row_is_left_out(played: Played) -> None:
    played.settle()
    prediction = played.told()
    known = {prediction.text(row) for row in played.kind.rows}
    untested = [row for row in prediction.all_rows if row not in known and not row.startswith(NOT_PLAYED)]
    tell(f"{played.name}: rows of the proof, {len(untested)} of them not played", float(len(prediction.all_rows)))
    assert not untested, "; ".join(untested)
