"""Fail if Pacemaker, Corosync, crmsh or pcs has a newer version than the one in docs/dev/compatibility.md.

The newest versions come from this machine's packages, and from Debian unstable if the machine uses a Debian mirror.
After a failure, try the new version as that page describes, fix what it needs, and update the table. Each source that
cannot be reached is skipped separately.

`make soak ONLY=newest-peers` runs these tests. CI runs only the one that checks the XML output against the installed schema.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from quorate.model.cib.grammar import SCHEMA_NAME_PATTERN
from quorate.tools.monitor import output_schema
from tests.property import commands_peer_helpers as commands
from tests.waiting import PATIENCE_SECONDS

PAGE = Path(__file__).resolve().parents[2] / "docs/dev/compatibility.md"
ROWS = {
    package: version
    for version, package in re.findall(r"^\| [^|]+ \| ([\d.]+) \| `([^`]+)` \|$", PAGE.read_text(), re.MULTILINE)
}
PROGRAMS = ("pacemaker", "corosync", "crmsh", "pcs")
CIB, ANSWERS = "pacemaker-*.rng", "api/api-result.rng"
SCHEMAS = Path("/usr/share/pacemaker")
KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"

Ask = Callable[[str], str]  # maps a package to its version, or to ""


def number(version: str) -> tuple[int, ...]:
    """Return the upstream version without Debian's additions. For example, 1:5.1.0~rc2-3 gives 5.1.0."""
    match = re.match(r"(?:\d+:)?([\d.]*\d)", version)
    assert match is not None, version
    return tuple(map(int, match[1].split(".")))


def said(*words: str, cwd: Path | None = None) -> str:
    """Return a command's output, or "" if it is missing or fails."""
    if shutil.which(words[0]) is None:
        return ""
    result = subprocess.run(words, cwd=cwd, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    return result.stdout if result.returncode == 0 else ""


class Unstable:
    """Queries Debian unstable through private package lists, which the machine's own apt does not see."""

    def __init__(self, place: Path) -> None:
        self.place = place
        for directory in ("lists/partial", "cache/archives/partial"):
            (place / directory).mkdir(parents=True)
        targets = said(
            "apt-get", "indextargets", "--format", "$(REPO_URI) $(SUITE)", "Created-By: Packages", "Label: Debian"
        )
        mirror = next((line.split()[0] for line in targets.splitlines() if "security" not in line), "")
        keys = f"[signed-by={KEYS}] " if os.path.exists(KEYS) else ""
        (place / "sources").write_text(f"deb {keys}{mirror} sid main\n")
        self.is_reached = bool(mirror) and (self._apt("apt-get", "update"), self.version("pacemaker"))[1] != ""

    def _apt(self, program: str, *words: str) -> str:
        options = {
            "Dir::Etc::SourceList": self.place / "sources",
            "Dir::Etc::SourceParts": "/dev/null",
            "Dir::State::Lists": self.place / "lists",
            "Dir::Cache": self.place / "cache",
            "APT::Sandbox::User": "",
            "APT::Get::List-Cleanup": "false",
        }
        return said(program, "-q", *(f"-o{name}={value}" for name, value in options.items()), *words, cwd=self.place)

    def version(self, package: str) -> str:
        match = re.search(r"\| +(\S+) +\|", self._apt("apt-cache", "madison", package))
        return match[1] if match else ""

    def schemas(self) -> Path:
        self._apt("apt-get", "download", "pacemaker-common")
        for package in self.place.glob("pacemaker-common_*.deb"):
            said("dpkg-deb", "--extract", str(package), str(self.place / "root"))
        return self.place / "root" / SCHEMAS.relative_to("/")


@pytest.fixture(scope="module")
def unstable(tmp_path_factory: pytest.TempPathFactory) -> Unstable:
    return Unstable(tmp_path_factory.mktemp("apt"))


@pytest.fixture(params=["installed", pytest.param("unstable", marks=pytest.mark.soak)])
def source(request: pytest.FixtureRequest) -> str:
    name: str = request.param
    if name == "unstable" and not request.getfixturevalue("unstable").is_reached:
        pytest.skip("Debian's package lists cannot be reached from here: nothing of Debian unstable is compared")
    return name


@pytest.mark.soak
@pytest.mark.parametrize("package", PROGRAMS)
def test_no_newer_version_than_was_tried(package: str, source: str, unstable: Unstable) -> None:
    version = (
        unstable.version(package) if source == "unstable" else said("dpkg-query", "-W", "-f", "${Version}", package)
    )
    if not version:
        pytest.skip(f"{package} is not {source}: its version is not compared")
    assert number(version) <= number(ROWS[package]), (
        f"{package} {version} is {source}, and {ROWS[package]} is the newest that was tried"
    )


@pytest.fixture
def directory(source: str, request: pytest.FixtureRequest) -> Path:
    """Return the directory of Pacemaker's schemas."""
    directory = request.getfixturevalue("unstable").schemas() if source == "unstable" else SCHEMAS
    if not (directory / ANSWERS).exists():
        pytest.skip(f"Pacemaker's schemas are not {source}: nothing is compared with them")
    return directory


@pytest.mark.soak
def test_no_newer_schema_than_was_tried(directory: Path) -> None:
    names = {file.stem for file in directory.glob(CIB)}
    assert {name for name in names if not SCHEMA_NAME_PATTERN.fullmatch(name)} == set()
    assert max(map(number, (name.partition("-")[2] for name in names if name[-1].isdigit()))) <= number(
        ROWS["pacemaker-*.rng"]
    )
    versions = [
        number(match[1])
        for file in (directory / "api").iterdir()
        if (match := re.search(r"-(\d+\.\d+)\.rng$", file.name))
    ]
    assert max(versions) <= number(ROWS[ANSWERS])


def test_the_xml_output_follows_the_schema(directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", str(directory / "api"))
    schema = etree.RelaxNG(etree.parse(str(directory / ANSWERS)))
    refused = {}
    for seed in range(commands.LINES):
        for command in (commands.crm_mon, commands.crm_resource, commands.crm_attribute, commands.crm_ticket):
            cluster = commands.Cluster(seed)
            (tmp_path / "cib.xml").write_text(cluster.text)
            line = command(cluster)
            _, answer = commands.ours(line, tmp_path / "cib.xml")
            if answer.startswith("<") and not schema.validate(etree.fromstring(answer.encode())):
                refused[" ".join(line)] = str(schema.error_log.last_error)
    assert refused == {}
