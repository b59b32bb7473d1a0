"""What a node has learned about its addresses survives a power cut."""

from __future__ import annotations

from contextlib import closing
from unittest.mock import Mock

from quorate.host.addresses import memory_file
from quorate.model.state.addresses import AddressMemory
from tests.power_cuts import assert_durable
from tests.waiting import PATIENCE_SECONDS


def test_memories(tmp_path, monkeypatch):
    monkeypatch.setattr("quorate.host.event_loop.disk_threads._FINAL_WAIT_SECONDS", PATIENCE_SECONDS)

    def write(root):
        yield {}
        with closing(memory_file.MemoryFile(root, Mock())) as file:
            file.store(memories := {"192.0.2.1": AddressMemory(was_served=True)})
        yield memories

    assert_durable(
        "host/addresses/memory_file.py", tmp_path, write, lambda root: memory_file.MemoryFile(root, Mock()).load()
    )
