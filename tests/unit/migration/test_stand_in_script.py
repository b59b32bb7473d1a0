"""The script of the stand-in units, with a fake systemctl. An upgrade of the old packages must not stop quorate."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from quorate.tools.installation import stand_ins

SYSTEMCTL = """#!/bin/sh
case $* in
"stop pacemaker.service") env -u DPKG_MAINTSCRIPT_PACKAGE sh "$SCRIPT" stop pacemaker.service >&2; exit ;;
show* | is-system-running) echo active ;;
list-jobs*pacemaker.service) echo 1 pacemaker.service stop running ;;
list-jobs*) ;;
*) echo "$*" >>calls ;;
esac
"""


@pytest.mark.namespaces
@pytest.mark.parametrize(
    ("package", "call"), [("", "stop quorate.service"), ("pacemaker", "--no-block start pacemaker.service")]
)
def test_only_an_administrator_stops_quorate_by_the_old_name(tmp_path, package, call):
    (tmp_path / "systemctl").write_text(SYSTEMCTL)
    (tmp_path / "systemctl").chmod(0o755)
    script = Path(stand_ins.__file__).with_name("stand_in.sh")
    environ = {"PATH": f"{tmp_path}:/usr/bin:/bin", "SCRIPT": script, "DPKG_MAINTSCRIPT_PACKAGE": package}
    argv = ["unshare", "--pid", "--fork", "--mount-proc", "./systemctl", "stop", "pacemaker.service"]
    subprocess.run(argv, cwd=tmp_path, env=environ, check=True)
    assert (tmp_path / "calls").read_text().splitlines() == [call]


# Each call prints the next line of a file, and the last one repeats.
SHUTTING_DOWN = """#!/bin/sh
answer() { head -n 1 "$1" | tr , '\\n'; [ "$(wc -l <"$1")" = 1 ] || sed -i 1d "$1"; }
case $1 in
is-system-running) echo stopping ;;
list-jobs) answer jobs ;;
show) answer states ;;
*) exit 1 ;;
esac
"""


def run_during_shutdown(directory, action, jobs, states):
    """Return the numbers of answers that the script has not waited for."""
    (directory / "systemctl").write_text(SHUTTING_DOWN)
    (directory / "systemctl").chmod(0o755)
    for name, lines in (("jobs", jobs), ("states", states)):
        (directory / name).write_text("".join(f"{line}\n" for line in lines))
    argv = ["sh", Path(stand_ins.__file__).with_name("stand_in.sh"), action, "pacemaker.service"]
    subprocess.run(argv, cwd=directory, env={"PATH": f"{directory}:/usr/bin:/bin"}, check=True, timeout=60)
    return [len((directory / name).read_text().splitlines()) - 1 for name in ("jobs", "states")]


def test_at_a_shutdown_the_stand_in_lasts_until_quorate_has_stopped(tmp_path):
    queued = "1 pacemaker.service stop running,2 quorate.service   stop waiting,3 patroni.service stop running"
    jobs = [*[queued] * 7, "1 pacemaker.service stop running,2 quorate.service stop running"]
    assert run_during_shutdown(tmp_path, "stop", jobs, ["deactivating"] * 3 + ["inactive"]) == [0, 0]


def test_quorate_waits_for_what_is_ordered_after_the_old_unit(tmp_path):
    queued = "1 pacemaker.service stop waiting,2 quorate.service stop running,3 report.service stop running"
    assert run_during_shutdown(tmp_path, "follow", [*[queued] * 7, "1 pacemaker.service stop running"], [""]) == [0, 0]


@pytest.mark.parametrize(
    ("action", "jobs"),
    [
        ("stop", "1 pacemaker.service stop running,2 quorate.service stop waiting,3 odd.service stop waiting"),
        ("follow", "1 pacemaker.service stop waiting,2 quorate.service stop running,3 odd.service stop waiting"),
    ],
)
def test_contradictory_orders_do_not_hang_a_shutdown(tmp_path, action, jobs):
    assert run_during_shutdown(tmp_path, action, [jobs] * 20, ["active"])[0] > 0
