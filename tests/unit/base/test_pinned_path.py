"""An installed agent stands for the one in the node's own build, whatever an installer does to it meanwhile."""

from __future__ import annotations

import os

import pytest

from quorate import _build


@pytest.mark.parametrize("is_linked", [False, True])
@pytest.mark.parametrize("moved", ["installed/agents/app", "installed/agents", "installed"])
def test_an_agent_that_is_moved_away_during_the_search_is_found(tmp_path, monkeypatch, moved, is_linked):
    root = tmp_path.resolve()
    installed, copied = root / "installed/agents/app", root / "copy" / _build.SHARE / "agents/app"
    for file in (installed, copied):
        file.parent.mkdir(parents=True)
        file.touch()
    (root / "link").symlink_to(installed)
    monkeypatch.setattr(_build, "_origin", _build.Origin("", "", "", "", str(root / "installed")))
    monkeypatch.setattr(_build, "pinned_copy", lambda: str(root / "copy"))
    open_file = os.open

    def open_and_move(*arguments):
        descriptor = open_file(*arguments)
        (root / moved).rename(root / "stash")  # So does pip, before it deletes a release.
        return descriptor

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", open_and_move)
        found = _build.pinned_path(str(root / "link" if is_linked else installed))
    assert (found, installed.exists()) == (str(copied), False)
