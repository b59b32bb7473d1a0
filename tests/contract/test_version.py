"""The release number has one source, and every kind of build knows the commit that it was made from."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from quorate import __version__, _build
from quorate._commit import read_commit
from quorate._version import FULL_VERSION
from tests import REPO_ROOT

needs_git = pytest.mark.skipif(shutil.which("git") is None, reason="git is not installed")
BUILD_FILES = ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE", "NOTICE")
MODULES = (
    "__init__.py",
    "_build.py",
    "_commit.py",
    "_version.py",
    "base/locations.py",
    "base/own_programs.py",
    "host/process/build_content.py",
    "host/process/builds.py",
)


def run(directory: Path, *argv: str, **environment: str) -> str:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    result = subprocess.run(argv, cwd=directory, env=inherited | environment, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return result.stdout.strip()


def commit(checkout: Path, date: str = "2026-12-29T10:00:00Z") -> str:
    """Commit everything, and return the abbreviated commit."""
    identity = ("-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false")
    run(checkout, "git", "add", "-A")
    run(checkout, "git", *identity, "commit", "--allow-empty", "-m", "Test", GIT_COMMITTER_DATE=date)
    return run(checkout, "git", "rev-parse", "HEAD")[:8]


def build(source: Path, target: str, destination: Path) -> Path:
    run(source, sys.executable, "-Pm", "hatchling", "build", "-t", target, "-d", str(destination))
    (artifact,) = destination.iterdir()
    return artifact


def version_of_wheel(wheel: Path) -> str:
    """Unpack a wheel, and return the version that its package reports."""
    site_packages = wheel.parent / "site-packages"
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(site_packages)
    return run(site_packages, sys.executable, "-Sc", "from quorate._version import FULL_VERSION; print(FULL_VERSION)")


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """A source tree without git, with quorate's build configuration and only the modules that know the version."""
    top = tmp_path / "source"
    for name in (*BUILD_FILES, *(f"src/quorate/{module}" for module in MODULES)):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(REPO_ROOT / name, top / name)
    (top / "src/quorate/host/__init__.py").touch()
    (top / "src/quorate/host/process/__init__.py").touch()
    configuration = (top / "pyproject.toml").read_text()
    (top / "pyproject.toml").write_text(re.sub(r"(?ms)^\[[\w.]+\.shared-\w+\]$.*?(?=^\[)", "", configuration))
    return top


@pytest.fixture
def checkout(source: Path) -> Path:
    run(source, "git", "init")
    return source


@pytest.mark.parametrize(
    ("file", "pattern"),
    [
        ("agents/fence/fencing_agent.py", r'^VERSION = "(.+?)"'),
        ("ansible/ansible_collections/quorate/ha/galaxy.yml", r"^version: (.+)"),
        ("CHANGELOG.md", r"^## (\d\S+)"),
    ],
)
def test_files_that_stand_alone_have_the_release_number(file: str, pattern: str) -> None:
    assert re.findall(pattern, (REPO_ROOT / file).read_text(), re.MULTILINE)[0] == __version__


@pytest.mark.parametrize("program", ["quorate", "quorate-arbiter", "quorate-witness"])
def test_the_version_is_the_third_and_last_word(program: str) -> None:
    output = run(REPO_ROOT, sys.executable, "-P", f"scripts/{program}", "--version")
    assert output == f"{program}, version {FULL_VERSION}"
    assert re.fullmatch(rf"{re.escape(__version__)}(\+g[0-9a-f]{{8}})?", FULL_VERSION)


@needs_git
def test_a_checkout_knows_its_commit(checkout: Path, tmp_path: Path) -> None:
    package = str(checkout / "src/quorate")
    assert read_commit(package) == ""  # The branch has no commit yet.
    first = commit(checkout)
    assert read_commit(package) == first
    run(checkout, "git", "pack-refs", "--all")
    assert read_commit(package) == first
    run(checkout, "git", "worktree", "add", "-b", "topic/other", str(tmp_path / "worktree"))
    second = commit(checkout)
    assert (read_commit(package), read_commit(str(tmp_path / "worktree/src/quorate"))) == (second, first)
    run(checkout, "git", "checkout", "--detach", first)
    assert read_commit(package) == first


@needs_git
def test_the_repository_of_another_project_does_not_count(source: Path, tmp_path: Path) -> None:
    run(tmp_path, "git", "init")
    commit(tmp_path)
    wheel = build(source, "wheel", tmp_path / "wheel")
    assert wheel.name.startswith(f"quorate-{__version__}-")
    assert version_of_wheel(wheel) == __version__


@pytest.mark.parametrize("content", [b"", b"1234", b"not a commit", b"\xff" * 40])
def test_a_damaged_commit_file_is_ignored(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "COMMIT").write_bytes(content)
    assert read_commit(str(tmp_path)) == ""


@needs_git
def test_wheels_are_reproducible_and_their_versions_grow(checkout: Path, tmp_path: Path) -> None:
    first = commit(checkout)
    wheel = build(checkout, "wheel", tmp_path / "first")
    assert wheel.read_bytes() == build(checkout, "wheel", tmp_path / "again").read_bytes()
    assert run(checkout, "git", "status", "--porcelain", "src") == ""
    assert wheel.name.startswith(f"quorate-{__version__}+20261229100000.g{first}-")
    assert version_of_wheel(wheel) == f"{__version__}+g{first}"
    second = commit(checkout, "2026-12-30T10:00:00+01:00")
    assert f"+20261230090000.g{second}-" in build(checkout, "wheel", tmp_path / "second").name


@needs_git
def test_an_sdist_passes_the_commit_on(checkout: Path, tmp_path: Path) -> None:
    head = commit(checkout)
    sdist = build(checkout, "sdist", tmp_path / "sdist")
    run(tmp_path, "tar", "xf", str(sdist))
    wheel = build(tmp_path / sdist.name.removesuffix(".tar.gz"), "wheel", tmp_path / "wheel")
    assert wheel.name.startswith(f"quorate-{__version__}+20261229100000.g{head}-")
    assert version_of_wheel(wheel) == f"{__version__}+g{head}"


@needs_git
def test_the_copy_of_a_checkout_keeps_its_commit(checkout: Path, tmp_path: Path) -> None:
    program = (
        "import sys, pathlib; from quorate.host.process import builds; "
        "print(builds._acquire_copy(builds.Build(pathlib.Path('quorate').resolve()), pathlib.Path(sys.argv[1])))"
    )
    for _ in range(2):  # The second commit changes no file of the package.
        head = commit(checkout)
        copy = run(checkout / "src", sys.executable, "-BSc", program, str(tmp_path / "copies"))
        assert read_commit(f"{copy}/{_build.SITE_PACKAGES}/quorate") == head
