"""`quorate simulate`: runs simulated clusters with random faults, and prints what happened."""

from __future__ import annotations

import zlib
from collections import Counter

import click

from quorate.model.ids import SECOND

_TRACE_LINES = 60  # A violation is printed with the end of its trace.


@click.command()
@click.option(
    "--seeds", type=click.IntRange(min=1), default=20, metavar="N", help="Run this many clusters (default 20)."
)
@click.option("--first", type=int, default=1, metavar="SEED", help="Begin with this seed (default 1).")
def simulate(seeds: int, first: int) -> None:
    """Run simulated clusters with random faults, in virtual time. The same seed gives the same run.

    No service may run twice, and all must run again when the faults have ended. Otherwise the exit code is 1. This
    tests quorate itself; `quorate prove` tests your configuration.
    """
    from quorate.simulation.random_run import run_seed

    fault_counts: Counter[str] = Counter()
    violation_count = virtual_ns = digest = 0
    for seed in range(first, first + seeds):
        outcome = run_seed(seed)
        fault_counts += outcome.fault_counts
        virtual_ns += outcome.virtual_ns
        digest = zlib.crc32(b"%d" % outcome.digest, digest)
        if outcome.violation:
            violation_count += 1
            for line in outcome.trace[-_TRACE_LINES:]:
                click.echo(f"    {line}")
            click.echo(f"seed {seed}: VIOLATION {outcome.violation}")
            click.echo(f"replay: quorate simulate --seeds 1 --first {seed}")
    hours = virtual_ns / SECOND / 3600
    click.echo(f"{seeds} seeds: {violation_count} violations; {hours:.1f} h of virtual time, digest {digest:08x}")
    click.echo("faults: " + ", ".join(f"{name} {count}" for name, count in sorted(fault_counts.items())))
    raise SystemExit(1 if violation_count else 0)
