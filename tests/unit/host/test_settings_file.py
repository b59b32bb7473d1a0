"""quorate.toml on disk is updated to match the agreed settings."""

import os
import stat

import pytest

from quorate.host.state.kept_settings import update_config_file
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import set_options

FILE = 'cluster = "demo"  # ours\nnode = "n1"\ntoken_ms = 1000\n[[nodes]]\nname = "n1"\nid = 1\n'
AGREED = AgreedSettings.from_settings(Settings.parse(FILE, ""))


def test_the_file_is_replaced_with_its_mode_and_a_backup_is_kept(tmp_path):
    target, link = tmp_path / "real.toml", tmp_path / "quorate.toml"
    target.write_text(FILE)
    target.chmod(0o640)
    link.symlink_to(target)
    assert not update_config_file(link, AGREED)
    assert update_config_file(link, set_options(AGREED, {"token_ms": "2000"}))
    assert link.is_symlink() and 'node = "n1"\ntoken_ms = 2000\n' in target.read_text()
    assert stat.S_IMODE(target.stat().st_mode) == 0o640
    assert (tmp_path / "real.toml.old").read_text() == FILE
    assert sorted(os.listdir(tmp_path)) == ["quorate.toml", "real.toml", "real.toml.old"]


def test_a_failed_write_leaves_the_file_unchanged(tmp_path, monkeypatch):
    target = tmp_path / "quorate.toml"
    target.write_text("cluster = 5\n")
    with pytest.raises(SettingsError):
        update_config_file(target, AGREED)
    target.write_text(FILE)

    def full(descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space left"):
        update_config_file(target, set_options(AGREED, {"token_ms": "2000"}))
    assert target.read_text() == FILE and os.listdir(tmp_path) == ["quorate.toml"]


def test_a_file_saved_on_another_system_keeps_its_format(tmp_path):
    """Line endings and comments are kept. The byte order mark is dropped at the first change."""
    target = tmp_path / "quorate.toml"
    target.write_bytes(FILE.replace("\n", "\r\n").encode("utf-8-sig"))
    assert not update_config_file(target, AGREED)
    assert update_config_file(target, set_options(AGREED, {"token_ms": "2000"}))
    assert Settings.parse_bytes(target.read_bytes(), "").token_ms == 2000
    assert target.read_bytes().startswith(b'cluster = "demo"  # ours\r\n')
