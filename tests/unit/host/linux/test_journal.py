"""Tests the fields of journal entries, and the texts that only the log has."""

import socket
from unittest import mock

import pytest

from quorate.host.engine.heartbeat import EngineProcess
from quorate.host.linux.journal import Journal
from quorate.model.words.reports import format_log_entry


def test_an_entry_has_fields_and_a_full_journal_does_not_block(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    journal = Journal("n1", "socket")
    assert not journal.send(4, "dc", "nobody listens", {})
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as server:
        server.bind("socket")
        assert journal.send(3, "action-failed", "a\nPRIORITY=0", {"resource": "db:1", "node": "n2", "incident": "ab"})
        lines = set(server.recv(4096).decode().splitlines())
        assert {
            "MESSAGE=a PRIORITY=0",
            "PRIORITY=3",
            "QUORATE_RESOURCE=db",
            "QUORATE_NODE=n2",
            "QUORATE_INCIDENT=ab",
        } < lines
        assert not all(journal.send(6, "dc", "text", {}) for _ in range(100_000))


@pytest.mark.parametrize(
    ("code", "fields", "text"),
    [
        ("fenced", {"action": "on"}, "n2 is unfenced"),
        ("fenced", {"device": "self-reset"}, "n2 is fenced, because it has rebooted"),
        (
            "fencing-failed",
            {"action": "off", "device": "", "executor": "n1", "reason": "x"},
            "Fencing n2 (off, by n1) failed: x",
        ),
    ],
)
def test_a_fencing_is_called_what_it_is(code, fields, text) -> None:
    assert format_log_entry(code, {"target": "n2", **fields}) == text


@pytest.mark.parametrize(
    ("code", "fields", "text"),
    [
        ("view", {"nodes": str((1,))}, "The nodes that are up are now n1"),
        ("view", {"nodes": str((1, 7))}, "The nodes that are up are now n1 7"),
        ("link-up", {"link": "lan", "peer": "1", "cause": "beats heard"}, "Link lan to n1 is up"),
    ],
)
def test_the_engine_logs_sentences_with_the_names_of_nodes(code, fields, text) -> None:
    engine = mock.Mock(_node_names={1: "n1"})
    EngineProcess._log_report(engine, mock.Mock(code=code, fields=fields))
    assert format_log_entry(*engine._log.write.call_args.args[1:]) == text
