"""Tests of the Debian maintainer scripts on a fake root: whose node they stop, and whose files they delete."""

from __future__ import annotations

import fcntl
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS

SCRIPTS = REPO_ROOT / "packages/debian"
DIRECTORIES = ("/usr/lib/quorate", "/usr/local/", "/proc/", "/run/", "/etc/", "/var/lib/")
PROGRAM = '#!/bin/sh\necho "${0##*/} $*" >> %s/calls\n'
RELOADED_SUPERVISOR = """
import pathlib, sys
from quorate.supervisor import resumed
sys.executable = sys.argv[1]
resumed.set_command_line("/etc/quorate/quorate.toml")
print(*(pathlib.Path("/proc/self", name).read_text() for name in ("comm", "cmdline")), sep="", end="")
"""


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    """Return a fake root directory with systemd and the package's programs."""
    systemctl = PROGRAM % tmp_path + f'case "$*" in *remote) echo 0;; show*) cat {tmp_path}/main-pid;; esac\n'
    programs = dict.fromkeys(("bin/useradd", "usr/lib/quorate/bin/quorate"), PROGRAM % tmp_path)
    for place, text in {"bin/systemctl": systemctl, **programs}.items():
        write(tmp_path, place, text)
        (tmp_path / place).chmod(0o755)
    (tmp_path / "run/systemd/system").mkdir(parents=True)
    write(tmp_path, "main-pid", "0\n")
    write(tmp_path, "etc/quorate/quorate.toml", 'run_dir = "/run/quorate"\n'.replace("/run", f"{tmp_path}/run"))
    write(tmp_path, "var/lib/quorate/cib", "")
    return tmp_path


def write(machine: Path, place: str, text: str) -> None:
    (machine / place).parent.mkdir(parents=True, exist_ok=True)
    (machine / place).write_text(text)


def process(machine: Path, number: int, prefix: str) -> None:
    write(
        machine,
        f"proc/{number}/maps",
        f"7f00-7f01 r-xp 0 08:01 5 {prefix}/lib/python3/site-packages/msgspec/_core.so\n",
    )


def run(machine: Path, script: str, *words: str, package: str = "quorate") -> subprocess.CompletedProcess[str]:
    text = (SCRIPTS / package / script).read_text()
    for directory in DIRECTORIES:
        text = text.replace(directory, f"{machine}{directory}")
    path = f"{machine}/bin:/usr/bin:/bin"
    return subprocess.run(
        ["/bin/sh", "-c", text, script, *words], env={"PATH": path}, capture_output=True, text=True, check=True
    )


def calls(machine: Path) -> list[str]:
    return [line for line in (machine / "calls").read_text().splitlines() if " show " not in line]


def test_an_updater_that_copies_during_an_upgrade_sees_a_change_afterwards(machine: Path) -> None:
    lock = "usr/lib/quorate/lib/python3/site-packages/.quorate-builds/lock"
    write(machine, lock, "")
    settings = machine / "etc/quorate/quorate.toml"
    write(machine, "bin/flock", f"#!/bin/sh\nstat -c %.9Z {settings} >{machine}/seen-after-copying\nsleep 0.05\n")
    (machine / "bin/flock").chmod(0o755)
    before = settings.stat()
    run(machine, "postinst", "configure", "0.4.0")
    assert settings.stat().st_ctime_ns > int((machine / "seen-after-copying").read_text().replace(".", ""))
    assert settings.stat().st_mtime_ns == before.st_mtime_ns


def test_a_removal_stops_the_node_that_systemd_started(machine: Path) -> None:
    write(machine, "main-pid", "17\n")
    process(machine, 17, f"{machine}/usr/lib/quorate")
    run(machine, "prerm", "remove")
    stops = ["systemctl stop quorate", "systemctl --quiet disable quorate", "systemctl stop quorate-updater"]
    assert calls(machine) == [*stops, "quorate confinement remove", "quorate setup --remove"]


