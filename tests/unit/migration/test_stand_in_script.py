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
