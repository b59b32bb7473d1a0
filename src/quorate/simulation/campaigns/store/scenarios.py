"""Fault scenarios of the simulation of the two-node replicated store. Each acts on `node` or its peer, and returns a
summary for the trace. Its function name is its name on the command line.

`crew` is the in-sync replica set: the disks that hold all values. In a "meeting" the two nodes synchronise their
stores. A claim is a named lock under which a job runs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.core.store.events import AcceptLoss, StoreLeaves
from quorate.core.store.machine import Mode
from quorate.model.ids import MILLISECOND, SECOND

from .node import Disk, File

if TYPE_CHECKING:
    from .node import Node
    from .run import Pair, Scenario

# a command may keep running under a claim for this long after its node has left (`tools/store/holding`)
COMMANDS_NS = 10 * SECOND


def power(pair: Pair, node: Node) -> str:
    node.power_off()
    return "loses its power"


def power_both(pair: Pair, node: Node) -> str:
    """Cut the power of both nodes. One of them comes back, and the other perhaps much later."""
    gap = pair.rng.choice((0, 50, 2000, 6000))
    node.power_off()
    pair.schedule_step(gap * MILLISECOND, node.peer.power_off)
    back = pair.rng.choice(pair.nodes)
    pair.schedule_step((gap + pair.rng.randint(3000, 9000)) * MILLISECOND, back.switch_on)
    return f"both lose their power within {gap} ms, {back.name} comes back"


def cable(pair: Pair, node: Node) -> str:
    _cut(pair)
    return "the cable is cut"


def flap(pair: Pair, node: Node) -> str:
    """Cut the cable several times, each time too briefly for a node to be fenced."""
    at = 0
    times = pair.rng.randint(1, 4)
    for _ in range(times):
        pair.schedule_step(at, lambda: _cut(pair))
        at += pair.rng.randint(100, 1900) * MILLISECOND
        pair.schedule_step(at, lambda: _restore_cable(pair))
        at += pair.rng.randint(50, 2500) * MILLISECOND
    return f"the cable is cut {times} times for a moment"


def process(pair: Pair, node: Node) -> str:
    node.replace_process()
    return "the store's process is replaced"


def processes(pair: Pair, node: Node) -> str:
    node.replace_process()
    pair.schedule_step(pair.rng.randint(0, 900) * MILLISECOND, node.peer.replace_process)
    return "the store's processes are replaced"


def hang(pair: Pair, node: Node, seconds: int = 0) -> str:
    seconds = seconds or pair.rng.randint(1, 15)
    node.disk.hangs_until = pair.world.now + seconds * SECOND
    node.last_fault_at = pair.world.now + seconds * SECOND
    return f"its disk hangs for {seconds} s"


def disk_error(pair: Pair, node: Node) -> str:
    node.disk.fails = pair.rng.randint(1, 4)
    node.last_fault_at = pair.world.now + 20 * SECOND
    return f"its disk gives {node.disk.fails} errors"


def freeze(pair: Pair, node: Node) -> str:
    longest = pair.rng.randint(500, 2900)
    node.pause(longest * MILLISECOND)
    return f"its process stands still for {longest} ms"


def hang_killed(pair: Pair, node: Node) -> str:
    """Hang the store process. The supervisor kills it after 3 s."""
    node.pause(60 * SECOND)
    node.call_later(3 * SECOND, node.replace_process)
    return "its process hangs"


def leave(pair: Pair, node: Node) -> str:
    """Let a node leave the cluster. It stays up, and its services have stopped.

    This is skipped if its process is paused, because it would not announce its departure in time, and the peer would
    wait for it.
    """
    if node.is_paused:
        return "cannot leave"
    node.deliver(StoreLeaves())
    node.last_fault_at = pair.world.now
    node.call_later(800 * MILLISECOND, lambda: _complete_leave(pair, node))
    return "leaves the cluster"


def leave_store(pair: Pair, node: Node) -> str:
    """Take a node out of the store as an operator does. It rejoins later in the same boot."""
    if node.is_paused:
        return "cannot leave the store"
    node.deliver(StoreLeaves(is_store=True))
    node.last_fault_at = pair.world.now
    node.call_later(pair.rng.randint(500, 9000) * MILLISECOND, node.replace_process)
    return "leaves the store"


def restore(pair: Pair, node: Node) -> str:
    """Restore a backup during normal operation. Another scenario may overlap with it."""
    pair.clients[node.name].restore()
    return "restores a backup"


def no_fencing(pair: Pair, node: Node) -> str:
    pair.manager.is_fencing = False
    _cut(pair)
    return "the cable is cut, and the fence device does not work"


def stays_off(pair: Pair, node: Node) -> str:
    """Cut the power of a node, and later that of its peer. Only the first node comes back, with stale data."""
    pair.manager.is_rebooting = False
    node.power_off()
    delay = pair.rng.randint(4, 14) * SECOND
    pair.schedule_step(delay, node.peer.power_off)
    pair.schedule_step(delay + 3 * SECOND, node.switch_on)
    return "loses its power, later its peer does, and it comes back alone"


def new_disk(pair: Pair, node: Node) -> str:
    """Cut the power of a node and give it an empty disk.

    The disk is replaced only if the peer is serving alone by then. Otherwise the data would be lost with the disk.
    """
    node.power_off()

    def replace() -> None:
        if (
            not node.is_on
            and node.peer.is_serving
            and node.peer.store is not None
            and len(node.peer.store.log.crew.disks) == 1
        ):
            node.disk = Disk(f"disk-{node.name}-{pair.world.now}", pair.world, pair.rng)
            node.disk.file = File()
            pair.world.note("act", f"{node.name} has a new, empty disk")
        node.switch_on()

    pair.manager.is_rebooting = False
    pair.schedule_step(12 * SECOND, replace)
    return "loses its power, and gets a new disk"


def swapped_disk(pair: Pair, node: Node) -> str:
    """Take away the disk of a node that has continued alone, so that only the peer's older disk is left.

    Later the lost disk is found, and is put back unless the new disk has joined by then. The last disk with values is
    never taken away, because two empty disks would begin a new store.
    """
    if not _other(pair, node).disk.load().crew.disks:
        return "has the only disk with values"
    lost, replacement = node.disk, Disk(f"disk-{node.name}-{pair.world.now}", pair.world, pair.rng)
    pair.manager.is_rebooting = False

    def swap(disk: Disk) -> None:
        node.power_off()
        node.disk = disk
        pair.schedule_step(SECOND, node.switch_on)

    def put_back() -> None:
        if not replacement.load().crew.disks:
            swap(lost)

    node.peer.power_off()
    pair.schedule_step(10 * SECOND, lambda: swap(replacement))
    pair.schedule_step(11 * SECOND, node.peer.switch_on)
    pair.schedule_step(20 * SECOND, put_back)
    pair.world.run_until(pair.world.now + 22 * SECOND)
    return "its disk is lost after it has gone on alone, and found again"


def short_reign(pair: Pair, node: Node) -> str:
    """Cut the cable while many changes are in flight on this node. The peer continues alone for a moment, and then
    loses power.
    """
    pair.clients[node.name].write_burst(12)
    pair.schedule_step(pair.rng.randint(2, 9) * MILLISECOND, lambda: _cut(pair))
    other, times = node.peer, 800

    def poll() -> None:
        nonlocal times
        times -= 1
        if other.store is not None and len(other.store.log.crew.disks) == 1:
            pair.schedule_step(pair.rng.randint(0, 400) * MILLISECOND, other.power_off)
        elif times:
            pair.schedule_step(10 * MILLISECOND, poll)

    poll()
    return "the other goes on alone, and loses its power at once"


def leave_alone(pair: Pair, node: Node) -> str:
    """Let a node that is alone leave the cluster. Its services are still stopping when the peer comes back."""
    _power_off_peer(pair, node)
    node.deliver(StoreLeaves())
    node.peer.switch_on()
    node.last_fault_at = pair.world.now
    _wait(pair, 6)
    if node.is_running:
        _complete_leave(pair, node)
    return "leaves the cluster, and the other one comes back meanwhile"


def hang_alone(pair: Pair, node: Node) -> str:
    """Hang the disk of a node that is alone, for longer than the leases of its clients last."""
    _power_off_peer(pair, node)
    pair.clients[node.name].forget_lease()
    summary = hang(pair, node, 15)
    _wait(pair, 50)
    return f"is alone, and {summary}"


def late_word(pair: Pair, node: Node) -> str:
    """Accept the loss of the peer's values just as the peer comes back.

    The peer had continued alone. Both nodes have been off since, and the peer boots last.
    """
    other = _other(pair, node)
    _power_off_peer(pair, other)
    other.power_off()
    node.switch_on()
    _wait(pair, 4)
    other.switch_on()
    for _ in range(2000):
        pair.world.run_until(pair.world.now + 5 * MILLISECOND)
        store = node.store
        if store is not None and store.mode is Mode.MEETING and node.disk.hangs_until < pair.world.now:
            # make the meeting last long enough for an operator to act
            node.disk.hangs_until = pair.world.now + 4 * SECOND
            node.last_fault_at = node.disk.hangs_until
        if store is not None and store.mode is Mode.MEETING and store.manager_report.may_take_over:
            node.deliver(AcceptLoss(at_ms=_time_ms(pair)))
            break
    return "is told to give up the values of the other one, which has just come back"


def leave_meeting(pair: Pair, node: Node) -> str:
    """Let a node leave while its peer, which had continued alone, hangs in writing the replica set of both disks."""
    other = _other(pair, node)
    _power_off_peer(pair, other)
    node.switch_on()
    for _ in range(2000):
        pair.world.run_until(pair.world.now + MILLISECOND)
        if other.store is not None and other.store.mode is Mode.MEETING and other.store.log.is_saving_replica_set:
            hang(pair, other, 3)
            _wait(pair, 1)
            return f"comes back, and {leave(pair, node)} while the two meet"
    return "comes back"


def lost_disk(pair: Pair, node: Node) -> str:
    """Power off both nodes and lose the peer's disk for good. An operator accepts the loss."""
    other = _other(pair, node)
    pair.manager.is_rebooting = False
    node.power_off()
    other.power_off()
    node.switch_on()
    _wait(pair, 4)
    if not _try_accept_loss(pair, node):
        return "has lost nothing"
    if not other.is_on and node.store is not None and node.store.log.crew.disks == (node.disk.identity,):
        other.disk = Disk(f"disk-{other.name}-{pair.world.now}", pair.world, pair.rng)
    return "the disk of the other one is lost, and a person accepts it"


