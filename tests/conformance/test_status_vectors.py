"""Run recorded Pacemaker commands on CIB files in this process, and compare the exit codes and output per command.

The recordings are not part of the project. Without them the test is skipped and reports their number.
`status_floor.json` holds the numbers of matches, which must not fall. docs/reference/commands.md lists the intended differences.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor import output_schema
from tests.conformance.shared import recorded

FLOOR = Path(__file__).with_name("status_floor.json")


def _vectors() -> Path | None:
    file = recorded("status_vectors.json")
    return None if file is None else file.parent


def _plain(text: str) -> str:
    """Mask what differs from run to run: the time of the last update and the request line."""
    text = re.sub(r"(Last updated: ).*", r"\1TIME", text)
    text = re.sub(r'<last_update time="[^"]*"', '<last_update time="TIME"', text)
    return re.sub(r'request="[^"]*"', 'request=""', text)


def measure(place: Path) -> dict[str, dict[str, int]]:
    """Count the runs, matching exit codes and matching outputs of each command."""
    counts: dict[str, dict[str, int]] = defaultdict(lambda: {"runs": 0, "code": 0, "output": 0})
    for entry in json.loads((place / "status_vectors.json").read_text()):
        path = str(place / "status_cibs" / f"{entry['cib']}.xml")
        for run in entry["runs"]:
            argv = [path if word == "CIB" else word for word in run["argv"]]
            call, out, _ = capturing_invocation(argv[0], *argv[1:], environ={"CIB_file": path, "TZ": "UTC"})
            try:
                code = pacemaker_commands.execute(call)
            except Exception as error:  # counts as a difference, which the floor catches
                code = f"{type(error).__name__}: {error}"
            kind = "crm_mon xml" if argv[0] == "crm_mon" and "--output-as=xml" in argv else argv[0]
            count = counts[kind]
            count["runs"] += 1
            count["code"] += code == run["rc"]
            count["output"] += _plain(out.getvalue()) == _plain(run["stdout"])
    return dict(sorted(counts.items()))


def test_no_fewer_recorded_runs_match_than_the_floor(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    floor = json.loads(FLOOR.read_text())
    directory = _vectors()
    if directory is None:
        pytest.skip(f"{sum(f['runs'] for f in floor.values())} recorded runs are not here (set QUORATE_SHARED)")
    monkeypatch.setenv("TZ", "UTC")
    (tmp_path / "resources-2.24.rng").touch()  # the schema of the recorded version
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", str(tmp_path))
    reached = measure(directory)
    with capsys.disabled():
        print(
            "\nstatus vectors, equal (exit code / output) of runs: "
            + ", ".join(f"{name} {c['code']}/{c['output']} of {c['runs']}" for name, c in reached.items())
        )
    for name, minimum in floor.items():
        assert reached[name]["code"] >= minimum["code"], name
        assert reached[name]["output"] >= minimum["output"], name
