"""systemd accepts the unit files, and the commands that they call exist."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import click
import pytest

from quorate.arbiter_servers.lock_service import config, server
from quorate.arbiter_servers.witness import config as witness_config
from quorate.cli import quorate_arbiter as arbiter_command
from quorate.cli import quorate_witness as witness_command
from tests import REPO_ROOT

UNITS = sorted((REPO_ROOT / "systemd").glob("*.service"))


needs_systemd = pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="systemd-analyze is not installed")
each_unit = pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)


def analyze(unit: Path, place: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run systemd-analyze on a copy of the unit that points to the installed programs."""
    programs = Path(sys.executable).parent
    text = re.sub(r"^(Exec\w+=-?)/usr/sbin/(\S+)", rf"\1{programs}/\2", unit.read_text(), flags=re.MULTILINE)
    (place / unit.name).write_text(text)
    return subprocess.run(["systemd-analyze", *words, str(place / unit.name)], capture_output=True, text=True)


@needs_systemd
@each_unit
def test_systemd_accepts_the_unit(unit: Path, tmp_path: Path) -> None:
    done = analyze(unit, tmp_path, "verify", "--man=no")
    assert (done.returncode, done.stderr) == (0, "")


def exposure(unit: Path, place: Path, *words: str) -> subprocess.CompletedProcess[str]:
    done = analyze(unit, place, "security", "--offline=true", *words)
    if "unrecognized option" in done.stderr:
        pytest.skip("systemd 250 or later looks at unit files by themselves")
    return done


@needs_systemd
@pytest.mark.parametrize("name", ["quorate-arbiter", "quorate-witness"])
def test_network_facing_services_are_sandboxed(name: str, tmp_path: Path) -> None:
    unit = next(unit for unit in UNITS if unit.stem == name)
    done = exposure(unit, tmp_path, "--threshold=39")  # in tenths of the exposure score
    assert done.returncode == 0, done.stdout
    text = unit.read_text()
    assert f"\nUser={name}\nDynamicUser=yes\n" in text


@needs_systemd
@each_unit
def test_each_privilege_that_is_kept_has_its_reason(unit: Path, tmp_path: Path) -> None:
    settings = json.loads(exposure(unit, tmp_path, "--json=short").stdout)
    kept = {re.split(r"[=/]", setting["name"])[0] for setting in settings if setting["set"] is False}
    assert kept and {name for name in kept if f"{name}=" not in unit.read_text()} == set()


@pytest.mark.parametrize("check", [arbiter_command.check, witness_command.check], ids=["arbiter", "witness"])
def test_config_paths_are_not_checked_with_access(
    check: click.Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """access(2) answers without the capabilities of a user other than root; opening the file works."""
    (tmp_path / "file").write_text("")
    monkeypatch.setattr(os, "access", lambda *_, **__: False)
    assert check.make_context("check", ["--config", str(tmp_path / "file")]).params["path"] == tmp_path / "file"


def test_services_have_the_directories_that_they_use() -> None:
    for name, directory in (
        ("quorate-arbiter", config.STATE_DIR_DEFAULT),
        ("quorate-witness", witness_config.STATE_DIR_DEFAULT),
    ):
        text = next(unit for unit in UNITS if unit.stem == name).read_text()
        assert f"StateDirectory={Path(directory).name}\n" in text and "RuntimeDirectoryPreserve=yes\n" in text
    text = next(unit for unit in UNITS if unit.stem == "quorate-arbiter").read_text()
    assert f"RestartPreventExitStatus={server.EXIT_STORE_TAKEN}\n" in text
