"""Without root, a lab command re-executes itself in a user namespace, or says what to run."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.lab import lab
from quorate.host.services.processes import read_process
from quorate.lab import own_root
from tests.waiting import until


class Ran(Exception):
    """Raised in place of execvp, which does not return."""


@pytest.fixture
def user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Simulate an unprivileged user on a machine with `unshare` and `newuidmap`.

    Tests may replace `tmp_path/unshare`.
    """

    def run(file: str, words: list[str]) -> None:
        raise Ran(*words)

    for name in ("unshare", "newuidmap"):
        (tmp_path / name).write_text("#!/bin/sh\nexit 0\n")
        (tmp_path / name).chmod(0o755)
    for name in ("subuid", "subgid"):
        (tmp_path / name).write_text(f"{os.getuid()}:100000:65536\n")
    monkeypatch.setattr(
        own_root,
        "SUBID_FILES",
        {str(tmp_path / Path(file).name): option for file, option in own_root.SUBID_FILES.items()},
    )
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv(own_root.OWNERS_VARIABLE, "{}")  # set here so that the value is removed after the test
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(os, "execvp", run)
    return tmp_path


def test_the_same_command_runs_again_as_root_of_a_namespace(user: Path) -> None:
    with pytest.raises(Ran) as ran:
        own_root.enter_user_namespace([str(user / "gone")])
    assert ran.value.args == ("unshare", "--user", "--map-root-user", "--map-auto", "--", *sys.orig_argv)


def test_owners_that_the_namespace_hides_are_passed_in(user: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A database could not use its socket directory if that appeared to belong to `nobody`."""
    (user / "run/database").mkdir(parents=True)
    status = os.stat(user)
    monkeypatch.setattr(own_root, "COPIED_DIRECTORY_GLOBS", (f"{user}/run/*",))
    monkeypatch.setattr(os, "lstat", lambda path: os.stat_result((status.st_mode, 0, 0, 0, 105, 106, 0, 0, 0, 0)))
    with pytest.raises(Ran):
        own_root.enter_user_namespace([])
    assert own_root.host_directory_owners() == {f"{user}/run/database": (105, 106)}


def test_root_needs_no_namespace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert own_root.enter_user_namespace([]) is None


def test_a_system_without_user_namespaces_is_reported_with_the_remedy(user: Path) -> None:
    (user / "unshare").write_text("#!/bin/sh\necho 'unshare: unshare failed: Operation not permitted' >&2\nexit 1\n")
    problem = own_root.enter_user_namespace([])
    assert (
        problem is not None
        and "Operation not permitted" in problem
        and problem.endswith("Type the same as root (sudo).")
    )
    (user / "newuidmap").unlink()
    assert "apt-get install util-linux uidmap" in str(own_root.enter_user_namespace([]))


def test_a_missing_range_of_subordinate_ids_is_named_with_a_free_one(user: Path) -> None:
    (user / "unshare").write_text("#!/bin/sh\necho 'unshare: no line matching user in /etc/subuid' >&2\nexit 1\n")
    (user / "subuid").write_text("# others\nanna:100000:65536\nbert:165536:65536\n")
    problem = str(own_root.enter_user_namespace([]))
    assert (
        f"has none in {user}/subuid: sudo usermod --add-subuids 231072-296607 " in problem and "subgid" not in problem
    )
    (user / "subgid").unlink()
    assert "--add-subuids 231072-296607 --add-subgids 231072-296607 " in str(own_root.enter_user_namespace([]))


def test_a_child_that_a_refused_unshare_leaves_holds_nobody_up(user: Path) -> None:
    """The child of util-linux's `unshare` waits forever for its parent, and keeps the parent's output open."""
    sleep = shutil.which("sleep", path=os.defpath)
    (user / "unshare").write_text(f"#!/bin/sh\n{sleep} 1000 &\necho $! >{user}/child\necho no >&2\nexit 1\n")
    assert "does not (no)" in str(own_root.enter_user_namespace([]))
    until(lambda: read_process(int((user / "child").read_text())) is None)


def test_help_is_for_everybody(user: Path) -> None:
    (user / "unshare").write_text("#!/bin/sh\nexit 1\n")
    assert CliRunner().invoke(lab, ["up", "--help"]).output.startswith("Usage: lab up")
    assert "Type the same as root" in CliRunner().invoke(lab, ["list"]).output