def found_disk(pair: Pair, node: Node) -> str:
    """Lose the peer after it has continued alone. An operator gives up its values, but later it comes back anyway."""
    other = _other(pair, node)
    _power_off_peer(pair, other)
    other.power_off()
    node.switch_on()
    _wait(pair, 4)
    is_blank = (
        node.store is not None and not node.store.log.crew.disks
    )  # a blank disk would begin a new store, which never joins the first one
    if is_blank or not _try_accept_loss(pair, node):
        return "has lost nothing"
    _wait(pair, 2)
    comes_back(pair, other)
    _wait(pair, 4)
    return "a person gives up the newer values of the other one, which comes back later"


def comes_back(pair: Pair, given_up: Node) -> None:
    """Boot the node that was given up while its peer runs, as `quorate store accept-loss` requires."""
    given_up.switch_on()


def _try_accept_loss(pair: Pair, node: Node) -> bool:
    """Try to accept the loss of the peer's values as an operator does. Return whether the store allows it."""
    other = _other(pair, node)
    if not other.is_on:
        pair.manager.confirm_peer_off(node)
    _wait(pair, 1)
    if other.is_on or node.store is None or node.store.accept_loss_refusal():
        return False
    pair.checks.on_loss_accepted(node, other.disk.identity)
    node.deliver(AcceptLoss(at_ms=_time_ms(pair)))
    _wait(pair, 1)
    return True


