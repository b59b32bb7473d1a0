"""Run the lab examples of docs/start/try-it.md line by line, exactly as written.

A comment such as `web runs on n2` is checked as an assertion.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab import missing_prerequisite
from tests.machines.transcript import read_transcript
from tests.waiting import PATIENCE_SECONDS, until

pytestmark = pytest.mark.namespaces

PAGE = Path(__file__).resolve().parents[2] / "docs/start/try-it.md"
RUNS = re.compile(r"# .*\bweb runs on (n\d)")


def read_commands(heading: str) -> list[str]:
    """Return the commands under the heading. A command includes its here-document."""
    (block,) = [block for block in read_transcript(PAGE.read_text()) if block.heading == heading]
    return re.findall(r"^.*<<END\n(?s:.*?)^END$|^.+$", block.script, re.MULTILINE)


class Reader:
    """Runs commands in one directory. Its lab has a unique name, so that other labs can run at the same time."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.name = f"{directory.name[:20]}-{os.getpid()}"

    def types(self, line: str) -> str:
        line = re.sub(r"\bquorate lab (\w+)", rf"quorate lab \1 --name={self.name}", line)
        path = f"PATH={Path(sys.executable).parent}:$PATH"
        argv = ["bash", "-ec", f"{path}; {line}"]
        result = subprocess.run(
            argv, cwd=self.directory, capture_output=True, text=True, input="crm status\n", timeout=PATIENCE_SECONDS
        )
        assert result.returncode == 0, f"{line}: {result.stdout}{result.stderr}"
        return result.stdout

    def sees(self, line: str) -> None:
        """Run a line. If its comment says where `web` runs, repeat it until that is true."""
        if promised := RUNS.search(line):
            until(
                lambda: set(re.findall(r"ocf:\w+:\w+\):\s+(.*)", self.types(line))) == {f"Started {promised[1]}"},
                line,
                pause=0.2,
            )
        else:
            self.types(line)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    if problem := missing_prerequisite():
        pytest.skip(problem)
    reader = Reader(tmp_path)
    yield reader
    subprocess.run(
        [sys.executable, "-m", "quorate.cli.main", "lab", "down", f"--name={reader.name}"],
        capture_output=True,
        timeout=300,
    )


def test_the_first_cluster_and_its_rehearsal(reader: Reader) -> None:
    first, *lines, last = read_commands("Build a test cluster")
    assert first.startswith("export PATH=$PWD/.venv/bin:$PATH ") and last.startswith("quorate lab down ")
    assert sum(bool(RUNS.search(line)) for line in lines) >= 2
    for line in lines:
        reader.sees(line)
    save, *lines = read_commands("Rehearse with your own configuration")
    assert "# on a node of your real cluster" in save
    reader.types(f"quorate lab enter n1 {save}")
    reader.types(last)
    for line in lines:
        reader.sees(line)
