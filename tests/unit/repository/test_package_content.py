"""Tests of what the packages contain. They build the variant without bundled libraries, which needs no network."""

from __future__ import annotations

import gzip
import io
import re
import shutil
import site
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path

import markdown
import pytest

from packages import content, metadata
from packages.debian import build, source
from packages.rpm import build as rpm_build
from tests import REPO_ROOT


@pytest.fixture(scope="module", autouse=True)
def environment() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SOURCE_DATE_EPOCH", "1700000000")
        for name in ("DEBFULLNAME", "DEBEMAIL", "RPM_PACKAGER", "QUORATE_HOMEPAGE"):
            patch.delenv(name, raising=False)
        yield


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the directory with the files of the package `quorate`."""
    directory = tmp_path_factory.mktemp("package")
    build.install_quorate(directory, None)
    return directory


def files_below(directory: Path) -> dict[Path, bytes]:
    return {file.relative_to(directory): file.read_bytes() for file in directory.rglob("*") if file.is_file()}


def test_the_manual_is_there_once_and_unchanged_without_the_developers_pages(root: Path) -> None:
    pages = {
        path: text
        for path, text in files_below(REPO_ROOT / "docs").items()
        if path.parts[0] not in ("dev", "decisions")
    }
    assert files_below(root / "usr/share/doc/quorate") == pages
    assert '%doc "/usr/share/doc/quorate/setup/fencing.md"' in rpm_build.files_section(root)
    assert not (root / "usr/lib/quorate/share/doc").exists()
    assert '%doc "/usr/share/doc/quorate/setup/fencing.md"' in rpm_build.files_section(root)


def find_linked_files(page: Path) -> set[Path]:
    html = markdown.markdown(page.read_text(), extensions=["fenced_code", "tables"])
    return {
        (page.parent / path).resolve() for path in re.findall(r'<(?:a|img) [^>]*?(?:href|src)="(?!\w+:)([^"#]+)', html)
    }


def test_a_shipped_page_links_only_to_shipped_files(root: Path) -> None:
    manual = (root / "usr/share/doc/quorate").resolve()
    links = {(page, target) for page in manual.rglob("*.md") for target in find_linked_files(page)}
    assert (manual / "README.md", manual / "operate/upgrade.md") in links
    shipped_files = set(manual.rglob("*"))
    broken = sorted(f"{page.relative_to(manual)} -> {target}" for page, target in links if target not in shipped_files)
    assert not broken, "\n".join(broken)


def test_every_command_and_the_configuration_file_have_a_man_page(root: Path, tmp_path: Path) -> None:
    build.install_arbiter(tmp_path)
    for package in (root, tmp_path):
        pages = [f"man8/{command.name}.8.gz" for command in (package / "usr/sbin").iterdir()]
        for page in pages + ["man5/quorate.toml.5.gz"] * (package == root):
            target = (package / "usr/share/man" / page).readlink()
            assert gzip.decompress((root / target.relative_to("/")).read_bytes()).startswith(b".TH ")


def test_no_library_is_bundled_and_those_of_the_distribution_come_last(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    packages = root / "usr/lib/quorate/lib/python3/site-packages"
    assert {path.name.partition("-")[0] for path in packages.iterdir() if path.is_dir()} == {"quorate"}
    monkeypatch.setattr(sys, "path", list(sys.path))
    former_count = len(sys.path)
    site.addsitedir(str(packages))
    assert sys.path[former_count : former_count + 2] == [str(packages), "/usr/lib/python3/dist-packages"]


def test_the_source_package_depends_on_every_library() -> None:
    _, quorate, arbiter, _ = source.format_control().split("\n\n")
    assert "Architecture: all" in quorate and "python3-prompt-toolkit (>= " in quorate
    assert quorate.count(" python3-") == len(metadata.library_versions())
    assert "quorate (= ${binary:Version})" in arbiter and "@" not in quorate + arbiter


@pytest.mark.skipif(not shutil.which("dpkg-deb"), reason="dpkg-deb is not installed")
def test_a_deb_has_checksums_changelogs_and_the_name_of_its_packager(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DEBFULLNAME", "Packaging team")
    monkeypatch.setenv("DEBEMAIL", "team@example.org")
    monkeypatch.setenv("QUORATE_HOMEPAGE", "https://example.org/")
    tree = tmp_path / "tree"
    build.install_arbiter(tree)
    package = build.pack(tree, "quorate-arbiter", build.control_fields("1-1", "amd64"))
    assert b"data.tar.xz" in package.read_bytes()
    members = subprocess.run(["dpkg-deb", "--ctrl-tarfile", package], capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(members)) as archive:
        md5sums, control = (archive.extractfile(f"./{name}").read().decode() for name in ("md5sums", "control"))
    assert "Maintainer: Packaging team <team@example.org>\nHomepage: https://example.org/\n" in control
    checked = subprocess.run(["md5sum", "--check"], input=md5sums, cwd=tree, text=True, capture_output=True, check=True)
    for name in ("quorate-arbiter.service", "copyright", "changelog.gz", "changelog.Debian.gz"):
        assert f"/{name}: OK" in checked.stdout


def test_sha256sums_lists_the_current_files(tmp_path: Path) -> None:
    (tmp_path / "system").mkdir()
    for name in ("a.deb", "b.rpm"):
        (tmp_path / name).write_text(name)
        metadata.write_checksums(tmp_path)
    checked = subprocess.run(["sha256sum", "--check", "SHA256SUMS"], cwd=tmp_path, text=True, capture_output=True)
    assert checked.stdout == "a.deb: OK\nb.rpm: OK\n"


def test_a_tree_without_git_asks_for_the_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SOURCE_DATE_EPOCH")
    monkeypatch.setattr(content, "TOP", tmp_path)
    monkeypatch.setattr(content.os, "umask", lambda mask: mask)
    with pytest.raises(SystemExit, match="set SOURCE_DATE_EPOCH"):
        content.release()
