"""Tests the runner of `make test ONLY=release` with real make and git, on tiny targets."""

from __future__ import annotations

import fcntl
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.machines.release import guard, runner
from tests.machines.release.__main__ import main
from tests.machines.release.rows import PACKAGE, Row
from tests.runs.table import Load
from tests.waiting import until

COMMIT = "git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qam test --allow-empty"
MAKEFILE = f"""
good:
\techo $@$(ONLY)$(SEED) >>calls
fragile deb:
\techo $@ >>calls; test ! -e broken
first second: $(filter-out $(BUILT),deb)
\techo $@ >>calls
stuck:
\texec sleep 600
orphan:
\tsetsid sleep 600 & echo $$! >>calls
commit:
\t{COMMIT}
skip:
\tPYTHONPATH={REPO_ROOT} PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {sys.executable} -Pm pytest test_skip.py
"""


class Checkout:
    def __init__(self, path: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.path, self._capsys = path, capsys
        self.verdicts: list[str] = []
        self.calls: list[str] = []

    def check(self, commands: list[str], *options: str) -> int:
        """Run a release check, and note the table's verdicts and what the targets wrote."""
        rows = [
            PACKAGE
            if command == "deb"
            else Row("all", Load.ALONE, 1, command, needs_package=command in ("first", "second"))
            for command in commands
        ]
        (self.path / "calls").write_text("")
        code = main(options, rows, self.path)
        self.verdicts = re.findall(r"^(?:all|packages) +\S+ +(.+?)  ", self._capsys.readouterr().out, re.MULTILINE)
        self.calls = (self.path / "calls").read_text().split()
        return code

    def commit(self) -> None:
        subprocess.run(f"git init -q && git add Makefile && {COMMIT}", shell=True, cwd=self.path, check=True)

    def read_log(self, name: str) -> str:
        return (self.path / f"build/release-check/{name}.log").read_text()


@pytest.fixture
def checkout(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Checkout:
    for name in [name for name in os.environ if name.startswith("GIT_")]:  # A hook's would name the real repository.
        monkeypatch.delenv(name)
    (tmp_path / "Makefile").write_text(MAKEFILE)
    checkout = Checkout(tmp_path, capsys)
    checkout.commit()
    return checkout


def test_a_second_run_repeats_only_the_failure_and_does_not_hide_it(checkout: Checkout) -> None:
    (checkout.path / "broken").touch()
    assert checkout.check(["fragile", "good"]) == 1
    assert checkout.verdicts == ["FAILED", "passed"]
    (checkout.path / "broken").unlink()
    assert checkout.check(["fragile", "good"]) == 0
    assert (checkout.calls, checkout.verdicts) == (["fragile"], ["passed at attempt 2", "passed"])
    assert "***" in checkout.read_log("fragile.failed")


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_change_makes_the_passes_older(checkout: Checkout, is_committed: bool) -> None:
    rows = ["good", "fragile"]
    checkout.check(rows)
    (checkout.path / "Makefile").write_text(MAKEFILE + "\n")
    if is_committed:
        checkout.commit()
    assert (checkout.check(rows, "--table"), checkout.calls) == (1, [])
    assert (checkout.check(rows, "--older", "keep"), checkout.calls) == (0, [])
    assert checkout.check(rows, "--only", "good") == 0
    assert checkout.verdicts == ["passed", "passed (older)"]


def test_a_row_whose_source_changed_meanwhile_is_current_for_neither_commit(checkout: Checkout) -> None:
    assert checkout.check(["commit"]) == 1
    subprocess.run(["git", "reset", "-q", "HEAD~"], cwd=checkout.path, check=True)
    assert checkout.check(["commit"], "--table") == 1


def test_each_commit_has_its_seed_unless_one_is_chosen(checkout: Checkout) -> None:
    rows = ["good SEED={seed}"]
    checkout.check(rows)
    first_calls = checkout.calls
    checkout.commit()
    checkout.check(rows)
    assert checkout.calls not in ([], first_calls)
    checkout.check(rows, "--seed", "7")
    assert checkout.calls == ["good7"]


def test_the_callers_variables_do_not_reach_a_row(checkout: Checkout, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ONLY", "all")
    monkeypatch.setenv("MAKEFLAGS", " -- ONLY=all")
    checkout.check(["good"], "--only", "all")
    assert checkout.calls == ["good"]


def test_the_package_is_built_once_and_no_row_uses_a_stale_one(checkout: Checkout) -> None:
    rows = ["deb", "first", "second"]
    assert checkout.check(rows, "--only", "all") == 0
    assert checkout.calls == rows
    checkout.commit()
    (checkout.path / "broken").touch()
    assert checkout.check(rows, "--only", "first") == 1
    assert checkout.verdicts == ["FAILED", "NO PACKAGE", "passed (older)"]


def test_a_skipped_test_and_a_missing_target_fail(checkout: Checkout) -> None:
    (checkout.path / "test_skip.py").write_text("import pytest\ndef test_it(): pytest.skip('needs root')")
    assert checkout.check(["skip", "missing"]) == 1
    assert checkout.verdicts == ["FAILED", "FAILED"]
    assert "does not accept these skips" in checkout.read_log("skip")


def test_a_stuck_row_fails_at_its_limit(checkout: Checkout, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Row, "limit_s", 0.2)
    assert (checkout.check(["stuck"]), checkout.verdicts) == (1, ["TIMED OUT"])


def test_a_process_in_another_session_does_not_outlive_its_row(checkout: Checkout) -> None:
    assert checkout.check(["orphan"]) == 0
    assert not Path("/proc", checkout.calls[0]).exists()


def test_an_interrupted_command_cleans_up_and_does_not_pass(tmp_path: Path) -> None:
    script = "trap ': >cleaned; exit 0' INT; : >ready; while :; do sleep 0.1; done"
    argv = [sys.executable, "-P", guard.__file__, "600", "sh", "-c", script]
    with subprocess.Popen(argv, cwd=tmp_path, start_new_session=True) as process:
        until((tmp_path / "ready").exists)
        process.terminate()
    assert process.returncode == 1
    assert (tmp_path / "cleaned").exists()


def test_a_running_check_allows_only_the_table(checkout: Checkout) -> None:
    checkout.check([])
    with (checkout.path / "build/release-check/lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert (checkout.check(["good"]), checkout.calls) == (2, [])
        assert (checkout.check(["good"], "--table"), checkout.verdicts) == (1, ["not run"])


@pytest.mark.parametrize(
    ("jobs", "loads", "started"),
    [
        (4, "LIGHT HEAVY LIGHT LIGHT CPU CPU", "0 1 2 4"),
        (4, "LIGHT ALONE LIGHT", "0"),
        (4, "ALONE LIGHT CPU", "0 2"),
        (1, "HEAVY CPU", "0"),
    ],
)
def test_rows_share_the_machine_by_their_load(jobs: int, loads: str, started: str) -> None:
    waiting, running = [Row("all", Load[load], 1, str(index)) for index, load in enumerate(loads.split())], []
    while row := runner.choose_next(waiting, running, jobs):
        waiting.remove(row)
        running.append(row)
    assert [row.name for row in running] == started.split()
