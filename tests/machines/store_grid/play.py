"""Run one cell, and note what is seen.

The fault lasts until the cluster has settled, or until an operator would come. If the store then waits, the operator
follows the status. After the repair, every acknowledged write is looked up.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from quorate.host import clock
from quorate.lab import LaboratoryError
from quorate.model.ids import SECOND
from tests.cluster.third_party import THIRD
from tests.machines.patroni.commits import doubles, pause
from tests.machines.patroni.nodes import NODES

from .cells import Cell
from .faults import FAULTS
from .machines import JOBS, NODE_OF
from .site import Acknowledgements, Site
from .verdict import Outcome, choose_command, find_commands

POLL_S = 0.5
WARM_S = 3  # The contenders have asked by then.
WATCH_S_MIN = 28  # This outlasts Patroni's `ttl` with two loops, and the time after which a release frees claims.
QUIET_S = 8  # The cluster has settled when all writes have flowed for this long, and nothing else has happened.
GAP_S = 4  # Writes do not flow if none is acknowledged for this long.
OPERATOR_S, OPERATOR_AFTER_HANG_S = 60, 100  # The operator comes this long after the fault.
ADVICE_S = 20  # A command must open the store within this time.
REBOOT_S, RECOVERY_S = 30, 90  # If the repair is not enough, the operator reboots a node, and waits again.


class Watch:
    """Waits for conditions, and meanwhile notes when the first primary stops being one."""

    def __init__(self, site: Site) -> None:
        self._site, self._primary = site, site.identify_primary()
        self.began = clock.now()
        self.demoted_s: float | None = None

    def wait(self, condition: Callable[[], object], seconds: float) -> bool:
        deadline = clock.now() + seconds * SECOND
        while True:
            if self.demoted_s is None and self._site.identify_primary() != self._primary:
                self.demoted_s = round((clock.now() - self.began) / SECOND, 1)
                self._site.note("the first primary is gone")
            if condition():
                return True
            if clock.now() > deadline:
                return False
            time.sleep(POLL_S)


def is_flowing(writes: Acknowledgements, seconds: int) -> bool:
    now = clock.now()
    return pause(writes.read(), now - seconds * SECOND, now) < GAP_S * SECOND


def has_settled(site: Site) -> bool:
    is_quiet = clock.now() - site.list_events()[-1][0] > QUIET_S * SECOND
    return is_quiet and is_flowing(site.commits, QUIET_S) and is_flowing(site.keys, QUIET_S)


def check_start(site: Site) -> None:
    """Raise LaboratoryError unless the cluster is still as it was started."""
    holders = sorted((name, node) for _, node, name, _ in site.read_job_events())
    expected = [] if site.cell.is_peer else sorted((name, node) for name, (_, node) in JOBS.items())
    boots = [site.lab.state(node)["boots"] for node in site.list_running()]
    if holders != expected or boots != [1, 1] or not site.identify_primary() or not is_flowing(site.commits, GAP_S):
        raise LaboratoryError(f"the cluster has changed before the fault: {site.list_events()}")


def follow_status(site: Site, watch: Watch, directory: Path) -> tuple[tuple[str, ...], bool | None]:
    """Return the commands that the running nodes name, and whether a truthful one has opened the store."""
    running, advice = site.list_running(), {}
    for node in sorted(running, key=site.victim.__eq__):
        script = "timeout 20 quorate store status 2>&1; timeout 20 crm status 2>&1"
        status = site.lab.run(node, ["sh", "-c", script], check=False).stdout
        (directory / f"{node}-status.log").write_text(status)
        advice[node] = find_commands(status)
    named = tuple(dict.fromkeys(command for commands in advice.values() for command in commands))
    for node, commands in advice.items():
        if command := choose_command(commands, [node for node in NODES if not site.lab.is_on(node)]):
            ran_at, result = clock.now(), site.lab.run(node, command.split(), check=False)
            site.note(f"`{command}` on {node} exits with {result.returncode} {result.stderr.strip()}")
            return named, watch.wait(partial(site.keys.list_writers, ran_at), ADVICE_S)
    return named, None


def await_recovery(site: Site, watch: Watch) -> bool:
    """Start the nodes that are off, and wait until both stores accept writes, and then a primary.

    A node whose storage port is closed needs a reboot. So may another one whose store does not return.
    """
    repaired_at = clock.now()

    def reboot(node: str) -> None:
        site.lab.power_off(node)
        site.lab.power_on(node)

    def has_recovered() -> bool:
        site.lab.power_on(*NODES)
        since = max(repaired_at, clock.now() - GAP_S * SECOND)
        return site.keys.list_writers(since) == set(NODES) and bool(site.commits.list_writers(since))

    for node in NODES:
        if (site.shared / f"closed-{node}").exists():
            reboot(node)
    if not watch.wait(has_recovered, REBOOT_S):
        for node in sorted(set(NODES) - site.keys.list_writers(clock.now() - GAP_S * SECOND), key=site.victim.__ne__)[
            :1
        ]:
            reboot(node)
    watch.wait(has_recovered, RECOVERY_S)
    watch.wait(lambda: False, GAP_S)  # A node that returns may still disturb the other.
    return watch.wait(has_recovered, REBOOT_S)


def play(
    cell: Cell, directory: Path, patroni: str, checkout: Path | None = None, old_checkout: Path | None = None
) -> Outcome:
    """Return what happens in a cell. etcd needs no checkout, and a mixed pair both. The logs are kept in `directory`."""
    checkouts = dict.fromkeys((*NODES, THIRD), checkout) if checkout else {}
    if cell.old_side:
        if not old_checkout:
            raise ValueError(f"{cell.name} needs a checkout of the last release")
        checkouts[NODE_OF[cell.old_side]] = old_checkout
    with contextlib.ExitStack() as cleanup:
        site = Site(cell, patroni, checkouts, cleanup)
        cleanup.callback(site.keep_logs, directory)
        site.start()
        time.sleep(WARM_S)
        check_start(site)
        watch = Watch(site)
        site.note(f"the fault begins on {site.victim}: {cell.fault}")
        with FAULTS[cell.fault](site):
            watch.wait(lambda: False, WATCH_S_MIN)
            operator_s = OPERATOR_AFTER_HANG_S if cell.fault == "hang" else OPERATOR_S
            watch.wait(lambda: has_settled(site), operator_s - WATCH_S_MIN)
            since = clock.now() - QUIET_S * SECOND
            commits_wait, store_waits = not site.commits.list_writers(since), not site.keys.list_writers(since)
            advice, has_helped = follow_status(site, watch, directory) if store_waits and checkout else ((), None)
            site.note("the fault is repaired")
        has_recovered = await_recovery(site, watch)
        site.note("the cluster has recovered" if has_recovered else "the cluster does not recover")
        return Outcome(
            pause_s=round(pause(site.commits.read(), watch.began, clock.now()) / SECOND, 1),
            has_recovered=has_recovered,
            lost_keys=site.count_lost_keys() if has_recovered else 0,
            lost_commits=site.count_lost_commits() if has_recovered else 0,
            doubled_claims=tuple(sorted({name for _, _, name, event in site.read_job_events() if event == "doubles"})),
            doubled_commits=len(doubles(site.commits.read())),
            demoted_s=watch.demoted_s,
            commits_wait=commits_wait,
            store_waits=store_waits,
            advice=advice,
            has_advice_helped=has_helped,
            timeline=tuple(f"{(at - watch.began) / SECOND:.1f} {text}" for at, text in site.list_events()),
        )
