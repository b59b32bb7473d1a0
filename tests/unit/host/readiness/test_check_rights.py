"""A readiness check runs a service's programs with no more privileges than the users who can change them.

Whatever the programs write is discarded.
"""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.host.readiness import look
from quorate.model.readiness import Candidate, Look, PrimitiveReport, decode_readiness
from quorate.model.words import in_words
from tests.messages import has_message

pytestmark = pytest.mark.namespaces

USER = "nobody"
UID = pwd.getpwnam(USER).pw_uid
REPORT_UID = 'echo "uid $(id -u)"; exit 1'


@pytest.fixture
def home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield a root-owned directory outside /etc, /var and /run with a service's files.

    Installed packages are not examined.
    """
    monkeypatch.setattr(look.packages, "list_installed_packages", dict)
    with tempfile.TemporaryDirectory(dir="/opt", prefix="quorate-test-") as name:
        path = Path(name)
        path.chmod(0o755)
        (path / "bin").mkdir()
        write_script(path / "agent", "exit 0")
        write_script(path / "bin/haproxy", REPORT_UID)
        (path / "main.cfg").write_text("include more.cfg\n")
        (path / "more.cfg").touch()
        yield path


def write_script(path: Path, text: str) -> None:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def question(home: Path, agent: str = "anything", **parameters: str) -> Look:
    parameters = {"binfile": f"{home}/bin/haproxy", "cmdline_options": f"-f {home}/main.cfg", **parameters}
    environment = {"PATH": os.environ["PATH"]}
    candidate = Candidate(
        id="lb", standard="ocf", agent=agent, program=f"{home}/agent", parameters=parameters, environment=environment
    )
    return Look(node="n1", candidates=(candidate,), salt=b"salt")


def check(home: Path, agent: str = "anything", **parameters: str) -> PrimitiveReport:
    return look.collect_readiness(question(home, agent, **parameters)).services["lb"]


def results(report: PrimitiveReport) -> dict[str, str]:
    return {fact.kind: fact.value for fact in report.facts if fact.kind.endswith("-says")}


def test_the_test_runs_as_the_user_of_the_service_and_leaves_nothing(home: Path) -> None:
    shared = Path("/dev/shm", home.name)
    write_script(home / "bin/haproxy", f"set -e; touch {home}/bin/left {shared}; sleep 60 & {REPORT_UID}")
    for path in (home / "bin", home / "bin/haproxy"):
        shutil.chown(path, USER)
    report = check(home, user=USER)
    assert (results(report), report.not_inspected) == ({"agent-says": "0", "test-says": f"1 uid {UID}"}, ())
    assert not (home / "bin/left").exists() and not shared.exists()


def test_root_runs_what_only_root_can_write(home: Path) -> None:
    write_script(home / "agent", f"touch {home}/left")
    report = check(home)
    assert (results(report), report.not_inspected) == ({"agent-says": "0", "test-says": "1 uid 0"}, ())
    assert not (home / "left").exists()


@pytest.mark.parametrize("name", ["bin/haproxy", "bin", "main.cfg", "more.cfg", ""])
def test_a_service_of_root_is_not_checked_if_another_user_can_change_it(home: Path, name: str) -> None:
    shutil.chown(home / name, USER)
    report = check(home)
    assert results(report) == {}
    assert any(
        f"not run as root, because {home / name} belongs to the user {USER}" in in_words(reason)
        for reason in report.not_inspected
    )


def test_an_agent_does_not_run_the_program_of_a_user_as_root(home: Path) -> None:
    write_script(home / "agent", f'[ "$(id -u)" = {UID} ]')
    shutil.chown(home / "bin/haproxy", USER)
    assert results(check(home, "custom", user=USER)) == {"agent-says": "0"}
    write_script(home / "agent", '[ "$(id -u)" = 0 ]')
    report = check(home, "custom", user=USER)
    assert results(report) == {} and has_message(in_words(report.not_inspected[0]), "drill.not-run", user="root")


def test_the_database_reads_its_configuration_as_its_own_user(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_script(home / "bin/mariadbd", REPORT_UID)
    monkeypatch.setenv("PATH", f"{home}/bin:{os.environ['PATH']}")
    assert results(check(home, "mysql", config=f"{home}/main.cfg", user=USER))["test-says"] == f"1 uid {UID}"


def test_ldd_does_not_run_as_root(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shutil.copy("/bin/true", home / "bin/server")
    shutil.chown(home / "bin/server", USER)
    write_script(home / "bin/ldd", 'echo "uid$(id -u) => not found"')
    monkeypatch.setenv("PATH", f"{home}/bin:{os.environ['PATH']}")
    for user, expected in ((USER, {f"uid{UID}"}), ("root", set())):
        report = check(home, binfile=f"{home}/bin/server", user=user)
        assert {fact.name for fact in report.facts if fact.kind == "library"} == expected
    assert any("ldd was not run as root" in in_words(reason) for reason in report.not_inspected)


def test_the_name_of_a_mount_need_not_be_utf8(home: Path) -> None:
    place = home / os.fsdecode(b"caf\xe9 \\x")
    place.mkdir()
    write_script(home / "agent", f"touch {home}/caf*/seen && test -e {home}/caf*/mounted")
    script = 'mount -t tmpfs none "$1" && touch "$1/mounted" "$1/seen" -d 2001-01-01 && "$2" -m "$3" && test ! "$1/seen" -nt "$1/mounted"'
    argv = [
        "unshare",
        "--mount",
        "--propagation",
        "private",
        "sh",
        "-c",
        script,
        "sh",
        place,
        sys.executable,
        look.__name__,
    ]
    done = subprocess.run(
        argv, input=msgspec.msgpack.encode(question(home)), capture_output=True, check=True, timeout=120
    )
    assert results(decode_readiness(done.stdout).services["lb"])["agent-says"] == "0"


def test_each_file_of_a_configuration_directory_counts(home: Path) -> None:
    (home / "conf.d").mkdir()
    (home / "conf.d/site.cfg").touch()
    assert results(check(home, cmdline_options=f"-f {home}/conf.d"))["test-says"] == "1 uid 0"
    shutil.chown(home / "conf.d/site.cfg", USER)
    report = check(home, cmdline_options=f"-f {home}/conf.d")
    assert "test-says" not in results(report)
    assert any(
        f"{home}/conf.d/site.cfg belongs to the user {USER}" in in_words(reason) for reason in report.not_inspected
    )
