"""Tests of what is specific to the RPM packages: the choice of Python, and the placeholders in the spec file."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from packages.rpm import build

PYTHON = '#!/bin/sh\necho "%s"\n'


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    (tmp_path / "usr/bin").mkdir(parents=True)
    (tmp_path / "usr/lib/quorate/bin").mkdir(parents=True)
    for version in build.PYTHONS:
        (tmp_path / f"usr/lib/quorate/lib/python{version}").mkdir(parents=True)
    program(tmp_path, "usr/lib/quorate/bin/no-python", build.content.filled(build.HERE / "no-python", build.names()))
    return tmp_path


def program(machine: Path, place: str, text: str) -> None:
    (machine / place).write_text(text)
    (machine / place).chmod(0o755)


def choose(machine: Path) -> tuple[str, str]:
    """Run the selection script, and return the chosen Python and the script's stderr."""
    script = build.names()["CHOOSE"].replace("%%", "%")
    script = script.replace("/usr/", f"{machine}/usr/")
    done = subprocess.run(["/bin/sh", "-ec", script], capture_output=True, text=True, check=True)
    return str((machine / "usr/lib/quorate/bin/python3").readlink()).removeprefix(str(machine)), done.stderr


@pytest.mark.parametrize(
    ("installed", "chosen"),
    [
        ({"python3": "3.13", "python3.13": "3.13", "python3.14": "3.14"}, "/usr/bin/python3"),  # Fedora
        ({"python3": "3.9", "python3.11": "3.11", "python3.12": "3.12"}, "/usr/bin/python3.12"),  # RHEL 9
        ({"python3": "3.6", "python3.11": "3.11"}, "/usr/bin/python3.11"),  # SLES 15
        ({"python3": "3.16", "python3.15": "3.15"}, "/usr/bin/python3.15"),
    ],
)
def test_the_matching_python_is_chosen(machine: Path, installed: dict[str, str], chosen: str) -> None:
    for name, version in installed.items():
        program(machine, f"usr/bin/{name}", PYTHON % version)
    assert choose(machine) == (chosen, "")


def test_an_unsuitable_python_is_reported_in_one_sentence(machine: Path) -> None:
    program(machine, "usr/bin/python3", PYTHON % "3.9")
    chosen, stderr = choose(machine)
    assert stderr.splitlines() == [
        "This package of quorate is for Python 3.11 to 3.15, and this machine has none of them: "
        "install one, such as python3.12 (on SUSE python311), then this package again"
    ]
    program(machine, "usr/lib/quorate/bin/quorate", f"#!{machine}/usr/lib/quorate/bin/python3 -EP\n")
    called = subprocess.run([machine / "usr/lib/quorate/bin/quorate"], capture_output=True, text=True, check=False)
    assert (chosen, called.returncode, called.stderr) == ("no-python", 1, stderr)
    program(machine, "usr/bin/python3.11", PYTHON % "3.11")  # as the message advises
    assert choose(machine) == ("/usr/bin/python3.11", "")


def test_every_name_in_the_spec_file_is_filled_in() -> None:
    later = {"BUNDLED", "TREES", "LISTS", "VERSION", "RELEASE", "DATE"}
    text = build.content.filled(build.HERE / "quorate.spec", {**build.names(), **build.scripts()})
    assert set(re.findall(r"@([\w-]+)@", text)) == later


def test_the_agents_run_with_the_python_of_the_package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    agents = tmp_path / "share/quorate"
    shutil.copytree(build.TOP / "agents", agents, ignore=shutil.ignore_patterns("__pycache__"))
    (tmp_path / "bin").mkdir()
    program(tmp_path, "bin/python3", f'#!/bin/sh\necho chosen >&2\nexec {sys.executable} "$@"\n')
    monkeypatch.setattr(build.content, "PREFIX", tmp_path)
    build.content.use_package_python(agents)
    assert [file for file in agents.rglob("*") if file.is_file() and b"/usr/bin/python" in file.read_bytes()] == []
    for agent in ("resource/heartbeat/makeRAID", "resource/quorate/VolumeFront"):  # a "#!" line, and an `exec` line
        done = subprocess.run([agents / agent, "meta-data"], capture_output=True, text=True, check=True)
        assert done.stderr == "chosen\n" and "<resource-agent" in done.stdout


@pytest.mark.parametrize("version", build.PYTHONS)
def test_the_whole_standard_library_is_required_on_suse(version: str) -> None:
    package = f"python{version.replace('.', '')}"
    text = build.content.filled(build.HERE / "quorate.spec", build.names())
    assert f"({package} if {package}-base)" in text
    assert all(f"{package}-base" in line for line in text.splitlines() if line.startswith("%trigger"))
