"""The import does not read an oversized file of the old stack."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.migration.sbd import load_sbd_settings
from quorate.migration.small_files import FILE_BYTES_MAX
from quorate.tools.failure import CommandFailed


def test_oversized_sbd_settings_are_refused(tmp_path: Path) -> None:
    (tmp_path / "etc/default").mkdir(parents=True)
    (tmp_path / "etc/default/sbd").write_text("#" * (FILE_BYTES_MAX + 1))
    with pytest.raises(CommandFailed, match="default/sbd is longer"):
        load_sbd_settings(tmp_path)
