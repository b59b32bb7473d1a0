"""Tests for the wait at the end of `crm cluster stop`."""

from unittest import mock

import pytest

from quorate.tools.shell.levels import cluster


@pytest.fixture
def session(monkeypatch):
    monkeypatch.setattr(cluster, "read_settings", lambda _: mock.sentinel.settings)
    return mock.Mock(**{"call.environ": {}, "backend.status.return_value.nodes": []})


def test_a_manager_that_is_about_to_exit_is_not_asked(session, monkeypatch):
    exits = [False, True]
    monkeypatch.setattr(cluster, "is_manager_running", lambda _: True)
    monkeypatch.setattr(cluster, "has_stack_exited", lambda _: exits.pop(0))
    assert cluster._wait_until_stopped(session, "n1", {"n1", "n2"}) == 0
    assert not exits and not session.backend.status.called


def test_another_node_has_not_left_merely_because_this_manager_restarts(session, monkeypatch):
    monkeypatch.setattr(cluster, "is_manager_running", mock.Mock(side_effect=[False, True]))
    monkeypatch.setattr(cluster, "has_stack_exited", lambda _: False)
    assert cluster._wait_until_stopped(session, "n1", {"n2"}) == 0
    session.backend.status.assert_called_once()
