"""Tests of the advice to make systemd-networkd keep virtual IPs (floating IPs)."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from quorate.tools.setup import networkd

STATE = "# This is private data. Do not parse.\nADMIN_STATE={state}\nOPER_STATE=routable\nNETWORK_FILE=/run/systemd/network/{name}\n"
NAME = "10-netplan-eth0.network"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a fake Ubuntu root directory in which netplan manages eth0."""
    monkeypatch.setattr(networkd, "ROOT", tmp_path)
    write(tmp_path, "run/systemd/netif/links/1", "ADMIN_STATE=unmanaged\n")
    write(tmp_path, "run/systemd/netif/links/2", STATE.format(state="configured", name=NAME))
    write(tmp_path, f"run/systemd/network/{NAME}", "[Match]\nName=eth0\n[Network]\nAddress=10.0.0.1/24\n")
    return tmp_path


def write(machine: Path, place: str, text: str) -> None:
    (machine / place).parent.mkdir(parents=True, exist_ok=True)
    (machine / place).write_text(text)


def test_the_commands_of_the_finding_fix_it(machine: Path) -> None:
    (finding,) = networkd.examine_networkd()
    assert NAME in str(finding) and not finding.is_fatal
    for line in finding.lines:
        subprocess.run(["sh", "-c", line.replace("/etc/", f"{machine}/etc/")], check=True)
    assert (machine / f"etc/systemd/network/{NAME}.d/keep.conf").read_text() == "[Network]\nKeepConfiguration=yes\n"
    assert list(networkd.examine_networkd()) == []


@pytest.mark.parametrize(("word", "is_told"), [("yes", False), ("static", False), ("dhcp", True), ("no", True)])
def test_the_last_drop_in_wins(machine: Path, word: str, is_told: bool) -> None:
    write(machine, f"etc/systemd/network/{NAME}.d/a.conf", "[Network]\nKeepConfiguration=static\n")
    write(machine, f"usr/lib/systemd/network/{NAME}.d/b.conf", f"[Network]\nKeepConfiguration = {word}\n")
    assert bool(list(networkd.examine_networkd())) is is_told


def test_with_dhcp_the_advice_says_what_a_deprecated_address_needs(machine: Path) -> None:
    write(machine, f"etc/systemd/network/{NAME}.d/a.conf", "[Network]\nDHCP=ipv4\n")
    (finding,) = networkd.examine_networkd()
    assert "preferred_lft=0 needs `yes`" in str(finding) and "=static" in finding.lines[1]


def test_a_machine_without_networkd_has_no_finding(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(networkd, "ROOT", tmp_path)
    assert list(networkd.examine_networkd()) == []
