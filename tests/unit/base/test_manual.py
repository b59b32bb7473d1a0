"""Messages name pages that exist, at the path where the manual is installed."""

from __future__ import annotations

import io
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate import _build
from quorate.base import manual
from quorate.cli.wrapper import EscapingStream
from quorate.tools.invocation import capturing_invocation
from tests import REPO_ROOT

MESSAGE = "configure a fence device (docs/setup/fencing.md)"


@pytest.fixture(autouse=True)
def forget_directory() -> Iterator[None]:
    manual._manual_directory.cache_clear()
    yield
    manual._manual_directory.cache_clear()


def install(monkeypatch: pytest.MonkeyPatch, package: str, python_prefix: str) -> None:
    monkeypatch.setattr(_build, "_installed_directory", package)
    monkeypatch.setattr(sys, "prefix", python_prefix)


def install_page(directory: Path) -> None:
    (directory / "setup").mkdir(parents=True)
    (directory / "setup/fencing.md").touch()


@pytest.fixture
def package_manual(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Pretend that a package is installed, and return the directory of its manual."""
    install(monkeypatch, "/usr/lib/quorate/lib/python3.11/site-packages/quorate", "/usr/lib/quorate")
    assert manual._manual_directory.__wrapped__() == "/usr/share/doc/quorate"
    monkeypatch.setattr(manual, "_PACKAGE_MANUAL", str(tmp_path))
    install_page(tmp_path)
    return tmp_path


def test_a_checkout_names_its_own_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    install(monkeypatch, "/home/user/quorate/src/quorate", "/home/user/quorate/.venv")
    assert manual.with_installed_pages(MESSAGE) == MESSAGE


def test_pip_names_its_prefix(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for prefix in (tmp_path, tmp_path / "local"):
        install_page(prefix / "share/doc/quorate")
    install(monkeypatch, f"{tmp_path}/local/lib/python3.11/dist-packages/quorate", str(tmp_path))
    assert f"({tmp_path}/local/share/doc/quorate/setup/fencing.md)" in manual.with_installed_pages(MESSAGE)


def test_commands_of_a_package_name_the_system_directory(package_manual: Path) -> None:
    expected = f"configure a fence device ({package_manual}/setup/fencing.md)"
    EscapingStream(output := io.StringIO()).write(MESSAGE)
    assert output.getvalue() == expected
    call, out, err = capturing_invocation("crm")
    call.print_error(MESSAGE)
    call.print(MESSAGE)  # Results, such as a description in the configuration, stay as they are.
    assert (err.getvalue(), out.getvalue()) == (f"{expected}\n", f"{MESSAGE}\n")
    for text in (expected, "/srv/docs/setup/fencing.md", "docs/runbook.md"):
        assert manual.with_installed_pages(text) == text


@pytest.mark.usefixtures("package_manual")
@pytest.mark.parametrize(
    "text", ['+ primitive db description="see docs/operate/failover.md"', '{"runbook": "docs/setup/database.md"}']
)
def test_the_pages_that_users_name_stay_as_they_are(text: str) -> None:
    EscapingStream(output := io.StringIO()).write(text)
    assert output.getvalue() == text


def test_each_page_that_the_product_names_exists() -> None:
    files = [
        file
        for directory in ("src", "agents", "systemd", "share")
        for file in (REPO_ROOT / directory).rglob("*")
        if file.is_file() and "__pycache__" not in file.parts
    ]
    pages = {page for file in files for page in re.findall(r"(?<![\w/])docs/[\w/.-]+\.md", file.read_text("latin-1"))}
    assert "docs/setup/fencing.md" in pages
    assert sorted(page for page in pages if not (REPO_ROOT / page).exists()) == []
