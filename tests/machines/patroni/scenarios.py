"""Check what docs/recipes/patroni.md says about a diverged primary, an orderly shutdown and a pause.

Each scenario starts and ends with two working databases. It returns a line for the report, or raises `Trouble`
or `WaitTimeout`.
"""

from __future__ import annotations

import signal
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from quorate.host import clock
from quorate.lab import Laboratory
from quorate.lab.stacks import VIRTUAL_IP
from quorate.model.ids import SECOND
from tests.waiting import until

from . import page, units
from .commits import pause
from .rounds import PATRONI_LOG, POLL_S, TIMEOUT_S, Databases, Trouble, other

_TTL_SECONDS = 30  # Patroni's default
# A leader key that is not given back lives for 20 to 30 s more: `ttl`, less at most one `loop_wait`.
_SHUTDOWN_PAUSE_NS_MAX = 15 * SECOND
_REWIND_TIMEOUT_S = 120


def rewind_diverged_primary(lab: Laboratory, databases: Databases) -> str:
    """Let the primary write what its standby never gets, and lose its key while its server keeps running."""
    primary, _ = databases.settle()
    standby, log_length = other(primary), len(lab.read(primary, PATRONI_LOG))
    lab.run(primary, ["quorate", "stop", "--force"])
    lab.cut(primary, "net0")
    # If both timelines end in the same WAL segment, Patroni may learn the timeline from the WAL receiver.
    databases.query(primary, "SET synchronous_commit = local; CREATE TABLE diverged (); SELECT pg_switch_wal()")
    until(
        lambda: databases.server_identity(standby),
        databases.with_logs(f"{standby} is not promoted"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    # Patroni reads the timeline of a stopped server from its files, which needs no entry in pg_hba.
    until(
        lambda: databases.is_standby(primary),
        databases.with_logs(f"{primary} does not run as a standby"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    lab.heal(primary, "net0")
    lab.run(primary, ["systemctl", "start", "quorate"])
    healed_at = clock.now()
    until(
        lambda: databases.query(standby, "SELECT state FROM pg_stat_replication").strip() == "streaming",
        databases.with_logs(f"{primary} does not stream"),
        pause=POLL_S,
        seconds=_REWIND_TIMEOUT_S,
    )
    duration_ns = clock.now() - healed_at
    databases.settle()
    log = lab.read(primary, PATRONI_LOG)[log_length:]
    if "no pg_hba.conf entry" in log:
        raise Trouble(f"pg_hba refuses a connection of the Patroni on {primary}")
    if "pg_rewind exit code=0" not in log:
        raise Trouble(f"{primary} streams, but was not rewound")
    if databases.query(primary, "SELECT to_regclass('diverged')").strip():
        raise Trouble(f"{primary} still has the table that {standby} never got")
    return f"the diverged former primary was rewound, and streamed {duration_ns / SECOND:.1f} s after the repair"


def shut_down_primary(lab: Laboratory, databases: Databases) -> str:
    """Stop Patroni and quorate on the primary's node in systemd's order, or both at once if systemd has none."""
    with tempfile.TemporaryDirectory() as root:
        units.install_units(Path(root))
        is_ordered = "quorate.service" in units.dependencies(Path(root), "patroni.service", "After")
    primary, _ = databases.settle()
    began_at = clock.now()
    lab.signal(primary, signal.SIGTERM, page.CONFIG)
    if is_ordered:
        until(
            lambda: not lab.pids(primary, page.CONFIG),
            databases.with_logs("Patroni has not exited"),
            pause=POLL_S,
            seconds=TIMEOUT_S,
        )
    lab.run(primary, ["systemctl", "stop", "quorate"])
    until(
        lambda: not lab.pids(primary, page.CONFIG),
        databases.with_logs("Patroni has not exited"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    lab.power_off(primary)
    standby = other(primary)
    until(
        lambda: (commit := max(databases.commits())).node == standby and commit.began > began_at,
        databases.with_logs(f"{standby} accepts no commit"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    pause_ns = pause(databases.commits(), began_at, clock.now())
    until(
        lambda: lab.address_holders(VIRTUAL_IP) == [standby],
        databases.with_logs(f"{standby} has no virtual IP"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    lab.power_on(primary)
    databases.settle()
    report = f"the shutdown of the primary's node cost {pause_ns / SECOND:.1f} s without commits"
    if pause_ns > _SHUTDOWN_PAUSE_NS_MAX:
        raise Trouble(report)
    return report


def stop_quorate_during_pause(lab: Laboratory, databases: Databases) -> str:
    """Stop quorate on the primary's node for longer than `ttl`, while Patroni is paused."""
    primary, server = databases.settle()
    databases.patronictl(primary, "pause", "--wait")
    lab.run(primary, ["quorate", "stop", "--force"])
    time.sleep(_TTL_SECONDS + 5)
    if holders := lab.address_holders(VIRTUAL_IP):
        raise Trouble(f"the virtual IP is on {holders[0]}, although the primary's node has left the cluster")
    lab.run(primary, ["systemctl", "start", "quorate"])
    until(
        lambda: lab.address_holders(VIRTUAL_IP) == [primary],
        databases.with_logs("the virtual IP is not back"),
        pause=POLL_S,
        seconds=TIMEOUT_S,
    )
    databases.patronictl(primary, "resume", "--wait")
    if databases.settle() != (primary, server):
        raise Trouble("the primary was stopped, although Patroni was paused")
    return "the primary kept running, and the virtual IP was on no node until quorate was back"


SCENARIOS: dict[str, Callable[[Laboratory, Databases], str]] = {
    "rewind": rewind_diverged_primary,
    "shutdown": shut_down_primary,
    "pause": stop_quorate_during_pause,
}
