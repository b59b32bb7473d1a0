"""Reads the table of long runs, `runs.toml`."""

from __future__ import annotations

import enum
import re
from pathlib import Path
from typing import Literal

import msgspec


class Load(enum.Enum):
    """What a run demands of the machine. This decides which others the release check starts beside it."""

    CPU = "cpu"  # It computes, and no delay changes its verdict.
    LIGHT = "light"  # It has one live cluster, which mostly waits.
    HEAVY = "heavy"  # It has virtual machines, containers or a few clusters.
    ALONE = "alone"  # It judges times or runs many clusters, so no other live run may start.


class ShortRun(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A run at the length that `make release-check` gives it."""

    group: str
    load: Load
    minutes: float  # This is an estimate for two free CPUs.
    variables: str = ""  # `{seed}` stands for the first seed.
    suffix: str = ""  # It distinguishes several short forms of one run.


class Run(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One long run. Its script is for `sh -e`, and sees the variables that make was given, `$BIN` and `$PYTHON`."""

    kind: Literal["bench", "simulate", "soak"]
    summary: str
    script: str
    needs: tuple[str, ...] = ()  # These make targets come first.
    reserved_names: tuple[str, ...] = ()  # In ONLY, these name parts of this run, and not other runs.
    release: tuple[ShortRun, ...] = ()

    @property
    def variables(self) -> set[str]:
        """The names of the variables that the script reads."""
        return set(re.findall(r"\$\{?([A-Z]+)", self.script)) - {"BIN", "PYTHON", "PWD"}


RUNS = msgspec.toml.decode(Path(__file__).with_name("runs.toml").read_bytes(), type=dict[str, Run])
