"""Check that the code derived from Pacemaker is credited wherever quorate is distributed."""

import re
import tomllib

import pytest

from tests import REPO_ROOT

HOLDERS = "2004-2025 the Pacemaker project contributors"


@pytest.mark.parametrize("name", ["NOTICE", "packages/debian/copyright"])
def test_the_notices_list_exactly_the_files_with_a_header(name):
    sources = (REPO_ROOT / "src").rglob("*.py")
    derived = {str(path.relative_to(REPO_ROOT)) for path in sources if HOLDERS in path.read_text()}
    assert set(re.findall(r"src/\S+\.py", (REPO_ROOT / name).read_text())) == derived


@pytest.mark.parametrize("name", ["README.md", "README.zh-CN.md", "NOTICE", "packages/debian/copyright"])
def test_the_holders_and_both_licences_are_named(name):
    text = (REPO_ROOT / name).read_text()
    assert HOLDERS in text and " GPL-2" in text and " LGPL-2.1" in text


def test_the_wheel_has_the_notice_and_the_licences_of_the_rpm():
    project = tomllib.loads((REPO_ROOT / "pyproject.toml").read_text())["project"]
    assert "NOTICE" in project["license-files"]
    assert f"License: {project['license']}\n" in (REPO_ROOT / "packages/rpm/quorate.spec").read_text()
