"""A power cut during an import loses neither the previous files nor the key of the new settings."""

from __future__ import annotations

from types import SimpleNamespace

from quorate.migration.steps import write_settings
from tests.power_cuts import assert_durable, read_file


def test_the_settings_and_their_backup(tmp_path):
    def write(root):
        (root / "toml").write_text("old")
        yield None, b"old", None
        write_settings(SimpleNamespace(key_file=root / "key"), root / "toml", "new", "key")
        yield b"key", b"new", b"old"

    def read(root):
        return tuple(read_file(root / name) for name in ("key", "toml", "toml.old"))

    assert_durable(
        "migration/steps.py", tmp_path, write, read, interim=((b"key", b"old", None), (b"key", None, b"old"))
    )
