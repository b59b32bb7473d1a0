"""Tests of the settings that a node starts with: the agreed settings take precedence over its own file."""

import errno
from pathlib import Path

import msgspec
import pytest

from quorate.host.places import PlaceError, load_settings
from quorate.host.state import kept_settings, state_format
from quorate.host.state.kept_settings import (
    AGREED_SETTINGS_FILE,
    SUPERSEDED_FILE,
    apply_agreed_settings,
    load_agreed_settings,
    matches_agreed_settings,
    node_settings,
    store_agreed_settings,
)
from quorate.model.settings import SettingsError
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import rename_node
from quorate.tools.node.node_files import read_settings

TEXT = """# our web servers
cluster = "web"
node = "n1"
state_dir = "{state}"
[quorum]
two_node = true
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = {{ n1 = "10.0.0.1", n2 = "10.0.0.2" }}
"""


@pytest.fixture
def config(tmp_path: Path) -> Path:
    path = tmp_path / "quorate.toml"
    path.write_text(TEXT.format(state=tmp_path))
    return path


def agreed_of(config: Path, **changes: object) -> AgreedSettings:
    return msgspec.structs.replace(
        AgreedSettings.from_settings(load_settings(config)), **{"epoch": 1, "cluster_id": "a"} | changes
    )


def test_without_agreed_settings_the_file_counts(config: Path) -> None:
    assert node_settings(config) == load_settings(config)


def test_agreed_settings_win_but_links_come_from_the_file(config: Path) -> None:
    assert apply_agreed_settings(config, config.parent, agreed_of(config, token_ms=3_000)) is False
    assert load_settings(config).token_ms == 3_000 and config.read_text().startswith("# our web servers")
    assert matches_agreed_settings(load_settings(config))
    config.write_text(config.read_text().replace("3000", "5000").replace("10.0.0.", "10.9.9."))
    assert not matches_agreed_settings(load_settings(config))
    started = node_settings(config)
    assert started.token_ms == 3_000
    assert started.links == load_settings(config).links
    # A manual edit of the file is kept.
    assert apply_agreed_settings(config, config.parent, agreed_of(config, token_ms=4_000, epoch=2)) is True
    assert load_settings(config).token_ms == 5_000 and node_settings(config).token_ms == 4_000


def test_a_superseded_file_edit_is_remembered(config: Path) -> None:
    assert load_agreed_settings(config.parent, SUPERSEDED_FILE) is None
    for passed in (agreed_of(config, token_ms=700), None, None):
        store_agreed_settings(config.parent, passed, SUPERSEDED_FILE)
        assert load_agreed_settings(config.parent, SUPERSEDED_FILE) == passed


def test_the_engine_comes_from_the_file(config: Path) -> None:
    store_agreed_settings(config.parent, agreed_of(config))
    config.write_text('engine = "corosync"\n' + config.read_text())
    assert node_settings(config).engine == "corosync"


def test_a_state_of_another_cluster_is_not_started_on(config: Path) -> None:
    store_agreed_settings(config.parent, agreed_of(config))
    config.write_text(config.read_text().replace('"web"', '"shop"'))
    with pytest.raises(PlaceError, match='belongs to the cluster "web", .* names "shop"; to join that one .*: mv '):
        node_settings(config)


def test_a_removed_node_does_not_start_by_itself(config: Path) -> None:
    store_agreed_settings(config.parent, agreed_of(config, nodes=load_settings(config).nodes[1:]))
    with pytest.raises(PlaceError, match="n1 is not a node of web any more"):
        node_settings(config)


def test_a_node_finds_its_new_name_by_its_id(config: Path) -> None:
    renamed = rename_node(agreed_of(config), "n1", "db1")
    store_agreed_settings(config.parent, renamed)
    assert node_settings(config).node == "db1"  # also when the file could not be written
    store_agreed_settings(config.parent, agreed_of(config))
    assert apply_agreed_settings(config, config.parent, renamed) is False
    assert load_settings(config).node == "db1"


