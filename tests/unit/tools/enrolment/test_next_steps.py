"""`quorate init` prints the steps that the tutorial takes."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli import next_steps
from quorate.cli.init import init
from tests import REPO_ROOT


@pytest.mark.parametrize("page", ["tutorial.md", "tutorial.zh-CN.md"])
def test_the_tutorial_takes_the_steps_in_their_order(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, page: str
) -> None:
    monkeypatch.setattr(next_steps, "start_command", lambda: "systemctl enable --now quorate")
    options = f"--cluster db --node n1=127.0.0.1 --node n2=127.0.0.2 --this n1 --key-file {tmp_path}/key"
    output = CliRunner().invoke(init, [*options.split(), "--config", str(tmp_path / "quorate.toml")]).output
    commands = re.findall(r"^  \d\. (.+?)  ", output, re.MULTILINE)
    lines = (REPO_ROOT / "docs/start" / page).read_text().splitlines()
    assert len(commands) == 5
    assert sorted(commands, key=lines.index) == commands
