"""Compares the codes that this checkout emits with those recorded from the releases. Run it to record them again."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from tests import REPO_ROOT

RELEASES = {"0.2.0": "cea87e147", "0.3.0": "25be449b0", "0.4.0": "c1dfdbae3"}
_DIRECTORY = Path(__file__).parent


class Emission(NamedTuple):
    """A code at one place of a document, in one situation."""

    situation: str
    path: str
    code: str


def run_checkout(checkout: Path = REPO_ROOT) -> str:
    directory, _, text = subprocess.check_output(
        [sys.executable, "-P", _DIRECTORY / "emitted_codes.py"],
        cwd=checkout,
        env={**os.environ, "PYTHONPATH": f"{checkout / 'src'}:{checkout}"},
        text=True,
    ).partition("\n")
    assert Path(directory) == checkout / "src/quorate", f"Python loaded another quorate, from {directory}"
    return text


def recording_path(release: str) -> Path:
    return _DIRECTORY / f"codes-{release}.tsv"


def find_losses(released: str, current: str) -> list[Emission]:
    """Return the released emissions that are missing, or that lack one of their fields."""
    offered = _parse_fields(current)
    return [key for key, fields in _parse_fields(released).items() if key not in offered or fields - offered[key]]


def _parse_fields(text: str) -> dict[Emission, set[str]]:
    fields = defaultdict(set)
    for situation, path, messages in (line.split("\t") for line in text.splitlines()):
        for code, *names in (re.findall("[^(),]+", message) for message in messages.split()):
            fields[Emission(situation, path, code)].update(names)
    return fields


def main() -> None:
    for release, commit in RELEASES.items():
        archive = subprocess.check_output(["git", "archive", commit], cwd=REPO_ROOT)
        with tempfile.TemporaryDirectory() as directory:
            subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
            recording_path(release).write_text(run_checkout(Path(directory)))


if __name__ == "__main__":
    main()
