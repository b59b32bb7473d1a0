"""The real apt and dnf accept what `make repository` builds, and refuse it once it is changed.

They are set up with the lines of docs/setup/install.md, in directories of their own. The keys are throwaway ones.
"""

from __future__ import annotations

import gzip
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from packages.repository import build_repository
from tests import REPO_ROOT

PROGRAMS = ("gpg", "gpg-agent", "apt-get", "dpkg-scanpackages", "dnf", "rpmbuild", "rpmsign", "createrepo_c")
pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, PROGRAMS)), reason=f"needs root, and {', '.join(PROGRAMS)}"
)
PAGE = REPO_ROOT / "docs/setup/install.md"
KEY, OTHER_KEY = "site@example.org", "other@example.org"
CONTROL = "Package: quorate\nVersion: 1-1\nArchitecture: all\nMaintainer: test <test@example.org>\nDescription: test\n"
SPEC = "Name: quorate\nVersion: 1\nRelease: 1\nSummary: test\nLicense: MIT\nBuildArch: noarch\n%description\n%files\n"


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True, capture_output=True)


@pytest.fixture(scope="module")
def built() -> Iterator[Path]:
    """Yield a directory with two packages, and their repository. Its path is short enough for gpg-agent's socket."""
    with tempfile.TemporaryDirectory() as temporary, pytest.MonkeyPatch.context() as patch:
        work = Path(temporary)
        (work / "keys").mkdir(mode=0o700)
        patch.setenv("GNUPGHOME", str(work / "keys"))
        try:
            generate = ("gpg", "--batch", "--passphrase", "", "--quick-generate-key")
            for key in (KEY, OTHER_KEY):
                run(*generate, key, "rsa2048", "sign")
            run(
                "gpg",
                "--faked-system-time",
                "20200101T000000",
                *generate[1:],
                "old@example.net",
                "ed25519",
                "sign",
                "1d",
            )
            (work / "tree/DEBIAN").mkdir(parents=True)
            (work / "tree/DEBIAN/control").write_text(CONTROL)
            run("dpkg-deb", "--build", work / "tree", work)
            (work / "spec").write_text(SPEC)
            run("rpmbuild", "-bb", "--define", f"_topdir {work}/top", work / "spec")
            shutil.copy(next(work.glob("top/RPMS/*/*.rpm")), work)
            build_repository(work, work / "repository", KEY)
            yield work
        finally:
            run("gpgconf", "--kill", "gpg-agent")


@pytest.fixture
def site(built: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(built / "repository", tmp_path / "site"))


def localize(pattern: str, site: Path) -> str:
    (text,) = re.findall(pattern, PAGE.read_text(), re.DOTALL)
    return re.sub(r"/etc/[\w/-]+/quorate.asc", f"{site}/quorate.asc", text).replace(
        "https://example.org/quorate", f"file://{site}"
    )


def install(manager: str, site: Path) -> subprocess.CompletedProcess[str]:
    """Let apt download the package, or dnf install it, with no other repository."""
    root = site.with_name("root")
    for name in (
        "etc/apt/apt.conf.d",
        "etc/apt/preferences.d",
        "var/lib/apt/lists/partial",
        "var/cache/apt/archives/partial",
        "repos",
    ):
        (root / name).mkdir(parents=True)
    (root / "etc/apt/sources.list").write_text(localize(r"echo '(deb .*?)'", site).replace("file://", "copy://"))
    (root / "repos/quorate.repo").write_text(localize(r"(\[quorate\]\n.*?)END", site))
    (root / "dnf.conf").write_text("[main]\n")
    (root / "apt.conf").write_text(f'Dir "{root}"; Dir::State::status "/dev/null"; APT::Sandbox::User "root";\n')
    command = {
        "apt": "apt-get update && apt-get install --yes --download-only quorate",
        "dnf": 'dnf -y --noplugins -c dnf.conf --installroot "$PWD" --releasever 1 --setopt reposdir="$PWD/repos" install quorate',
    }[manager]
    environment = {"PATH": os.environ["PATH"], "HOME": str(root), "APT_CONFIG": str(root / "apt.conf"), "LC_ALL": "C"}
    return subprocess.run(["sh", "-c", command], cwd=root, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(("manager", "evidence"), [("apt", "Download complete"), ("dnf", "Installed:")])
def test_the_repository_is_accepted(site: Path, manager: str, evidence: str) -> None:
    done = install(manager, site)
    assert done.returncode == 0 and evidence in done.stdout and "W:" not in done.stderr, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("manager", "files", "old", "complaint"),
    [
        ("apt", "apt/*Release", b"Label", "not signed|BADSIG"),
        ("apt", "apt/Packages*", b"test", "Hash Sum mismatch|unexpected size"),
        ("apt", "apt/*.deb", b"100644", "Hash Sum mismatch"),
        ("dnf", "rpm/repodata/repomd.xml", b"revision", "Bad GPG signature"),
        ("dnf", "rpm/repodata/*primary.xml.gz", b"test", "(?i)checksum"),
        ("dnf", "rpm/*.rpm", b"MIT", "(?i)checksum"),
    ],
)
def test_a_changed_file_is_refused(site: Path, manager: str, files: str, old: bytes, complaint: str) -> None:
    for file in site.glob(files):
        data = gzip.decompress(file.read_bytes()) if file.suffix == ".gz" else file.read_bytes()
        assert old in data
        data = data.replace(old, old[:-1] + b"0")
        file.write_bytes(gzip.compress(data) if file.suffix == ".gz" else data)
    done = install(manager, site)
    assert done.returncode and re.search(complaint, done.stdout + done.stderr), done.stdout + done.stderr


@pytest.mark.parametrize(("manager", "complaint"), [("apt", "not signed"), ("dnf", "GPG signature")])
def test_a_repository_of_another_key_is_refused(built: Path, site: Path, manager: str, complaint: str) -> None:
    build_repository(built, site, OTHER_KEY)
    shutil.copy(built / "repository/quorate.asc", site)
    done = install(manager, site)
    assert done.returncode and complaint in done.stderr, done.stderr


@pytest.mark.parametrize(
    ("key", "source", "message"),
    [
        ("", ".", "make repository KEY="),
        ("absent@example.org", ".", "no secret key absent@example.org"),
        ("old@example.net", ".", "cannot sign"),
        ("example.org", ".", "Several keys match"),
        (KEY, "tree", "Run `make deb` or `make rpm` first"),
    ],
)
def test_a_mistake_is_named(built: Path, site: Path, key: str, source: str, message: str) -> None:
    with pytest.raises(SystemExit, match=message):
        build_repository(built / source, site, key)


@pytest.mark.parametrize(("name", "program"), [("quorate_1.deb", "dpkg-scanpackages"), ("quorate-1.rpm", "rpmsign")])
def test_a_damaged_package_leaves_the_old_repository(site: Path, name: str, program: str) -> None:
    site.with_name(name).write_text("damaged")
    with pytest.raises(SystemExit, match=f"{program} failed"):
        build_repository(site.parent, site, KEY)
    assert (site / "apt/InRelease").exists() and (site / "rpm/repodata/repomd.xml.asc").exists()


def test_no_secret_is_published(site: Path) -> None:
    assert not [file for file in site.rglob("*") if file.is_file() and b"PRIVATE KEY" in file.read_bytes()]
