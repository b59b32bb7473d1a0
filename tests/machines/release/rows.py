"""The rows of the release check in the order in which they start, and the make targets that it leaves out."""

from __future__ import annotations

import enum
from dataclasses import dataclass


class Load(enum.Enum):
    """What a row demands of the machine. This decides which rows may run beside it."""

    CPU = enum.auto()  # It computes, and no delay changes its verdict.
    LIGHT = enum.auto()  # It has one live cluster, which mostly waits.
    HEAVY = enum.auto()  # It has virtual machines, containers or a few clusters.
    ALONE = enum.auto()  # It judges times or runs many clusters, so no other live row may run.


@dataclass(frozen=True, slots=True)
class Row:
    """One call of make. `minutes` is an estimate for two free CPUs, and `{seed}` stands for the first seed."""

    group: str
    load: Load
    minutes: float
    arguments: str
    suffix: str = ""  # It distinguishes the rows of one target.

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


_PARITY_SAMPLE = "plain-power-cut-pair plain-hang plain-split plain-watchdog plain-standby plain-address-power"

PACKAGE = Row("packages", Load.ALONE, 1, "deb")
ROWS = (
    PACKAGE,
    Row("packages", Load.HEAVY, 4, "soak-upgrade"),
    Row("recipes", Load.HEAVY, 4, "tutorial"),
    Row("recipes", Load.HEAVY, 4, "recipes-vms ONLY=nfs"),
    Row("recipes", Load.LIGHT, 4, "recipe-no-fence-device"),
    Row("parity", Load.ALONE, 4, f"parity ONLY='{_PARITY_SAMPLE}'", "-written"),
    Row("nemesis", Load.ALONE, 4, "nemesis FAULTS=40 SEED={seed}"),
    Row("seeds", Load.CPU, 4.5, "simulate SEEDS=300 SEED={seed}"),
    Row("seeds", Load.CPU, 1, "simulate-crossed SEEDS=500 SEED={seed}"),
    Row("seeds", Load.CPU, 1, "simulate-self-fencing SEEDS=300 SEED={seed}"),
    Row("seeds", Load.CPU, 1, "simulate-races SEEDS=100 SEED={seed}"),
    Row("seeds", Load.CPU, 0.2, "simulate-disks SEEDS=100 SEED={seed}"),
    Row("seeds", Load.CPU, 0.2, "simulate-daily SEEDS=100 SEED={seed}"),
    Row("seeds", Load.CPU, 0.2, "simulate-life SEEDS=50 SEED={seed}"),
    Row("seeds", Load.CPU, 0.2, "simulate-services SEEDS=50 SEED={seed}"),
    Row("seeds", Load.CPU, 0.2, "simulate-addresses SEEDS=50 SEED={seed}"),
    Row("seeds", Load.CPU, 0.1, "simulate-storage SEEDS=100 SEED={seed}"),
    Row("seeds", Load.CPU, 0.1, "simulate-store SEEDS=100 SEED={seed}"),
    Row("seeds", Load.CPU, 0.5, "groups SEEDS=5 SEED={seed}"),
    Row("seeds", Load.CPU, 2, "plans SEEDS=1000 SEED={seed} JOBS=1"),
    Row("fuzzing", Load.CPU, 1, "fuzz SEED={seed}"),
    Row("mutants", Load.CPU, 22, "planted"),
    Row("models", Load.CPU, 7, "model"),
    Row("mutants", Load.CPU, 6, "planted-crossed"),
    Row("machines", Load.ALONE, 6, "soak-storage CASES='bare doctor power return give' ROUNDS=1"),
    Row("machines", Load.ALONE, 3, "soak-watchdog ONLY=lock ROUNDS=1 MINUTES=0.5"),
    Row("machines", Load.HEAVY, 5, "soak-gfs2 FAULTS=1"),
    Row("machines", Load.HEAVY, 4, "soak-drbd ONLY=quorate FAULTS=2 SEED=8"),
    Row("machines", Load.HEAVY, 4, "demo-confinement"),
    Row("machines", Load.HEAVY, 2, "soak-update ONLY=reboot"),
    Row("machines", Load.HEAVY, 3, "fencing-iscsi ONLY='quorate scsi hang'"),
    Row("machines", Load.HEAVY, 2, "watchdog-drivers ONLY=i6300esb CUTS=1"),
    Row("machines", Load.ALONE, 2, "pair-vms ONLY=nginx"),
    Row("machines", Load.ALONE, 10, "soak-migration ONLY=diskless"),
    Row("live", Load.LIGHT, 15, "soak-rest"),
    Row("live", Load.LIGHT, 10, "soak-claims"),
    Row("live", Load.LIGHT, 6, "soak-address"),
    Row("live", Load.LIGHT, 5, "soak-notify"),
    Row("live", Load.LIGHT, 4, "soak-watchdog-upgrade"),
    Row("live", Load.LIGHT, 4, "soak-trouble"),
    Row("live", Load.LIGHT, 3, "soak-gone"),
    Row("live", Load.LIGHT, 3, "soak-links"),
    Row("live", Load.LIGHT, 2, "soak-disks"),
    Row("live", Load.LIGHT, 4, "soak-pair CUTS=5"),
    Row("live", Load.LIGHT, 1, "soak-formats"),
    Row("live", Load.LIGHT, 2, "soak-access MINUTES=1 SEED={seed}"),
    Row("live", Load.HEAVY, 4, "soak-store ROUNDS=1 WITH='--stores quorate --modes sync --patroni debian'"),
    Row("live", Load.ALONE, 2, "soak-reload RELOADS=6"),
    Row("live", Load.ALONE, 2, "soak-busy MINUTES=0.5"),
    Row("live", Load.ALONE, 18, "soak-races"),
    Row("peers", Load.ALONE, 4, "parity DRAW=6 SEED={seed}", "-drawn"),
    Row("peers", Load.HEAVY, 6, "imports ONLY=weight"),
    Row("peers", Load.LIGHT, 2, "fence-agents ONLY='fence_ipmilan fence_scsi'"),
    Row("peers", Load.LIGHT, 0.5, "newest-peers"),
    Row("other", Load.HEAVY, 3, "differential ONLY=nginx,crash THRESHOLD=1"),
    Row("other", Load.LIGHT, 3, "defects"),
    Row("other", Load.LIGHT, 14, "drills ROUNDS=4"),
    Row("other", Load.HEAVY, 4, "bundles-podman"),
    Row("other", Load.HEAVY, 3, "arm64"),
    Row("other", Load.LIGHT, 13, "truth CLUSTER=web"),
    Row("other", Load.ALONE, 8, "predictions CLUSTER=web"),
    Row("other", Load.ALONE, 30, "test-extended"),
    Row("other", Load.CPU, 0.5, "pairs WITH='--seeds 400'"),
    Row("other", Load.CPU, 1, "simulate-incidents"),
)

# Each reason has the shell patterns of its targets.
LEFT_OUT = {
    "It is no test.": "help help-all packages setup format docs pictures lock clean rpm release-check",
    "CI runs it.": "unit test test-of test-long test-again lowest lint manual conformance booth",
    "CI runs it at a short length.": "properties",
    "CI and other rows run its tests.": "check test-all soak",
    "It is a benchmark, which needs an idle machine.": "bench bench-*",
    "It is a demonstration.": (
        "demo demo-ansible demo-drbd demo-libvirt demo-machines demo-migration demo-pair demo-rpm demo-storage"
    ),
    "A reader must judge its output.": "blind-test matrix",
    "It needs the libraries of Debian 14.": "system-packages lint-packages",
}
