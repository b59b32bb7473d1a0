"""Each commit that the upgrade page, the stored formats or the changelog name is part of this repository's history."""

from __future__ import annotations

import re
import shutil
import subprocess

import pytest

from tests import REPO_ROOT

COMMIT = re.compile(r"`([0-9a-f]{7,40})`")
UPGRADE_PAGE = REPO_ROOT / "docs/operate/upgrade.md"
FORMATS_PAGE = REPO_ROOT / "docs/dev/stored-formats.md"


def git(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *arguments], cwd=REPO_ROOT, capture_output=True, text=True)


def test_each_stored_format_has_a_number_and_a_release() -> None:
    lines = [line for line in FORMATS_PAGE.read_text().splitlines() if line.startswith("| ")]
    rows = [[cell.strip() for cell in line.split("|")[1:4]] for line in lines if not line.startswith("| What |")]
    assert rows
    assert [row for row in rows if not (row[1].isdigit() and re.fullmatch(r"\d+\.\d+\.\d+", row[2]))] == []


def test_named_commits_are_ancestors_of_head() -> None:
    if shutil.which("git") is None or not (REPO_ROOT / ".git").exists():
        pytest.skip("there is no git history here, as in a tarball")
    if git("rev-parse", "--is-shallow-repository").stdout.strip() == "true":
        pytest.skip("a shallow clone lacks the old commits")
    pages = (UPGRADE_PAGE, FORMATS_PAGE, REPO_ROOT / "CHANGELOG.md")
    commits = sorted({commit for page in pages for commit in COMMIT.findall(page.read_text())})
    assert commits
    assert [commit for commit in commits if git("merge-base", "--is-ancestor", commit, "HEAD").returncode] == []
