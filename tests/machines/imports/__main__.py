"""Run keepalived configurations under keepalived and, after a live import, under quorate, and compare the two.

The exit code is 1 if a case differs in a way that the import has not listed, or could not run.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import msgspec

from quorate.lab import missing_prerequisite
from quorate.lab.machine import LaboratoryError
from quorate.lab.stacks.stack import StackError
from tests.machines import ROOT
from tests.machines.nemesis.__main__ import positive
from tests.machines.parity.versions import digest_of, stack_version

from .case import CASE_FILE, Case, CaseError, load_case
from .machines import fit_to_kernel
from .player import play_keepalived, play_quorate
from .verdict import Listing, Run, Verdict, judge_run

PACKAGE = Path(__file__).parent
# A stored run depends on these modules. quorate's also depends on keepalived's run.
_PLAYING_MODULES = {"keepalived": ("faults", "machines", "player"), "quorate": ("migration", "verdict")}


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make soak ONLY=imports", description=__doc__)
    parser.add_argument("--cases", type=Path, default=PACKAGE / "cases", help="a directory of cases")
    parser.add_argument("--only", default="", help="play the cases whose names begin with one of these words")
    parser.add_argument("--add-notify", action="store_true", help="add a notify script to files that have none")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--record", action="store_true", help="play only keepalived")
    mode.add_argument("--dry-run", action="store_true", help="only try the first step of the import")
    mode.add_argument("--control", action="store_true", help="judge keepalived against itself")
    parser.add_argument("--fresh", action="store_true", help="discard the stored runs of these cases")
    parser.add_argument("--jobs", type=positive, default=6, help="how many clusters run side by side")
    parser.add_argument("--directory", type=Path, default=Path(ROOT, "build/imports"), help="where runs are stored")
    return parser.parse_args(argv)


def load_listings() -> list[Listing]:
    return msgspec.toml.decode((PACKAGE / "listed.toml").read_bytes(), type=dict[str, list[Listing]])["listed"]


def judge_case(arguments: argparse.Namespace, case: Case) -> tuple[Verdict, bool]:
    """Print the verdict on a case. Return it, and whether the import demanded `--force`."""
    directory, run = arguments.directory / case.name, Run()
    if arguments.fresh:
        shutil.rmtree(directory, ignore_errors=True)
    try:
        reference, run = _obtain_runs(arguments, case, directory)
        verdict, lines = judge_run(reference, run, load_listings())
    except (CaseError, LaboratoryError, StackError, subprocess.TimeoutExpired) as error:
        verdict, lines = Verdict.ERROR, [f"{error} (see {directory})"]
    if any(fit_to_kernel(conf) != conf for conf in case.imported_confs.values()):
        lines.append("This kernel has no IPVS, so the lines that need it were only in a dry run.")
    heading = f"{case.name}: {verdict.value}{', with --force' if run.is_forced else ''}"
    print("\n    ".join([heading, *lines]), flush=True)
    return verdict, run.is_forced


def _obtain_runs(arguments: argparse.Namespace, case: Case, directory: Path) -> tuple[Run, Run]:
    """Return keepalived's run, and the one to judge. A run that the options leave out is empty."""

    def obtain(label: str, program: str, play: Callable[[Case, Path], Run], reference: Run | None = None) -> Run:
        sources = [(PACKAGE / f"{module}.py").read_text() for module in _PLAYING_MODULES[program]]
        key = digest_of(msgspec.json.encode([case, stack_version(program, Path(ROOT)), sources, reference]))
        file = directory / f"{label}-{key}/run.json"
        if not file.exists():
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(msgspec.json.encode(play(case, file.parent)))
        return msgspec.json.decode(file.read_bytes(), type=Run)

    if arguments.dry_run:
        return Run(), obtain("dry-run", "quorate", partial(play_quorate, reference=None))
    reference = obtain("keepalived", "keepalived", play_keepalived)
    if arguments.record:
        return reference, Run()
    if arguments.control:
        return reference, obtain("control", "keepalived", play_keepalived)
    return reference, obtain("quorate", "quorate", partial(play_quorate, reference=reference), reference)


def main(argv: Sequence[str] | None = None) -> int:
    arguments = parse_arguments(argv)
    if problem := missing_prerequisite():
        raise CaseError(problem)
    cases = [
        load_case(file.parent, adds_notify=arguments.add_notify)
        for file in sorted(arguments.cases.glob(f"*/{CASE_FILE}"))
        if file.parent.name.startswith(tuple(arguments.only.split()) or "")
    ]
    if not cases:
        raise CaseError(f"{arguments.cases} has no such case")
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(partial(judge_case, arguments), cases))
    counts = Counter(verdict for verdict, _ in results)
    totals = ", ".join(f"{counts[verdict]} {verdict.value}" for verdict in Verdict if counts[verdict])
    print(f"{len(cases)} cases: {totals}. {sum(is_forced for _, is_forced in results)} needed --force.")
    return 1 if counts[Verdict.SILENT] or counts[Verdict.ERROR] else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except CaseError as error:
        sys.exit(str(error))
