"""Test scenarios S7 and S8 in namespaces: two nodes with a shared quorum disk.

When the heartbeats are cut, exactly one node runs the service, and the other is evicted or has stopped it first. The
cut is repeated 5 times, and more often in `make soak`. Other tests break the disk or hang a node.
"""

from __future__ import annotations

import signal
import sys
import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.quorate import BIN
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.waiting import until

from .disk_cluster import DEVICE, LEASE_MS, NODES, WATCHDOG_MS, DiskCluster, configuration
from .live import SHORT_TOKEN_MS, retrying
from .rounds import cuts, note
from .web_cluster import OUTAGE_NS_MAX, interruptions

pytestmark = pytest.mark.namespaces

BLOCK_FILE = """
import fcntl, os, shutil, signal, subprocess, sys, time
subprocess.run(["mount", "--bind", shutil.copy(sys.argv[1], "/run"), sys.argv[1]], check=True)
signal.signal(signal.SIGIO, signal.SIG_IGN)
fcntl.fcntl(os.open(sys.argv[1], os.O_RDONLY), fcntl.F_SETLEASE, fcntl.F_WRLCK)
if not os.fork():
    os.setsid()
    os.closerange(0, 3)
    time.sleep(int(sys.argv[2]))
"""


@pytest.fixture(scope="module")
def evicting() -> DiskCluster:
    """Provide a cluster with the smart lock and disk fencing."""
    return DiskCluster(configuration(is_fenced=True))


@pytest.fixture(scope="module")
def holding() -> DiskCluster:
    """Provide a cluster with the plain lock and disk fencing."""
    return DiskCluster(configuration(is_fenced=True), hold=True, token_ms=SHORT_TOKEN_MS)


@pytest.fixture(scope="module")
def lapsing() -> DiskCluster:
    """Provide a cluster with the smart lock and no fencing."""
    return DiskCluster(configuration(is_fenced=False), token_ms=SHORT_TOKEN_MS)


def _one_is_left(cluster: DiskCluster, cut: int, marks: dict[str, int]) -> tuple[str, str]:
    """Assert that one node has the lock and the service, and that the other got a poison pill. Return
    (winner, loser).
    """
    until(lambda: sum(map(cluster.lab.lives, NODES)) == 1, "one node has ended")
    winner = next(node for node in NODES if cluster.lab.lives(node))
    loser = next(node for node in NODES if node != winner)
    cluster.lab.await_answer(boottime_ns(), 20, [winner])
    assert cluster.lab.lives(winner)
    assert " disk-letter: " in cluster.log_since(loser, marks[loser])
    assert " disk-letter: " not in cluster.log_since(winner, marks[winner])
    assert cluster.holder() == winner
    outage = cluster.lab.outage(cut)
    assert outage is not None
    assert outage.duration_ns <= OUTAGE_NS_MAX
    assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
    return winner, loser


@cuts(3)
def test_the_heartbeats_are_cut_and_one_side_evicts_the_other(evicting: DiskCluster, number: int) -> None:
    serving, _ = evicting.settle()
    marks = {node: evicting.mark(node) for node in NODES}
    cut = boottime_ns()
    evicting.lab.expect_fencing(*NODES)
    evicting.lab.cut(serving, "net1")
    winner, loser = _one_is_left(evicting, cut, marks)
    expected_line = f" fenced: {loser} is fenced (off, device evict, by {winner})"
    until(lambda: expected_line in evicting.log_since(winner, marks[winner]), "the fencing is told")
    if loser == serving:
        assert evicting.lab.released_at(loser, cut) < evicting.lab.taken_at(winner, cut)
    print(f"{serving} served, {winner} won, outage {note('S7, the quorum disk', evicting.lab, cut):.2f} s")


