"""Tests of the requests that the peer RPC service answers for its node."""

from __future__ import annotations

from quorate.host.secrets import SecretStore
from quorate.host.state import kept_settings
from quorate.model.messages.peer_requests import CheckSettingsRequest
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import set_options
from quorate.peer_requests.work import PeerRequestExecutor
from quorate.tools.node.node_files import read_settings

from .work_helpers import FILE


def test_a_file_counts_as_edited_only_if_it_differs_from_what_was_written(tmp_path):
    config, state = tmp_path / "quorate.toml", tmp_path / "state"
    config.write_text(FILE.format(home=tmp_path))
    state.mkdir()
    written = AgreedSettings.from_settings(read_settings(config))
    following = set_options(written, {"token_ms": "2000"})
    worker = PeerRequestExecutor(config, SecretStore(tmp_path / "secrets"))
    kept_settings.store_agreed_settings(state, written)
    assert worker._dispatch(CheckSettingsRequest(agreed=following)).is_file_outdated
    config.write_text(FILE.format(home=tmp_path).replace("two_node", "wait_for_all = false\ntwo_node"))
    assert not worker._dispatch(CheckSettingsRequest(agreed=following)).is_file_outdated