def test_a_damaged_copy_is_ignored_and_a_newer_one_is_refused(config: Path) -> None:
    store_agreed_settings(config.parent, agreed_of(config))
    path = config.parent / AGREED_SETTINGS_FILE
    data = path.read_bytes()
    path.write_bytes(data[:-9] + b"x" + data[-8:])
    assert load_agreed_settings(config.parent) is None
    path.write_bytes(b"quorate-settings 2 whatever\n")
    with pytest.raises(PlaceError, match="was written by a newer release"):
        load_agreed_settings(config.parent)


def test_version_1_is_read(tmp_path: Path) -> None:
    """This text was written by the first release that stores settings. Never change it."""
    text = (
        '{"cluster":"web","nodes":[{"name":"n1","id":1}],"links":[],"engine":"heartbeat","token_ms":1000,"quorum":{},'
    )
    text += '"epoch":7,"identity":"c0ffee"}\n'
    digest = "7c650f9c14c104e2ac9d092d52b0e6cf6a34bff5da909734e92322c220910e98"
    (tmp_path / AGREED_SETTINGS_FILE).write_text(f"quorate-settings 1 sha256={digest}\n{text}")
    agreed = load_agreed_settings(tmp_path)
    assert agreed is not None and (agreed.cluster, agreed.epoch, agreed.cluster_id) == ("web", 7, "c0ffee")


def start_node(config: Path) -> int:
    """Touch the state directory as a start does, and return the token timeout, on which all readers must agree."""
    token_ms = node_settings(config).token_ms
    state_format.write_format(config.parent)
    (config.parent / "cib").mkdir(exist_ok=True)
    assert (
        node_settings(config).token_ms == load_settings(config).token_ms == read_settings(config).token_ms == token_ms
    )
    return token_ms


def test_a_new_cluster_is_patient_and_names_that_once_for_earlier_releases(config: Path) -> None:
    text = config.read_text()
    assert [start_node(config), start_node(config)] == [6500, 6500]
    apply_agreed_settings(config, config.parent, agreed_of(config))
    assert "token_ms = 6500\n" in config.read_text()
    config.write_text(text)  # Configuration management puts its own file back.
    assert not apply_agreed_settings(config, config.parent, agreed_of(config))
    assert start_node(config) == 6500 and config.read_text() == text


@pytest.mark.parametrize("old_files", [("cib",), ("cib", "format"), ("cib", "format", "settings")])
def test_an_upgraded_cluster_keeps_its_token_and_its_file(config: Path, old_files: tuple[str, ...]) -> None:
    text, agreed = config.read_text(), agreed_of(config, token_ms=1000)
    (config.parent / "cib").mkdir()
    if "format" in old_files:
        (config.parent / "format").write_text("2\n")
    if "settings" in old_files:
        store_agreed_settings(config.parent, agreed)
    assert start_node(config) == 1000
    assert not apply_agreed_settings(config, config.parent, agreed)
    assert matches_agreed_settings(load_settings(config)) and config.read_text() == text
    apply_agreed_settings(config, config.parent, agreed_of(config, token_ms=6500, epoch=2))
    assert start_node(config) == 6500 and "token_ms = 6500\n" in config.read_text()


@pytest.mark.parametrize("token_ms", [1000, 3000, 6500])
def test_a_new_node_inherits_the_token_even_with_a_read_only_file(config: Path, monkeypatch, token_ms: int) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(kept_settings, "update_config_file", refuse)
    start_node(config)
    assert not apply_agreed_settings(config, config.parent, agreed_of(config, token_ms=token_ms))
    assert start_node(config) == token_ms and matches_agreed_settings(load_settings(config))


def test_the_inherited_token_bounds_the_shortest_one(config: Path) -> None:
    store_agreed_settings(config.parent, agreed_of(config, token_ms=1000))
    config.write_text(f"token_min_ms = 2000\n{config.read_text()}")
    with pytest.raises(SettingsError, match="token_min_ms"):
        load_settings(config)