def broken_meeting(pair: Pair, node: Node) -> str:
    """Cut the power of a node just when a disk has got a new replica set.

    The peer continues if it may. Then the peer loses power, and this node comes back alone.
    """
    other = _other(pair, node)
    if pair.rng.random() < 0.7:
        _power_off_peer(pair, node)
        other.switch_on()
        other.stop_process()  # let the managers meet before the stores do
        _wait(pair, 3)
        other.start_process()
    else:
        other.replace_process()
    if pair.rng.random() < 0.5:
        _await_replica_set_changes(pair, 1)
        node.replace_process()
    _await_replica_set_changes(pair, pair.rng.randint(1, 2))
    pair.manager.is_rebooting = False
    node.power_off()
    _wait(pair, 9)
    other.power_off()
    node.switch_on()
    _wait(pair, 3)
    if not other.is_on:
        pair.manager.confirm_peer_off(node)
    return "loses its power while the two meet, and comes back when the other is off"


def _await_replica_set_changes(pair: Pair, changes: int) -> None:
    """Wait until the replica set on a disk has changed `changes` times, but for at most 2 s."""
    replica_sets = {node.name: node.disk.load().crew for node in pair.nodes}
    for _ in range(2000):
        pair.world.run_until(pair.world.now + MILLISECOND)
        for node in pair.nodes:
            if node.store is not None and node.store.log.crew != replica_sets[node.name]:
                replica_sets[node.name], changes = node.store.log.crew, changes - 1
        if changes <= 0:
            return


