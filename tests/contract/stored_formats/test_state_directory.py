"""This release opens the state directory of a real node of an earlier one. `record_state.py` has made each archive."""

import tarfile
from pathlib import Path

import pytest

from quorate.core.replication.stored import replay_journal
from quorate.host.manager.storage import StateStorage
from quorate.host.state import kept_settings, state_format
from quorate.model.store.entries import decode_entry
from quorate.store.files import StoreFiles
from quorate.tools.history.reader import ConfigurationHistory
from quorate.tools.history.stored_incidents import load_incidents


@pytest.fixture(params=["49638f113"])
def state_dir(request, tmp_path):
    with tarfile.open(Path(__file__).with_name(f"state-{request.param}.tar.xz")) as archive:
        archive.extractall(tmp_path, filter="data")
    state_format.check_format(tmp_path)
    return tmp_path


def test_the_configuration_is_read(state_dir):
    storage = StateStorage(state_dir / "cib")
    stored = storage.load()
    storage.close()
    cib = replay_journal(stored.cib, stored.journal).cib
    assert not stored.damage_report and cib.find_configured("crashing") is not None
    assert cib.root.xpath("//nvpair[@name='stored-property']/@value") == ["stored-value"]


def test_the_history_is_read_whole(state_dir):
    history = ConfigurationHistory(state_dir / "history")
    history.read_all()
    assert not any(entry.problem for entry in history.entries)
    assert any("stored-property" in entry.command for entry in history.changes)
    assert history.changes[-1].cib.find_configured("home") is not None


def test_the_settings_are_read(state_dir):
    settings = kept_settings.load_agreed_settings(state_dir)
    assert settings.token_ms == 9000 and [node.name for node in settings.nodes] == ["n1", "n2"]


def test_the_incidents_are_read(state_dir):
    assert any(incident.involves_resource("crashing") for incident in load_incidents(state_dir))


def test_the_store_is_read(state_dir):
    files = StoreFiles(state_dir / "store")
    assert not files.damaged_path
    assert "stored-claim" in repr([files.image.rows, *map(decode_entry, files.image.tail)])
