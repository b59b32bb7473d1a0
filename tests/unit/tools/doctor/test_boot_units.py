"""Tests the walk through systemd's dependencies. tests/cluster/test_units_at_boot.py uses the real systemd."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.base.checks.programs import ProgramResult
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers, encode
from quorate.model.readiness import Readiness
from quorate.tools.commands import boot_check
from quorate.tools.node import boot_units
from tests.unit.diagnosis.doctor.clusters import NOW, codes, facts, pair_cib

PROPERTIES = {
    "multi-user.target": "Wants=vendor.service once.service old.service masked.service",
    "postgresql.service": "Wants=postgresql@15-main.service",
    "old.service": "SourcePath=/etc/init.d/old",
    "masked.service": "LoadState=masked",
}
LINKS = (
    "etc/systemd/system/multi-user.target.wants/postgresql.service",
    "run/systemd/system/multi-user.target.wants/once.service",
    "lib/systemd/system/quorate.service",
    "etc/rc2.d/S01old",
    "etc/rc2.d/S01native",
)


def show_units(argv: list[str], seconds: float) -> ProgramResult:
    blocks = (f"Id={name}\nNames={name}\nLoadState=loaded\n{PROPERTIES.get(name, 'Wants=')}" for name in argv[4:])
    return ProgramResult(code=0, data="\n\n".join(blocks).encode())


@pytest.fixture
def root(tmp_path: Path) -> Path:
    for link in LINKS:
        (tmp_path / link).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / link).symlink_to(__file__)
    return tmp_path


def test_only_what_the_next_boot_starts_counts(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(boot_units, "run", show_units)
    boot = boot_units.read_boot_facts(root)
    assert {name: boot.units_to_disable(name) for name in boot.units if name not in boot.targets} == {
        "vendor.service": (),
        "old.service": ("old.service",),
        "postgresql.service": ("postgresql.service",),
        "postgresql@15-main.service": ("postgresql.service",),
    }
    assert boot.scripts == () and codes(facts(boot_by_node={"n2": boot})) == ["not-at-boot"]


def test_a_silent_systemd_is_no_answer(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(boot_units, "run", lambda *_, seconds: ProgramResult(code=None))
    assert "timeout" in boot_units.read_boot_facts(root).problem


def test_a_commit_says_which_nodes_it_could_not_check(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = {"n1": NodeAnswer(data=encode(Readiness(node="n1"))), "n2": NodeAnswer(problem="offline")}
    monkeypatch.setattr(boot_check, "ask_peers", lambda *_, **__: PeerAnswers(answers=answers))
    target = pair_cib('<primitive id="app" class="systemd" type="shop"/>')
    assert [warning.code for warning in boot_check.boot_warnings({}, pair_cib(), target, NOW)] == [
        "boot.not-checked"
    ] * 2
    assert list(boot_check.boot_warnings({}, target, target, NOW)) == []
