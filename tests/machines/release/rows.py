"""The rows of the release check in the order in which they start, and the make targets that it leaves out."""

from __future__ import annotations

from dataclasses import dataclass

from tests.machines.long_runs.table import RUNS, Load


@dataclass(frozen=True, slots=True)
class Row:
    """One call of make. `minutes` is an estimate for two free CPUs, and `{seed}` stands for the first seed."""

    group: str
    load: Load
    minutes: float
    arguments: str
    suffix: str = ""  # It distinguishes the rows of one target.
    needs_package: bool = False

    @property
    def target(self) -> str:
        return self.arguments.split()[0]

    @property
    def name(self) -> str:
        return self.target + self.suffix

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
            f"{name} {short.variables}".strip(),
            short.suffix,
            PACKAGE.target in run.needs,
        )
        for name, run in RUNS.items()
        for short in run.release
    ]
    return sorted(rows, key=lambda row: (_GROUPS.index(row.group), list(Load).index(row.load), -row.minutes))


PACKAGE = Row("packages", Load.ALONE, 1, "deb")
ROWS = (PACKAGE, *_list_rows(), Row("other", Load.ALONE, 45, "test-extended"))

# Each reason has the shell patterns of its targets.
LEFT_OUT = {
    "It is no test.": "help help-all packages setup format docs generate pictures lock clean rpm release-check",
    "CI runs it.": "unit test test-of test-long test-again lowest lint manual conformance booth",
    "CI runs it at a short length.": "properties",
    "CI and other rows run its tests.": "check test-all soak",
    "It is a benchmark, which needs an idle machine.": "bench bench-*",
    "It is a demonstration.": (
        "demo demo-ansible demo-drbd demo-libvirt demo-machines demo-migration demo-pair demo-rpm demo-storage"
    ),
    "A reader must judge its output.": "blind-test coverage matrix plans-previous scheduler-grid",
    "It needs the user's key. The contract tests cover it.": "repository",
    "It needs the libraries of Debian 14.": "system-packages lint-packages",
}