def test_a_disk_that_fails_moves_nothing_while_the_heartbeats_are_there(evicting: DiskCluster) -> None:
    serving, _ = evicting.settle()
    marks = {node: evicting.mark(node) for node in NODES}
    fault_at = boottime_ns()
    evicting.spoil_disk()
    time.sleep(9)  # longer than the tolerance for an unreadable mailbox and the watchdog timeout
    assert interruptions(evicting.lab, serving, fault_at) == []
    assert evicting.strikes(fault_at) == set()
    for node in NODES:
        assert "the letter box of this node ends too soon" in evicting.log_since(node, marks[node])
    evicting.mend_disk()
    assert evicting.settle()[0] == serving


def test_the_dc_shows_that_its_peer_cannot_use_the_disk(evicting: DiskCluster) -> None:
    evicting.settle()
    dc = evicting.lab.run("n1", [f"{BIN}/crmadmin", "-D"]).stdout.split()[-1]
    (peer,) = set(NODES) - {dc}

    def has_banner() -> bool:
        return f"DOES NOT ANSWER {peer}: " in evicting.lab.run(dc, [f"{BIN}/quorate", "status"], check=False).stdout

    socket = "/run/quorate/disk-qd.sock"
    evicting.lab.run(peer, ["mv", socket, f"{socket}.hidden"])
    evicting.lab.signal(peer, signal.SIGKILL, *evicting.stack.manager_patterns)  # The next one cannot connect.
    until(has_banner, "a banner", pause=1, seconds=40)
    evicting.lab.run(peer, ["mv", f"{socket}.hidden", socket])
    until(lambda: not has_banner(), "the end of the banner", pause=1, seconds=40)


def test_without_disk_and_heartbeats_nobody_serves(evicting: DiskCluster) -> None:
    """The active node loses the lock and stops. Neither node can read its mailbox, so their watchdogs reset both."""
    serving, other = evicting.settle()
    evicting.spoil_disk()
    time.sleep(1)
    cut = boottime_ns()
    evicting.lab.expect_fencing(*NODES)
    evicting.lab.cut(serving, "net1")
    until(lambda: not any(map(evicting.lab.lives, NODES)), "both have ended")
    until(
        lambda: not any(holding.end is None for holding in evicting.lab.address_holdings(VIRTUAL_IP)[serving]),
        "its end is noted",
    )
    assert [holding for holding in evicting.lab.address_holdings(VIRTUAL_IP)[other] if holding.begin > cut] == []
    until(lambda: evicting.strikes(cut) == set(NODES), "it was their watchdogs")
    evicting.mend_disk()
    evicting.settle()
    assert evicting.lab.overlapping_holdings(VIRTUAL_IP) == []


def test_a_change_of_the_settings_resets_nobody_while_reads_stall(evicting: DiskCluster) -> None:
    """A lease on the program of the disk process blocks whoever opens it, as a stalled system disk would."""
    serving, _ = evicting.settle()
    command_line = evicting.lab.run("n1", ["pgrep", "-af", "quorate.host.disk.service"]).stdout
    program = next(word for word in command_line.split() if word.endswith("site-packages"))
    program += "/quorate/host/disk/service.py"
    stalled_at, stall_s = boottime_ns(), WATCHDOG_MS // 1000 + 8
    for node in NODES:
        evicting.lab.run(node, [sys.executable, "-c", BLOCK_FILE, program, str(stall_s)])
    evicting.lab.run("n1", [f"{BIN}/quorate", "set", f"token_ms={TOKEN_MS_DEFAULT - 100}", "--yes"])
    time.sleep(stall_s)
    assert evicting.strikes(stalled_at) == set()
    assert interruptions(evicting.lab, serving, stalled_at) == []


def test_the_disk_is_removed_and_added_again_without_a_reset(evicting: DiskCluster) -> None:
    """The next test relies on the watchdog to cover the disk that is added here."""
    serving, _ = evicting.settle()
    removed_at, change = boottime_ns(), [f"{BIN}/quorate", "arbiter"]
    evicting.lab.run("n1", [*change, "remove", "qd", "--yes"])
    time.sleep(WATCHDOG_MS / 1000 + 3)
    assert all(map(evicting.lab.lives, NODES))
    times = (f"lease_ms={LEASE_MS}", "timeout_ms=1000", "interval_ms=500")
    evicting.lab.run("n1", [*change, "add", "qd", "disk", f"device={DEVICE}", *times, "--yes"])
    evicting.settle()
    assert interruptions(evicting.lab, serving, removed_at) == []


