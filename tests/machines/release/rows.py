"""The rows of the release check in the order in which they start, and the runs that it leaves out."""

from __future__ import annotations

from dataclasses import dataclass

from tests.runs.table import KINDS, Load


@dataclass(frozen=True, slots=True)
class Row:
    """One call of make. `minutes` is an estimate for two free CPUs, and `{seed}` stands for the first seed."""

    group: str
    load: Load
    minutes: float
    arguments: str
    label: str = ""  # This is its name, unless that is its target.
    needs_package: bool = False

    @property
    def target(self) -> str:
        return self.arguments.split()[0]

    @property
    def name(self) -> str:
        return self.label or self.target

    @property
    def limit_s(self) -> float:
        """The time after which the row counts as stuck. It allows for a slower machine, and for building an image."""
        return 60 * (3 * self.minutes + 6)

    def format_command(self, seed: int) -> str:
        return f"make {self.arguments.format(seed=seed)}"


_GROUPS = "packages recipes parity nemesis seeds fuzzing mutants models machines live peers other".split()


def _list_rows() -> list[Row]:
    """Return the rows by group. Those of one load are neighbours, with the longest first, so that they share the machine."""
    rows = [
        Row(
            short.group,
            short.load,
            short.minutes,
            f"{target} ONLY={name} {short.variables}".strip(),
            f"{target}-{name}{short.suffix}",
            PACKAGE.target in run.needs,
        )
        for target, kind in KINDS.items()
        for name, run in kind.runs.items()
        for short in run.release
    ]
    return sorted(rows, key=lambda row: (_GROUPS.index(row.group), list(Load).index(row.load), -row.minutes))


PACKAGE = Row("packages", Load.ALONE, 1, "deb")
ROWS = (PACKAGE, *_list_rows())

# Each reason has the shell patterns of its runs, which are named TARGET-RUN like the rows.
LEFT_OUT = {
    "It is no test.": "generate-* test-release",
    "CI runs it.": "test-unit test-sample test-long test-again test-lowest test-conformance",
    "CI runs it at a short length.": "simulate-properties",
    "CI and other rows run its tests.": "test-all soak-rounds",
    "It is a benchmark, which needs an idle machine.": "bench-*",
    "It is a demonstration.": (
        "demo-failover demo-ansible demo-libvirt demo-machines demo-migration demo-pair demo-rpm demo-storage"
    ),
    "A reader must judge its output.": "soak-blind test-coverage simulate-matrix simulate-plans-previous grid-scheduler",
}
