"""Check that the code derived from Pacemaker and crmsh is credited wherever quorate is distributed."""

import re
import tomllib
from pathlib import Path

import pytest

from tests import REPO_ROOT

HOLDERS = "2004-2025 the Pacemaker project contributors"
HEADER = re.compile(r"^# Derived from \w+ \([^)]+\):(?P<names>.+?)^# Copyright", re.MULTILINE | re.DOTALL)


def read_headers():
    paths = [*REPO_ROOT.glob("src/**/*.py"), *filter(Path.is_file, REPO_ROOT.glob("agents/*/*"))]
    return {str(path.relative_to(REPO_ROOT)): header for path in paths if (header := HEADER.search(path.read_text()))}


@pytest.mark.parametrize("name", ["NOTICE", "packages/debian/copyright"])
def test_the_notices_list_exactly_the_files_with_a_header(name):
    assert set(re.findall(r"src/\S+\.py|agents/\w+/\w+", (REPO_ROOT / name).read_text())) == read_headers().keys()


def test_the_headers_name_only_what_their_files_define():
    missing = [
        (path, name)
        for path, header in read_headers().items()
        for name in re.findall(r"\w+", header["names"])
        if not re.search(rf"(^|def |class ){name}\b", header.string, re.MULTILINE)
    ]
    assert not missing


@pytest.mark.parametrize("name", ["README.md", "README.zh-CN.md", "NOTICE", "packages/debian/copyright"])
def test_the_holders_and_both_licences_are_named(name):
    text = (REPO_ROOT / name).read_text()
    assert HOLDERS in text and " GPL-2" in text and " LGPL-2.1" in text


def test_the_wheel_has_the_notice_and_the_licences_of_the_rpm():
    project = tomllib.loads((REPO_ROOT / "pyproject.toml").read_text())["project"]
    assert "NOTICE" in project["license-files"]
    assert f"License: {project['license']}\n" in (REPO_ROOT / "packages/rpm/quorate.spec").read_text()
