"""Print the test files of `make soak ONLY=files`: those that the argument names, or else those with soak tests that no
other run names. So a new soak test is part of the release check without an entry in any table.
"""

from __future__ import annotations

import fnmatch
import re
import sys
from pathlib import Path

from tests import REPO_ROOT

from .table import KINDS, split_words

_LIVE_DIRECTORIES = ("cluster", "contract", "simulation")


def _list_test_files(directory: str) -> list[Path]:
    return sorted(file.relative_to(REPO_ROOT) for file in (REPO_ROOT / directory).rglob("test_*.py"))


def list_remaining_files() -> list[Path]:
    """Return the files with soak tests that no run names. tests/model is one run."""
    scripts = "\n".join(run.format_script() for kind in KINDS.values() for run in kind.runs.values())
    named_files = {*map(Path, re.findall(r"tests/[\w/]+\.py", scripts)), *_list_test_files("tests/model")}
    files = (file for file in _list_test_files("tests") if file not in named_files)
    return [file for file in files if re.search(r"\bmark\.soak\b", (REPO_ROOT / file).read_text())]


def find_files(pattern: str) -> list[Path]:
    """Return the live tests and simulations whose file or directory has this name, without `test_` and `.py`."""
    files = {file for name in _LIVE_DIRECTORIES for file in _list_test_files(f"tests/{name}")}
    return [
        file
        for file in sorted(files.union(list_remaining_files()))
        if fnmatch.filter((file.stem.removeprefix("test_"), file.parent.name), pattern)
    ]


def main(part: str) -> None:
    matches = {pattern: find_files(pattern) for pattern in split_words(part)}
    if unknown := [pattern for pattern, files in matches.items() if not files]:
        sys.exit(f"There is no test_{unknown[0]}.py in tests/{', tests/'.join(_LIVE_DIRECTORIES)}.")
    print(*dict.fromkeys(file for files in matches.values() for file in files) or list_remaining_files())


if __name__ == "__main__":
    main(sys.argv[1])
