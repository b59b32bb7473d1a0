"""Test that a node which was told of its removal does not start."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest

from quorate.host.places import load_settings
from quorate.host.state.removal_mark import REMOVAL_MARK_FILE, set_removal_mark
from quorate.migration import steps
from quorate.model.messages.peer_requests import MarkRemovedRequest
from quorate.peer_requests.work import PeerRequestExecutor
from quorate.supervisor import run
from tests import build


@pytest.mark.parametrize(
    ("marks", "survivors", "code"),
    [([True], None, 78), ([True, False], None, 0), ([False], None, 0), ([True], object(), 0)],
    ids=["removed", "cancelled", "never-marked", "still-running"],
)
def test_only_the_start_of_a_removed_node_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, marks: list[bool], survivors: object, code: int
) -> None:
    config = tmp_path / "quorate.toml"
    config.write_text(build.settings_toml(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n', nodes=1))
    for is_removed in marks:
        answer = PeerRequestExecutor(config, mock.Mock()).execute_request(MarkRemovedRequest(is_removed=is_removed))
        assert not answer.problem
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    monkeypatch.setattr(run, "find_survivors", lambda _: survivors)
    monkeypatch.setattr(run, "wait_for_first_link", lambda settings, *_: settings)
    monkeypatch.setattr(run, "build_supervisor", lambda *_: mock.Mock(run=lambda: 0))
    assert run._supervise(load_settings(config), config, -1, mock.Mock()) == code


def test_an_import_sets_the_mark_aside_with_the_former_state(tmp_path: Path) -> None:
    set_removal_mark(tmp_path, is_removed=True)
    steps.archive_cluster_state(tmp_path)
    assert not (tmp_path / REMOVAL_MARK_FILE).exists()
