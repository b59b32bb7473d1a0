"""Tests of a node's sd_notify messages, using a socket like systemd's."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.supervisor.notify import Notifier


@pytest.fixture
def systemd(tmp_path: Path) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(str(tmp_path / "notify"))
        listening.setblocking(False)
        yield listening


def heard(systemd: socket.socket) -> list[str]:
    messages = []
    while True:
        try:
            messages.append(systemd.recv(4096).decode())
        except BlockingIOError:
            return messages


def test_a_node_is_ready_when_it_has_a_view(systemd: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", systemd.getsockname())
    notifier = Notifier.from_environment(["n1", "n2", "n3"])
    notifier.report_members(0)
    assert heard(systemd) == ["STATUS=Looking for the other nodes"]
    notifier.report_members(0b101)
    notifier.report_members(0b101)
    assert heard(systemd) == ["READY=1\nSTATUS=In the cluster: n1 n3 (2 of 3 nodes)"]
    notifier.report_members(0b111)
    notifier.report_stopping("Leaves")
    assert heard(systemd) == ["STATUS=In the cluster: n1 n2 n3 (3 of 3 nodes)", "STOPPING=1\nSTATUS=Leaves"]


def test_no_child_inherits_the_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", "/nowhere")
    Notifier.from_environment([])
    assert "NOTIFY_SOCKET" not in os.environ


def test_an_undelivered_notification_is_repeated(tmp_path: Path) -> None:
    notifier = Notifier(str(tmp_path / "later"), ["n1"])
    notifier.report_members(1)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as late:
        late.bind(str(tmp_path / "later"))
        late.setblocking(False)
        notifier.report_members(1)
        assert heard(late) == ["READY=1\nSTATUS=In the cluster: n1 (1 of 1 nodes)"]
