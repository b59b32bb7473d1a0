"""The import reads the files of the old stack as editors save them, and refuses what it would misread."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.migration.old_cluster import read_corosync_conf
from quorate.migration.sbd import load_sbd_settings
from quorate.migration.small_files import FILE_BYTES_MAX
from quorate.migration.unit_ties import find_ties
from quorate.tools.failure import CommandFailed


def test_oversized_sbd_settings_are_refused(tmp_path: Path) -> None:
    (tmp_path / "etc/default").mkdir(parents=True)
    (tmp_path / "etc/default/sbd").write_text("#" * (FILE_BYTES_MAX + 1))
    with pytest.raises(CommandFailed, match="default/sbd is longer"):
        load_sbd_settings(tmp_path)


def save(root: Path, name: str, text: str, encoding: str) -> Path:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.replace("\n", "\r\n").encode(encoding))
    return path


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "latin-1"])
def test_the_encoding_of_a_file_and_its_comments_changes_nothing(tmp_path: Path, encoding: str) -> None:
    conf = save(tmp_path, "corosync.conf", "totem {\n  # Köln\n  cluster_name: web\n}\n", encoding)
    save(tmp_path, "etc/default/sbd", "SBD_DEVICE=/dev/sdb\n# Köln\n", encoding)
    save(tmp_path, "etc/default/pacemaker", "PASSWORD=s3cret\n# Köln\n", encoding)
    save(tmp_path, "etc/systemd/system/other.service", "[Unit]\nDescription=Köln\n", encoding)
    assert read_corosync_conf(conf).sections[0].values == {"cluster_name": "web"}
    assert load_sbd_settings(tmp_path).devices == ("/dev/sdb",)
    assert find_ties(tmp_path).variable_lines == ["PASSWORD=s3cret"]


@pytest.mark.parametrize(
    ("name", "text", "place"),
    [
        ("corosync.conf", "totem {\n  cluster_name: köln\n}\n", "corosync.conf:2"),
        ("etc/default/sbd", "SBD_DEVICE=/dev/köln\n", "default/sbd: /dev/k.ln"),
        ("etc/default/pacemaker", "PASSWORD=köln\n", "default/pacemaker: PASSWORD"),
        ("etc/systemd/system/pacemaker.service.d/a.conf", "[Service]\nEnvironment=A=köln\n", "a.conf: Environment"),
    ],
)
def test_a_value_with_invalid_bytes_is_not_imported(tmp_path: Path, name: str, text: str, place: str) -> None:
    conf = save(tmp_path, "corosync.conf", "totem {\n}\n", "utf-8")
    save(tmp_path, name, text, "latin-1")
    with pytest.raises(CommandFailed, match=f"{place}: a character is not UTF-8; save the file as UTF-8"):
        read_corosync_conf(conf)
        load_sbd_settings(tmp_path)
        find_ties(tmp_path)
