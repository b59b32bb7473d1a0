"""A pinned process, its forks and its programs keep their build when the installed package is replaced or deleted."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate import _build

PINNING_MODULES = (
    "__init__.py",
    "_build.py",
    "_commit.py",
    "base/locations.py",
    "base/own_programs.py",
    "host/process/build_content.py",
    "host/process/builds.py",
    "model/python.py",
)
PROCESS = """
import importlib, subprocess, sys
from quorate import _build
from quorate.host.process import build_content, builds
from quorate.model import python

exec(sys.argv[1])
print(builds.pin_to_copy(), flush=True)
for line in sys.stdin:
    print(eval(line), flush=True)
"""
IMPORT_LATE = "importlib.import_module('quorate.host.late').BUILD"
START_LATE = "subprocess.check_output(python.module('quorate.host.late', 'word'), text=True).strip()"
LATE = """
import sys
BUILD = {build!r}
if __name__ == "__main__":
    print(BUILD, *sys.argv[1:], flush=True)
    if sys.argv[1] == "wait":
        sys.stdin.read()
"""


class Process:
    """A process that has called `pin`, and then evaluates expressions."""

    def __init__(self, popen: subprocess.Popen[str]) -> None:
        self.popen = popen
        self.warning = self.read_line()

    def read_line(self) -> str:
        assert self.popen.stdout is not None
        return self.popen.stdout.readline().strip()

    def evaluate(self, expression: str) -> str:
        print(expression, file=self.popen.stdin, flush=True)
        return self.read_line()

    def kill(self) -> None:
        self.popen.kill()
        self.popen.wait()


class Installation:
    """A site-packages with only the modules that pinning needs, and one module that is loaded late."""

    def __init__(self, directory: Path, processes: contextlib.ExitStack) -> None:
        self.package = directory / "site-packages/quorate"
        self._processes = processes

    def install(self, build: str) -> None:
        """Write the files in place, as the least careful installer would."""
        for name in ("base", "host", "host/process", "model"):
            (self.package / name).mkdir(parents=True, exist_ok=True)
            (self.package / name / "__init__.py").touch()
        for name in PINNING_MODULES:
            shutil.copyfile(Path(_build.installed_directory(), name), self.package / name)
        (self.package / "host/late.py").write_text(LATE.format(build=build))

    def start(self, preparation: str = "") -> Process:
        environment = {**os.environ, "PYTHONPATH": str(self.package.parent), "PYTHONDONTWRITEBYTECODE": "1"}
        command = [sys.executable, "-Pc", PROCESS, f"builds.FREE_BYTES_MIN = 0\n{preparation}"]
        popen = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        return Process(self._processes.enter_context(popen))

    def copies(self) -> set[Path]:
        return {path for path in (self.package.parent / _build.COPIES_DIRECTORY).glob("*") if path.is_dir()}


@pytest.fixture
def installation(tmp_path: Path) -> Iterator[Installation]:
    with contextlib.ExitStack() as processes:
        installation = Installation(tmp_path, processes)
        installation.install("old")
        yield installation


def test_an_upgrade_changes_only_processes_that_start_later(installation: Installation) -> None:
    old = installation.start()
    installation.install("new")
    new = installation.start()
    assert (old.warning, old.evaluate(IMPORT_LATE), old.evaluate(START_LATE)) == ("", "old", "old word")
    assert (new.warning, new.evaluate(IMPORT_LATE), new.evaluate(START_LATE)) == ("", "new", "new word")


def test_a_process_outlives_the_installed_package(installation: Installation) -> None:
    process = installation.start()
    shutil.rmtree(installation.package)
    assert (process.evaluate(IMPORT_LATE), process.evaluate(START_LATE)) == ("old", "old word")
    assert process.evaluate("_build.installed_directory()") == str(installation.package)


def test_processes_of_one_build_share_a_copy(installation: Installation) -> None:
    used = {installation.start().evaluate("_build.pinned_copy()") for _ in range(2)}
    assert used == set(map(str, installation.copies())) and len(used) == 1


def test_a_copy_is_deleted_only_after_its_last_program_has_exited(installation: Installation) -> None:
    parent = installation.start()
    (first,) = installation.copies()
    start = "subprocess.Popen(python.module('quorate.host.late', 'wait'), stdout=subprocess.PIPE).stdout.readline()"
    assert "old wait" in parent.evaluate(start)
    parent.kill()
    installation.install("second")
    installation.start().kill()
    (second,) = installation.copies() - {first}
    installation.install("third")
    installation.start()
    assert first in installation.copies() and second not in installation.copies()


def test_the_remains_of_a_crash_are_not_used(installation: Installation) -> None:
    installation.start().kill()
    (copy,) = installation.copies()
    for name in (_build.LOCK_FILE, f"{_build.SITE_PACKAGES}/quorate/host/late.py"):  # a deletion was interrupted
        (copy / name).unlink()
    (copy.with_name("unfinished") / "quorate").mkdir(parents=True)
    assert installation.start().evaluate(IMPORT_LATE) == "old"
    assert installation.copies() == {copy}


def test_on_a_full_disk_a_process_warns_and_runs_from_the_installed_files(installation: Installation) -> None:
    process = installation.start("builds.FREE_BYTES_MIN = 2**62")
    assert str(installation.package) in process.warning and installation.copies() == set()
    assert (process.evaluate("_build.pinned_copy()"), process.evaluate(START_LATE)) == ("None", "old word")


def test_root_is_warned_of_a_read_only_installation(installation: Installation) -> None:
    """A site may make /usr writable only for its upgrades."""
    refusal = "builds._acquire_copy = Mock(side_effect=OSError(builds.errno.EROFS, 'read-only'))"
    process = installation.start(f"from unittest.mock import Mock; builds.os.geteuid = lambda: 0; {refusal}")
    assert "only in maintenance" in process.warning


def test_a_build_that_changes_during_the_copy_is_not_kept(installation: Installation) -> None:
    late = installation.package / "host/late.py"
    upgrade = f"build_content.copy_owner = lambda *_: open({str(late)!r}, 'a').write('#')"
    assert installation.start(upgrade).warning and installation.copies() == set()


def test_others_can_read_a_copy_but_neither_write_nor_lock_it(installation: Installation) -> None:
    for path in (installation.package, *installation.package.rglob("*")):
        path.chmod(0o777)
    installation.start("import os; os.umask(0o077)")
    copies = installation.package.parent / _build.COPIES_DIRECTORY
    interpreter = os.path.realpath(sys.executable)  # Links lead to it, and its mode is not quorate's to choose.
    for path in (path for path in (copies, *copies.rglob("*")) if os.path.realpath(path) != interpreter):
        assert path.stat().st_mode & 0o066 == (
            0 if path.name == _build.LOCK_FILE and copies in path.parents[:2] else 0o044
        ), path


def test_an_uninstallation_deletes_only_the_unused_copies(installation: Installation) -> None:
    old = installation.start()
    installation.install("new")
    directory = installation.package.parent / _build.COPIES_DIRECTORY
    new = installation.start(f"builds.OUTSIDE_DIRECTORIES = (builds.Path({str(directory)!r}),)")
    old.kill()
    assert new.evaluate("builds.delete_unused_copies()") == "None"
    assert installation.copies() == {Path(new.evaluate("_build.pinned_copy()"))}


def test_an_installation_lasts_until_no_file_is_new_or_missing(installation: Installation) -> None:
    process = installation.start("now = [0]; builds.time.time = lambda: now[-1]")
    installation.install("new")
    written_at = (installation.package / "host/late.py").stat().st_ctime
    for seconds, expected in ((1, "True"), (60, "False"), (-60, "False")):
        assert process.evaluate(f"now.append({written_at + seconds}) or builds.is_being_installed()") == expected
    shutil.rmtree(installation.package)
    assert process.evaluate("builds.is_being_installed()") == "True"