def test_a_removal_stops_a_node_that_was_started_by_hand(machine: Path) -> None:
    (machine / "run/systemd/system").rmdir()
    write(machine, "run/quorate/supervisor.lock", "18\n")
    process(machine, 18, f"{machine}/usr/lib/quorate")
    run(machine, "prerm", "remove")
    assert calls(machine) == [
        "quorate stop --force --timeout 1800",
        "quorate confinement remove",
        "quorate setup --remove",
    ]


def test_a_removal_leaves_the_node_of_another_installation(machine: Path) -> None:
    write(machine, "main-pid", "19\n")
    write(machine, "run/quorate/supervisor.lock", "19\n")
    process(machine, 19, "/opt/quorate")
    run(machine, "prerm", "remove")
    assert calls(machine) == ["quorate confinement remove", "quorate setup --remove"]


@pytest.mark.parametrize("prefix", ["/usr/lib/quorate", "/opt/quorate"])
def test_a_node_with_the_libraries_of_the_distribution_is_known_by_its_python(machine: Path, prefix: str) -> None:
    write(machine, "main-pid", "17\n")
    process(machine, 17, "/usr")
    write(machine, "proc/17/cmdline", f"{machine}{prefix}/bin/python3\0-EP\0/usr/sbin/quorate\0run\0")
    run(machine, "prerm", "remove")
    assert ("systemctl stop quorate" in calls(machine)) is (prefix == "/usr/lib/quorate")


def test_such_a_node_is_still_known_after_a_reload(machine: Path) -> None:
    python = machine / "usr/lib/quorate/bin/python3"
    python.symlink_to("/bin/true")
    command = [sys.executable, "-Pc", RELOADED_SUPERVISOR, str(python)]
    name, command_line = subprocess.check_output(command, text=True, timeout=PATIENCE_SECONDS).split("\n")
    assert name == "quorate" and "quorate\0run\0--config\0/etc/quorate/quorate.toml\0" in command_line
    write(machine, "main-pid", "17\n")
    write(machine, "run/quorate/supervisor.lock", "17\n")
    process(machine, 17, "/usr")
    write(machine, "proc/17/cmdline", command_line)
    run(machine, "postinst", "configure", "1.0")
    run(machine, "prerm", "remove")
    assert {"quorate reload", "systemctl stop quorate"} <= set(calls(machine))


def test_an_upgrade_stops_nothing(machine: Path) -> None:
    write(machine, "main-pid", "17\n")
    process(machine, 17, f"{machine}/usr/lib/quorate")
    run(machine, "prerm", "upgrade", "9.9")
    assert not (machine / "calls").exists()


@pytest.mark.parametrize("prefix", ["/usr/lib/quorate", "/opt/quorate"])
def test_after_an_upgrade_the_running_node_changes_to_the_new_version(machine: Path, prefix: str) -> None:
    (machine / "usr/lib/quorate/bin/python3").symlink_to("/bin/true")
    write(machine, "run/quorate/supervisor.lock", "17\n")
    process(machine, 17, f"{machine}{prefix}" if prefix.startswith("/usr") else prefix)
    assert run(machine, "postinst", "configure", "1.0").stderr == ""
    assert ("quorate reload" in calls(machine)) is (prefix == "/usr/lib/quorate")
    assert calls(machine)[:2] == [
        "quorate setup --quiet",
        "quorate confinement install",
    ]  # before the new processes start
    write(machine, "usr/lib/quorate/bin/quorate", '#!/bin/sh\n[ "$1" != reload ]\n')
    notice = "quorate runs on as version 1.0. To change to the new version later: quorate reload\n"
    assert run(machine, "postinst", "configure", "1.0").stderr == (notice if prefix == "/usr/lib/quorate" else "")


def test_a_purge_deletes_configuration_and_state(machine: Path) -> None:
    write(machine, "run/quorate/supervisor.lock", "17\n")  # left by a node that has exited
    run(machine, "postrm", "purge")
    assert not (machine / "etc/quorate").exists() and not (machine / "var/lib/quorate").exists()