def quick_boot(pair: Pair, node: Node) -> str:
    """Reboot a node before it can be fenced, so that no fence device will ever report that it was off."""
    node.power_off()
    node.switch_on()
    node.stop_process()
    node.call_later(30 * SECOND, node.start_process)
    return "boots at once, and its store starts much later"


def hang_cut(pair: Pair, node: Node) -> str:
    """Hang a node's disk, and cut the cable when the peer has already continued without it."""
    summary = hang(pair, node, 8)
    pair.schedule_step(pair.rng.randint(6500, 8500) * MILLISECOND, lambda: _cut(pair))
    _wait(pair, 9)
    return f"{summary}, and at their end the cable is cut"


def hang_leave(pair: Pair, node: Node) -> str:
    """Hang a node's disk and let the node leave. Its commands have kept running under their claims meanwhile."""
    summary = hang(pair, node, 35)
    _wait(pair, 22)
    return f"{summary}; it {leave(pair, node)}"


def exception(pair: Pair, node: Node) -> str:
    """Make the store raise while it applies an entry, or at the end of an event. Its jobs then stop and release their
    claims.
    """
    failure_point = node.fails_in = pair.rng.choice(("entry", "entry", "event"))
    _wait(pair, pair.rng.choice((0, 5, 25)))
    return f"its store fails in the next {failure_point}"


def _other(pair: Pair, node: Node) -> Node:
    first, other = pair.nodes
    return other if node is first else first


def _power_off_peer(pair: Pair, node: Node) -> None:
    pair.manager.is_rebooting = False
    node.peer.power_off()
    _wait(pair, 10)


def _wait(pair: Pair, seconds: int) -> None:
    pair.world.run_until(pair.world.now + seconds * SECOND)


def _time_ms(pair: Pair) -> int:
    """Return the wall clock time in milliseconds."""
    return 1_700_000_000_000 + pair.world.now // MILLISECOND


def _cut(pair: Pair) -> None:
    if pair.group.is_linked:
        pair.group.is_linked = False
        pair.group.on_change()
        pair.manager.on_change()


def _restore_cable(pair: Pair) -> None:
    if not pair.group.is_linked:
        pair.group.is_linked = True
        pair.group.on_change(is_noticed_at_once=pair.rng.random() < 0.5)
        pair.manager.on_change()


def _complete_leave(pair: Pair, node: Node) -> None:
    node.stop_process()
    node.has_left = True
    node.call_later(COMMANDS_NS, pair.clients[node.name].claims.clear)
    pair.group.on_change(is_noticed_at_once=True)
    pair.manager.on_left(node)


SCENARIOS: dict[str, Scenario] = {
    scenario.__name__.replace("_", "-"): scenario
    for scenario in (
        power,
        power_both,
        cable,
        flap,
        process,
        processes,
        hang,
        disk_error,
        freeze,
        hang_killed,
        leave,
        leave_store,
        restore,
        no_fencing,
        stays_off,
        new_disk,
        swapped_disk,
        short_reign,
        leave_alone,
        hang_alone,
        late_word,
        lost_disk,
        found_disk,
        broken_meeting,
        quick_boot,
        hang_cut,
        hang_leave,
        leave_meeting,
        exception,
    )
}
# The scenarios that are single faults, after which one node must keep serving.
SINGLE = frozenset(SCENARIOS) - {
    "power-both",
    "no-fencing",
    "stays-off",
    "swapped-disk",
    "short-reign",
    "late-word",
    "lost-disk",
    "found-disk",
    "broken-meeting",
    "hang-cut",
    "leave-meeting",
}
