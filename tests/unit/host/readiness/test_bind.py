"""BIND's own test finds a zone that is broken on all nodes, and does not miss those on another node's disk."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from quorate.base.checks.programs import ProgramResult, Sandbox
from quorate.host.readiness import sandboxed_tests
from quorate.host.readiness.unit_commands import UnitCommand, build_program_test
from quorate.model.readiness import Candidate, Look, ReadinessFact
from quorate.model.sentences import say

# The output of BIND 9.18.
LOADED = "".join(f"zone {name}/IN: loaded serial 1\n" for name in "cde")
BROKEN = "zone a/IN: loading from master file db.a failed: CNAME and other data\nzone a/IN: not loaded due to errors.\n"
MISSING = "zone b/IN: loading from master file db.b failed: file not found\nzone b/IN: not loaded due to errors.\n"


@pytest.fixture(autouse=True)
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    (path := tmp_path / "named-checkconf").touch()
    monkeypatch.setattr(shutil, "which", lambda _: str(path))
    return str(path)


def test_the_units_file_is_tested_unless_it_is_in_a_chroot(program: str) -> None:
    assert build_program_test(("/usr/sbin/named", "-4f", "-c/srv/a.conf")) == (program, "-z", "/srv/a.conf")
    assert build_program_test(("/usr/sbin/named", "-f", "-t", "/var/named/chroot")) is None


@pytest.mark.parametrize(
    ("text", "disks", "reason"),
    [
        (BROKEN, (), "CNAME and other data"),
        (MISSING + BROKEN, ("/srv/disk",), "CNAME and other data"),
        (MISSING, (), "file not found"),
        (MISSING, ("/srv/disk",), ""),
    ],
)
def test_zones_are_loaded_as_the_user_of_bind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, disks: tuple[str, ...], reason: str
) -> None:
    def run(argv: tuple[str, ...], *, sandbox: Sandbox, **_: object) -> ProgramResult:
        assert (argv[1], sandbox.user) == ("-z", "bind")
        return ProgramResult(code=1, data=(text + LOADED).encode())

    monkeypatch.setattr(sandboxed_tests, "run", run)
    command = UnitCommand(argv=("/usr/sbin/named", "-f", "-u", "bind", "-c", str(tmp_path / "named.conf")))
    request, candidate = Look(node="n2", candidates=(), salt=b""), Candidate(id="a", standard="systemd", agent="named")
    [result] = sandboxed_tests.unit_test_facts(request, candidate, command, disks)
    if reason:
        assert isinstance(result, ReadinessFact)
        assert reason in result.value
    else:
        assert result == say("drill.on-other-node", places=disks)