@pytest.mark.parametrize("sign", ["program", "unit", "node"])
def test_a_purge_keeps_what_another_installation_uses(machine: Path, sign: str) -> None:
    lock = machine / "run/quorate/supervisor.lock"
    write(machine, "run/quorate/supervisor.lock", "19\n")
    if sign == "program":
        (machine / "bin/quorate").symlink_to(machine / "usr/lib/quorate/bin/quorate")
    elif sign == "unit":
        write(machine, "etc/systemd/system/quorate.service", "")
    with lock.open() as held:
        if sign == "node":
            fcntl.flock(held, fcntl.LOCK_EX)
        assert "are kept, because another installation" in run(machine, "postrm", "purge").stderr
    assert (machine / "etc/quorate/quorate.toml").exists() and (machine / "var/lib/quorate/cib").exists()


def test_an_installation_names_files_that_shadow_its_own(machine: Path) -> None:
    (machine / "usr/lib/quorate/bin/python3").symlink_to("/bin/true")
    assert run(machine, "postinst", "configure", "").stderr == ""
    write(machine, "usr/local/bin/quorate", "")
    write(machine, "etc/systemd/system/quorate.service", "")
    notes = run(machine, "postinst", "configure", "").stderr.splitlines()
    assert [note.split()[1] for note in notes] == [
        f"{machine}/usr/local/bin/quorate",
        f"{machine}/etc/systemd/system/quorate.service",
    ]
    assert os.listdir(machine / "usr/local/bin") == ["quorate"]


def test_a_removal_leaves_the_lock_service_of_another_installation(machine: Path) -> None:
    write(machine, "main-pid", "19\n")
    process(machine, 19, "/opt/quorate")
    run(machine, "prerm", "remove", package="quorate-arbiter")
    assert calls(machine) == []
    process(machine, 19, f"{machine}/usr/lib/quorate")
    run(machine, "prerm", "remove", package="quorate-arbiter")
    assert [call for call in calls(machine) if " stop " in call] == [
        "systemctl stop quorate-arbiter",
        "systemctl stop quorate-witness",
    ]


def test_a_purge_keeps_the_grants_of_another_installation(machine: Path) -> None:
    for name in ("quorate-arbiter", "quorate-witness"):
        write(machine, f"var/lib/{name}/grants", "")
    write(machine, "etc/systemd/system/quorate-arbiter.service", "")
    assert "are kept" in run(machine, "postrm", "purge", package="quorate-arbiter").stderr
    assert (machine / "var/lib/quorate-arbiter/grants").exists() and not (machine / "var/lib/quorate-witness").exists()


FAPOLICYD_RULE = "etc/fapolicyd/rules.d/69-quorate.rules"


@pytest.mark.parametrize("has_pending_edits", [False, True])
def test_fapolicyd_gets_a_rule_until_the_removal(machine: Path, has_pending_edits: bool) -> None:
    write(machine, "etc/fapolicyd/rules.d/70-trusted-lang.rules", "")
    answer = "Rules have changed" if has_pending_edits else "No change"
    for name in ("fagenrules", "fapolicyd-cli"):
        write(machine, f"bin/{name}", PROGRAM % machine + f"echo {answer}\n")
        (machine / "bin" / name).chmod(0o755)
    assert ("restart fapolicyd" in run(machine, "postinst", "configure").stderr) is has_pending_edits
    assert ("fapolicyd-cli --reload-rules" in calls(machine)) is not has_pending_edits
    rule = machine / FAPOLICYD_RULE
    assert rule.read_text() == f"allow perm=open all : dir={machine}/usr/lib/quorate/lib/python3/site-packages/\n"
    rule.write_text("# edited\n")
    run(machine, "prerm", "upgrade")
    run(machine, "postinst", "configure", "0.1")
    assert rule.read_text() == "# edited\n"
    run(machine, "prerm", "remove")
    assert not rule.exists()


def test_the_rule_never_becomes_the_whole_policy_of_fapolicyd(machine: Path) -> None:
    (machine / FAPOLICYD_RULE).parent.mkdir(parents=True)
    run(machine, "postinst", "configure")
    assert not (machine / FAPOLICYD_RULE).exists()
