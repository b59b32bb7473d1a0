"""Finds the git commit that a copy of the package was made from, without starting a program.

A wheel, an sdist and a node's copy of its build have the commit in a file of the package. A checkout has it in `.git`.
`hatch_build.py` runs this file before quorate is installed, so it imports nothing of quorate.
"""

import os

COMMIT_FILE = "COMMIT"  # in the directory of the package
_SHORT_LENGTH = 8


def read_commit(package_dir: str) -> str:
    """Return the abbreviated commit of the package in this directory, or "" if it is not known."""
    commit = _read_text(os.path.join(package_dir, COMMIT_FILE))
    source_dir = os.path.dirname(package_dir)
    # Only quorate's own checkout counts. An installation may lie inside the repository of another project.
    if not commit and os.path.basename(source_dir) == "src":
        commit = _read_head(os.path.dirname(source_dir))
    is_commit = len(commit) >= _SHORT_LENGTH and not commit.strip("0123456789abcdef")
    return commit[:_SHORT_LENGTH] if is_commit else ""


def _read_head(checkout: str) -> str:
    """Return the commit that is checked out. The files are described in gitrepository-layout(5)."""
    git_dir = os.path.join(checkout, ".git")
    if link := _read_text(git_dir):  # In a worktree or a submodule, `.git` is a file that names the directory.
        git_dir = os.path.join(checkout, link.removeprefix("gitdir: "))
    head = _read_text(os.path.join(git_dir, "HEAD"))
    if not head.startswith("ref: "):
        return head
    branch = head.removeprefix("ref: ")
    common_dir = os.path.join(git_dir, _read_text(os.path.join(git_dir, "commondir")))
    if commit := _read_text(os.path.join(common_dir, branch)):
        return commit
    for line in _read_text(os.path.join(common_dir, "packed-refs")).splitlines():
        commit, _, name = line.partition(" ")
        if name == branch:
            return commit
    return ""


def _read_text(path: str) -> str:
    """Return the content of a file, or "" if it cannot be read. An unknown commit must not keep a node from starting."""
    try:
        with open(path, "rb") as file:
            return os.fsdecode(file.read()).strip()
    except (OSError, ValueError):
        return ""
