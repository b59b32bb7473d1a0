"""Tests of `quorate confinement` on a fake root directory, whose tools only record their calls."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli import confinement
from quorate.model.access.confinement import APPARMOR, CONFINED_ROLES, SELINUX, name_of
from quorate.tools.confinement import policy, problems
from quorate.tools.confinement.problems import ConfinedProcess
from tests import REPO_ROOT

SOURCES = REPO_ROOT / "share/quorate/confinement"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("apparmor_parser", "semodule", "restorecon"):
        (tmp_path / name).write_text(
            f'#!/bin/sh\n[ "$1" != --list-modules ] || exec echo quorate\necho "{name} $*" >> {tmp_path}/calls\n'
        )
        (tmp_path / name).chmod(0o755)
    for file in (
        "apparmor.d/abi/3.0",
        "apparmor.d/abstractions/base",
        "selinux/config",
        "selinux/default/policy/policy.33",
        "calls",
    ):
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).touch()
    monkeypatch.setattr(policy, "PROGRAM_SEARCH_PATH", str(tmp_path))
    monkeypatch.setattr(policy, "APPARMOR_DIR", tmp_path / "apparmor.d")
    monkeypatch.setattr(policy, "SELINUX_CONFIG", tmp_path / "selinux/config")
    monkeypatch.setattr(policy, "installation_prefix", lambda: REPO_ROOT)
    monkeypatch.setattr(policy, "_is_active_on_live_system", lambda module: False)
    return tmp_path


def test_in_an_image_it_is_installed_and_no_kernel_gets_it(machine: Path) -> None:
    assert policy.install_policy() == [APPARMOR, SELINUX]
    assert (machine / "calls").read_text() == f"semodule --noreload --priority 200 --install {SOURCES}/quorate.cil\n"
    assert (machine / "apparmor.d/quorate").read_text() == (SOURCES / "apparmor").read_text()
    assert policy.remove_policy() and not list((machine / "apparmor.d").rglob("quorate"))


def test_a_domain_in_which_a_process_runs_is_never_removed(machine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = ConfinedProcess(role="engine", pid=1, started_at=0, label="", is_confined=True, is_enforced=True)
    monkeypatch.setattr(policy, "_is_active_on_live_system", lambda module: module == SELINUX)
    monkeypatch.setattr(problems, "running_processes", lambda module: [engine])
    assert not policy.remove_policy()
    assert (machine / "calls").read_text() == f"semodule --priority 200 --install {SOURCES}/quorate-permissive.cil\n"


def test_a_tool_that_refuses_is_quoted_in_one_line(machine: Path) -> None:
    (machine / "semodule").write_text("#!/bin/sh\necho 'Failed to resolve\nat line 3' >&2\nexit 1\n")
    with pytest.raises(policy.PolicyError, match="^semodule has failed: Failed to resolve at line 3$"):
        policy.install_policy()


def test_each_role_has_its_profile_and_its_domain() -> None:
    def found(pattern: str, file: str) -> list[str]:
        return re.findall(pattern, (SOURCES / file).read_text(), re.MULTILINE)

    types = [name_of(SELINUX, role) for role in CONFINED_ROLES]
    assert found(r"^profile (\S+)", "apparmor") == [name_of(APPARMOR, role) for role in CONFINED_ROLES]
    assert found(r"^\(typeattributeset quorate_domain \((.*)\)\)", "quorate.cil") == [" ".join(types)]
    assert found(r"^\(typepermissive (\w+)", "quorate-permissive.cil") == types


@pytest.mark.parametrize("role", ["arbiter", "witness"])
def test_a_tie_breaker_may_link_its_spare_log(role: str) -> None:
    assert re.search(rf"@{{quorate_{role}_store}}/\S+ \w*l", (SOURCES / "apparmor").read_text())
    assert f"(allow quorate_{role}_t quorate_{role}_store_t (file (link)))" in (SOURCES / "quorate.cil").read_text()


def test_a_package_renews_only_a_policy_that_somebody_has_switched_on(
    machine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    installed: list[str] = []
    monkeypatch.setattr(confinement, "OFF_FILE", str(machine / "unconfined"))
    monkeypatch.setattr(confinement.os, "geteuid", lambda: 0)
    monkeypatch.setattr(policy, "_selinux_modules", lambda: ["base", *installed[:1]])
    monkeypatch.setattr(policy, "install_policy", lambda: installed.append("quorate") or [SELINUX])
    for word, count in (("install", 0), ("on", 1), ("install", 2)):
        assert CliRunner().invoke(confinement.confinement, [word]).exception is None
        assert len(installed) == count