def test_who_is_cut_off_while_its_disk_process_hangs_is_ended_by_its_watchdog(evicting: DiskCluster) -> None:
    """The node cannot read a poison pill. Its silence counts only after its watchdog timeout, when it is off."""
    serving, other = evicting.settle()
    hung = boottime_ns()
    evicting.lab.expect_fencing(serving)
    evicting.lab.signal(serving, signal.SIGSTOP, "quorate.host.disk.service")
    evicting.lab.cut(serving, "net1")
    evicting.lab.await_answer(hung, 40, [other])
    assert evicting.strikes(hung) == {serving}
    assert evicting.lab.released_at(serving, hung) < evicting.lab.taken_at(other, hung)
    assert evicting.lab.overlapping_holdings(VIRTUAL_IP) == []


@pytest.mark.soak
def test_a_node_whose_manager_and_supervisor_hang_is_reset(evicting: DiskCluster) -> None:
    """Nothing can restart the manager. The node is evicted or reset by its watchdog, and the service fails over."""
    serving, other = evicting.settle()
    hung = boottime_ns()
    evicting.lab.expect_fencing(serving)
    evicting.lab.signal(serving, signal.SIGSTOP, "quorate", "run")
    evicting.lab.signal(serving, signal.SIGSTOP, "quorated")
    evicting.lab.await_answer(hung, 40, [other])
    assert not evicting.lab.lives(serving)
    assert evicting.lab.released_at(serving, hung) < evicting.lab.taken_at(other, hung)


def test_the_plain_lock_is_with_the_node_that_serves_and_a_cut_moves_nothing(holding: DiskCluster) -> None:
    """The active node need not be the DC, so the service is first moved away from the DC."""
    serving, other = holding.settle()
    if serving == holding.lab.dc():
        holding.move("web", other)
        serving, other = other, serving
    until(retrying(lambda: holding.holder() == serving), "who serves has the lock")
    assert holding.lab.dc() == other
    marks = {node: holding.mark(node) for node in NODES}
    cut = boottime_ns()
    holding.lab.expect_fencing(other)
    holding.lab.cut(serving, "net1")
    winner, _ = _one_is_left(holding, cut, marks)
    assert winner == serving
    assert interruptions(holding.lab, serving, cut) == []


def test_a_dead_holders_service_is_taken_over_after_its_lease_and_its_watchdogs_time(holding: DiskCluster) -> None:
    holder, other = holding.settle()
    until(retrying(lambda: holding.holder() == holder), "who serves has the lock")
    cut = boottime_ns()
    holding.lab.power_off(holder)
    until(retrying(lambda: holding.holder() == other), "the other has the lock")
    holding.lab.await_answer(boottime_ns(), 60, [other])
    assert holding.lab.taken_at(other, cut) - cut > (LEASE_MS + WATCHDOG_MS) * 1_000_000
    assert holding.lab.overlapping_holdings(VIRTUAL_IP) == []


@pytest.mark.soak
@pytest.mark.parametrize("number", range(1, 6))
def test_without_fencing_the_loser_lets_go_before_the_winner_takes_over(lapsing: DiskCluster, number: int) -> None:
    serving, other = lapsing.settle()
    cut = boottime_ns()
    lapsing.lab.expect_fencing(*NODES)
    lapsing.lab.cut(serving, "net1")
    until(retrying(lambda: lapsing.holder()), "somebody has the lock")
    time.sleep(5)
    lapsing.lab.await_answer(boottime_ns(), 120)
    if lapsing.holder() == other:
        assert lapsing.lab.released_at(serving, cut) < lapsing.lab.taken_at(other, cut)
    assert lapsing.lab.overlapping_holdings(VIRTUAL_IP) == []
