"""No released public name is missing, and the list of public names is current (docs/dev/public-names.md)."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.surface import gate

# The digest of the names that `python -m tests.surface --releases` has extracted from the commits in `gate.RELEASES`.
RELEASES_DIGEST = "8378c8b23417c7911b6f06ddb7d9cc7d05abf03f80bf6a0aedf6054dab47a4d6"

# A released name -> a source file, and a change of its text that removes this name.
REMOVALS = {
    "command quorate dot": ("cli/main.py", '"dot": (', '"draw": ('),
    "command quorate store backup": ("cli/store.py", "def backup(", "def save("),
    "command crm site ticket": ("tools/shell/levels/site.py", 'name="ticket"', 'name="token"'),
    "command crm_rule": ("tools/invocation.py", '"crm_rule",', ""),
    "option quorate claim --wait": ("cli/claim.py", '"--wait"', '"--patience"'),
    "option crmadmin -S": ("tools/pacemaker_commands/crmadmin.py", '"S status"', '"status"'),
    "json quorate prove: faults.runs_so": ("cli/prove.py", '"runs_so"', '"count"'),
    "json quorate store status: revision": ("model/store/requests.py", "    revision: int\n", ""),
    "message advice.longer-watchdog": ("model/words/english/advice.py", '"longer-watchdog"', '"longer"'),
    "finding watchdog-short": ("model/words/__init__.py", '"findings.watchdog-short",', ""),
    "setting quorate.toml log_file": ("model/settings/options.py", 'name="log_file"', 'name="log"'),
    "setting cluster fencing-enabled": ("model/options/cluster.py", '"fencing-enabled"', '"fencing"'),
    "metric quorate_link_up": ("console/metrics/own.py", '"link_up"', '"link_works"'),
    "route console /leave POST": ("console/access/entry.py", 'Route("/leave"', 'Route("/logout"'),
    "python quorate.group.join": ("group.py", "def join(", "def enter("),
    "python quorate.claims.claim(wait_seconds)": ("claims.py", "wait_seconds", "timeout"),
    "python quorate.lab.Laboratory.holdings": ("_former_names.py", '"holdings": "address_holdings",', ""),
    "python quorate.lab.stacks.QuorateStack.plan(as_real)": ("_former_names.py", '"as_real"', '"real"'),
}


def test_every_released_name_is_offered_and_the_list_is_current() -> None:
    is_current = gate.format_names(gate.extract_names(), gate.released_names()) == gate.NAMES_FILE.read_text()
    assert is_current, "Run `make generate`, and commit tests/surface/names.txt."


def test_the_list_has_all_names_of_the_releases_before_it() -> None:
    names = sorted(name for name, release in gate.read_names().items() if release)
    assert hashlib.sha256("\n".join(names).encode()).hexdigest() == RELEASES_DIGEST


def test_a_removal_of_each_kind_is_caught(tmp_path: Path) -> None:
    for directory in ("src", "scripts", "agents"):
        shutil.copytree(REPO_ROOT / directory, tmp_path / directory, symlinks=True)
    (tmp_path / "scripts/crm_rule").unlink()
    for file, old, new in REMOVALS.values():
        path = tmp_path / "src/quorate" / file
        assert old in path.read_text(), file
        path.write_text(path.read_text().replace(old, new))
    released = gate.read_names()
    with pytest.raises(gate.NamesMissing) as caught:
        gate.format_names(gate.extract_names(tmp_path), released)
    assert not REMOVALS.keys() - caught.value.names
    assert {name.split()[0] for name in REMOVALS} == {name.split()[0] for name in released}


def test_a_committed_name_stays_released_if_its_line_is_deleted(tmp_path: Path) -> None:
    path = tmp_path / "names.txt"
    git = ("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false")
    for names in ({"command a"}, {"command a", "command b"}, {"command a"}):
        path.write_text(gate.format_names(names, {}))
        for words in (("init",), ("add", "."), ("commit", "-m", "Change the names")):
            subprocess.run([*git, *words], cwd=tmp_path, check=True, capture_output=True)
    with pytest.raises(gate.NamesMissing, match="command b"):
        gate.format_names({"command a"}, gate.released_names(path))
