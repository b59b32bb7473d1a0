"""Commands and the processes of a node find the installation."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate import _build
from quorate.base import locations


@pytest.mark.parametrize("link, target", [("local/lib", "opt/lib"), ("local", "opt")])
def test_the_installation_is_found_on_both_sides_of_a_link(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, link: str, target: str
) -> None:
    (tmp_path / target).mkdir(parents=True)
    (tmp_path / link).parent.mkdir(exist_ok=True)
    (tmp_path / link).symlink_to(tmp_path / target)
    monkeypatch.setattr(_build, "_installed_directory", str(tmp_path / "local/lib/python3.11/site-packages/quorate"))
    assert locations.installation_prefixes()[1:] == (tmp_path / "opt", tmp_path / "local")
