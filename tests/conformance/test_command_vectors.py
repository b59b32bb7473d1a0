"""Command lines with what Pacemaker 3.0.0 answers on the same files, repeated in this process and compared by the recordings' own judge.

The recordings are not part of the project; where they are absent the test is skipped and says how many there are.
`command_floor.json` holds what is reached for each command; a change must not fall below it. What differs stands in
docs/compatibility.md with its reason. `QUORATE_VECTORS_ONLY=REGEX` runs the lines that match it and prints what
differs.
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

FLOOR = Path(__file__).with_name("command_floor.json")


def run(vector: dict[str, Any], cibs: Path, compare: ModuleType, place: Path) -> dict[str, Any]:
    """What the judge's own `execute` returns, without a process for each line. No running node is asked."""
    work, home = place / "work", place / "home"
    work.mkdir(parents=True)
    home.mkdir()
    folder = str(work)
    for name, source in vector.get("files", {}).items():
        (work / name).write_text((cibs / f"{source}.xml").read_text())
    stdin = vector.get("stdin") or ""
    if vector.get("stdin_file"):
        stdin = (cibs / f"{vector['stdin_file']}.xml").read_text()
    name, *arguments = (word.replace("@DIR@", folder) for word in vector["argv"])
    environ = {
        "PATH": "/usr/bin:/bin",
        "HOME": str(home),
        "LC_ALL": "C",
        "TZ": "UTC",
        "TERM": "dumb",
        "QUORATE_RUN": str(place),
    }
    environ |= {key: value.replace("@DIR@", folder) for key, value in vector.get("env", {}).items()}
    call, out, err = capturing_invocation(name, *arguments, environ=environ, stdin=stdin.encode(), cwd=folder)
    code = pacemaker_commands.execute(call)
    left = {
        each.name: compare.neutral(each.read_text(errors="replace"), folder)
        for each in sorted(work.iterdir())
        if each.is_file()
    }
    return {
        "rc": code,
        "stdout": compare.neutral(out.getvalue(), folder),
        "stderr": compare.neutral(err.getvalue(), folder),
        "left": left,
    }


def test_commands_answer_as_recorded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())
    file = recorded("cli3_vectors.json")
    if file is None or not has_judge("cli3_judge"):
        pytest.skip(
            f"{sum(each['runs'] for each in floor.values())} recorded command lines are not here (set QUORATE_SHARED)"
        )
    program, cibs, only = judge("cli3_judge"), file.parent / "cli3_cibs", os.environ.get("QUORATE_VECTORS_ONLY", "")
    runs: Counter[str] = Counter()
    same: Counter[str] = Counter()
    notes: list[str] = []
    for number, vector in enumerate(json.loads(file.read_text())["vectors"]):
        if not re.search(only, f"{vector['name']}: {' '.join(vector['argv'])}"):
            continue
        verdict, differences = program.compare(vector, run(vector, cibs, program, tmp_path / str(number)), cibs)
        runs[vector["argv"][0]] += 1
        same[vector["argv"][0]] += all(verdict.values())
        if not all(verdict.values()):
            notes += [f"{vector['name']}: {' '.join(vector['argv'])[:200]}", *(f"    {each}" for each in differences)]
    with capsys.disabled():
        print(
            f"\ncommand vectors, equal: {same.total()} of {runs.total()};",
            ", ".join(f"{n} {same[n]}/{runs[n]}" for n in runs),
        )
        if only:
            print("\n".join(notes))
    if not only:
        assert {name: same[name] for name in floor if same[name] < floor[name]["same"]} == {}, "\n".join(notes)
