"""Run recorded command lines in this process, and compare the results with those of Pacemaker 3.0.0 on the same files.

The comparison module comes with the recordings, which are not part of the project. Without them the test is skipped and
reports their number. `command_floor.json` holds the number of matches per command, which must not fall.
docs/dev/compatibility.md lists the differences and their reasons. `QUORATE_VECTORS_ONLY=REGEX` runs the matching lines and
prints the differences.
"""

from __future__ import annotations

import json
import os
import re
from collections import Counter
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.conformance.shared import has_judge, judge, recorded
from tests.reworded import PACEMAKER, reword

FLOOR = Path(__file__).with_name("command_floor.json")


def run(vector: dict[str, Any], cibs: Path, compare: ModuleType, place: Path) -> dict[str, Any]:
    """Return what the comparison module's `execute` would, without starting a process or contacting a running node."""
    work, home = place / "work", place / "home"
    work.mkdir(parents=True)
    home.mkdir()
    work_dir = str(work)
    for name, source in vector.get("files", {}).items():
        (work / name).write_text((cibs / f"{source}.xml").read_text())
    stdin = vector.get("stdin") or ""
    if vector.get("stdin_file"):
        stdin = (cibs / f"{vector['stdin_file']}.xml").read_text()
    name, *arguments = (word.replace("@DIR@", work_dir) for word in vector["argv"])
    environ = {
        "PATH": "/usr/bin:/bin",
        "HOME": str(home),
        "LC_ALL": "C",
        "TZ": "UTC",
        "TERM": "dumb",
        "QUORATE_RUN": str(place),
    }
    environ |= {key: value.replace("@DIR@", work_dir) for key, value in vector.get("env", {}).items()}
    call, out, err = capturing_invocation(name, *arguments, environ=environ, stdin=stdin.encode(), cwd=work_dir)
    code = pacemaker_commands.execute(call)
    files_after = {
        path.name: compare.neutral(path.read_text(errors="replace"), work_dir)
        for path in sorted(work.iterdir())
        if path.is_file()
    }
    return {
        "rc": code,
        "stdout": compare.neutral(out.getvalue(), work_dir),
        "stderr": compare.neutral(err.getvalue(), work_dir),
        "left": files_after,
    }


def test_commands_answer_as_recorded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())
    file = recorded("cli3_vectors.json")
    if file is None or not has_judge("cli3_judge"):
        pytest.skip(
            f"{sum(item['runs'] for item in floor.values())} recorded command lines are not here (set QUORATE_SHARED)"
        )
    judge_module, cibs, only = (
        judge("cli3_judge"),
        file.parent / "cli3_cibs",
        os.environ.get("QUORATE_VECTORS_ONLY", ""),
    )
    runs: Counter[str] = Counter()
    same: Counter[str] = Counter()
    notes: list[str] = []
    rewordings: list[set[str]] = []  # the entries used by each run that agrees only when reworded
    for number, vector in enumerate(json.loads(file.read_text())["vectors"]):
        if not re.search(only, f"{vector['name']}: {' '.join(vector['argv'])}"):
            continue
        stdout, applied = reword(vector["stdout"], PACEMAKER)
        verdict, differences = judge_module.compare(
            {**vector, "stdout": stdout}, run(vector, cibs, judge_module, tmp_path / str(number)), cibs
        )
        runs[vector["argv"][0]] += 1
        same[vector["argv"][0]] += all(verdict.values())
        if not all(verdict.values()):
            notes += [f"{vector['name']}: {' '.join(vector['argv'])[:200]}", *(f"    {item}" for item in differences)]
        elif applied:
            rewordings.append(applied)
    with capsys.disabled():
        print(
            f"\ncommand vectors, equal: {same.total()} of {runs.total()} ({len(rewordings)} reworded);",
            ", ".join(f"{n} {same[n]}/{runs[n]}" for n in runs),
        )
        if only:
            print("\n".join(notes))
    if not only:
        assert {name: same[name] for name in floor if same[name] < floor[name]["same"]} == {}, "\n".join(notes)
        assert not set(PACEMAKER).difference(*rewordings), "stale entries in tests/reworded.py"
