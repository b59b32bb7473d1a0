"""The default settings of a pair with watchdogs."""

from quorate.core.promises.times import PromiseTiming

TIMING = PromiseTiming(
    token_ms=1_000,
    watchdog_ms=15_000,
    arbiters=(),
    stall_ms=10_000,
    grace_ms=3_000,
    engine="heartbeat",
    shares_quorum=False,
    node_count=2,
)
