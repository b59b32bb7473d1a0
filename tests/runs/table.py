"""Reads the tables of runs. Each `KIND.toml` beside this file has the runs of `make KIND`."""

from __future__ import annotations

import enum
import re
from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace


class Load(enum.Enum):
    """What a run demands of the machine. This decides which others the release check starts beside it."""

    CPU = "cpu"  # It computes, and no delay changes its verdict.
    LIGHT = "light"  # It has one live cluster, which mostly waits.
    HEAVY = "heavy"  # It has virtual machines, containers or a few clusters.
    ALONE = "alone"  # It judges times or runs many clusters, so no other live run may start.


class ShortRun(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A run at the length that the release check gives it."""

    group: str
    load: Load
    minutes: float  # This is an estimate for two free CPUs.
    variables: str = ""  # `{seed}` stands for the first seed.
    suffix: str = ""  # It distinguishes several short forms of one run.


class Run(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What `ONLY=` chooses. Its scripts are for `sh -e`, and see the variables that make was given, and `$BIN`, `$PYTHON`,
    `$ENGINE` and the run's name as `$RUN`.
    """

    summary: str
    script: str = ""  # It may pass `$PART` to its program.
    parts: dict[str, str] = {}  # Instead of one script, these run in turn, or those that PART names.
    needs: tuple[str, ...] = ()  # These make targets come first.
    packages: tuple[str, ...] = ()  # Each is an argument of packages.sh, or "lab" for what the lab's nodes need.
    release: tuple[ShortRun, ...] = ()

    def format_script(self, part_names: Sequence[str] = ()) -> str:
        return "\n".join(self.parts[name] for name in part_names or self.parts) if self.parts else self.script

    @property
    def variables(self) -> set[str]:
        """The names of the variables that the run reads."""
        names = set(re.findall(r"\$\{?([A-Z]+)", self.format_script())) - {"BIN", "PYTHON", "PWD", "RUN"}
        return names | {"PART"} if self.parts else names


class Kind(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The runs of one make target."""

    runs: dict[str, Run]
    default: str = ""  # This one runs without ONLY.
    script: str = ""  # It is for the runs that have neither a script nor parts.
    keeps_time_limits: bool = False  # Otherwise a test may take a day, because it repeats its rounds.


def split_words(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _read_kind(file: Path) -> Kind:
    kind = msgspec.toml.decode(file.read_bytes(), type=Kind)
    runs = {name: run if run.format_script() else replace(run, script=kind.script) for name, run in kind.runs.items()}
    return replace(kind, runs=runs)


KINDS = {file.stem: _read_kind(file) for file in sorted(Path(__file__).parent.glob("*.toml"))}
