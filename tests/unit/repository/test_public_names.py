"""No public name of the last release is missing without a line in the changelog (docs/dev/public-names.md)."""

from __future__ import annotations

import runpy
import shutil
from pathlib import Path

import pytest

from quorate.model.rule_versions import OLDEST_RELEASE
from tests import REPO_ROOT
from tests.surface import gate
from tests.surface.checkouts import unpack_last_release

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
    "message manager.disk-stale": ("model/words/english/manager.py", '"disk-stale"', '"stale"'),
    "finding watchdog-short": ("model/words/__init__.py", '"findings.watchdog-short",', ""),
    "setting quorate.toml log_file": ("model/settings/options.py", 'name="log_file"', 'name="log"'),
    "setting cluster fencing-enabled": ("model/options/cluster.py", '"fencing-enabled"', '"fencing"'),
    "metric quorate_link_up": ("console/metrics/own.py", '"link_up"', '"link_works"'),
    "route console /leave POST": ("console/access/entry.py", 'Route("/leave"', 'Route("/logout"'),
    "python quorate.group.join": ("group.py", "def join(", "def enter("),
    "python quorate.claims.claim(wait_seconds)": ("claims.py", "wait_seconds", "timeout"),
}


@pytest.fixture(scope="module")
def public_names(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """Return the public names of the last release, without the message codes that it no longer produced."""
    release = unpack_last_release(tmp_path_factory.mktemp("release"))
    retired = runpy.run_path(str(release / "src/quorate/model/words/__init__.py"))["RETIRED_CODES"]
    words = gate.read_manual_words(release)
    names = gate.list_names(release) - {f"message {code}" for code in retired}
    return {name for name in names if gate.is_public(name, words)}


def test_every_public_name_of_the_last_release_is_offered(public_names: set[str]) -> None:
    announcements = gate.read_announcements((REPO_ROOT / "CHANGELOG.md").read_text(), OLDEST_RELEASE)
    missing = gate.find_unannounced(public_names - gate.list_names(REPO_ROOT), announcements)
    assert not missing, "\n".join(["Public names are missing (see docs/dev/public-names.md):", *missing])


def test_a_removal_of_each_kind_is_caught(public_names: set[str], tmp_path: Path) -> None:
    for directory in ("src", "scripts", "agents", "generators", "tests/surface"):
        shutil.copytree(REPO_ROOT / directory, tmp_path / directory, symlinks=True)
    shutil.copy(REPO_ROOT / "tests/__init__.py", tmp_path / "tests")
    (tmp_path / "scripts/crm_rule").unlink()
    for file, old, new in REMOVALS.values():
        path = tmp_path / "src/quorate" / file
        assert old in path.read_text(), file
        path.write_text(path.read_text().replace(old, new))
    assert not REMOVALS.keys() - (public_names - gate.list_names(tmp_path))
    assert {name.split()[0] for name in REMOVALS} == {name.split()[0] for name in public_names}


def test_a_name_is_public_only_if_a_user_page_shows_it(tmp_path: Path) -> None:
    pages = {"docs/operate/a.md": "`quorate a --json`", "docs/dev/b.md": "quorate b", "share/man/man8/a.8": r"\fB\-x"}
    for name, text in pages.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(text)
    public = ["command quorate a", "option quorate a -x", "json quorate a: key", "setting quorate.toml key"]
    internal = ["command quorate b", "option quorate a --hidden", "json quorate b: key", "python quorate.claims.f"]
    words = gate.read_manual_words(tmp_path)
    assert [name for name in public + internal if gate.is_public(name, words)] == public


def test_only_a_removal_that_the_changelog_announces_passes() -> None:
    changelog = (
        "# Changelog\n\n## Unreleased\n\n### Removed\n\n- `quorate a`, `old.*`, `was`, and one option of `quorate b`.\n\n"
        "### Fixed\n\n- `quorate c`\n\n## 1.0.0 (2030-01-01)\n\n### Removed\n\n- `quorate d`\n"
    )
    announced = ["command quorate a", "option quorate a -x", "json quorate a: key", "message old.code"]
    announced += ["json quorate b: rows.was", "json quorate b: rows.was.code"]
    others = [
        "command quorate ab",
        "command quorate c",
        "command quorate d",
        "json quorate b: wash",
        "option quorate b -x",
    ]
    assert gate.find_unannounced(announced + others, gate.read_announcements(changelog, "1.0.0")) == others
