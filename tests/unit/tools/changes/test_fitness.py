"""Tests, on loopback, of how a node checks proposed settings before it gets them."""

import os
import socket

import pytest

from quorate.base import locations
from quorate.model.files import authkey
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import (
    add_arbiter,
    add_link,
    add_node,
    change_engine,
    change_link,
    remove_node,
)
from quorate.tools.changes.fitness import check_proposed_settings, is_port_held_by_node
from quorate.tools.setup import corosync
from tests.ports import free_port


@pytest.fixture
def home(tmp_path):
    """Return the directory of node n2, with its settings and a key."""
    key = tmp_path / "authkey"
    key.write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=b"s" * 32)]))
    key.chmod(0o600)
    (tmp_path / "quorate.toml").write_text(
        f"""
cluster = "demo"
node = "n2"
key_file = "{key}"
state_dir = "{tmp_path}/state"
run_dir = "{tmp_path}/run"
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
port = {free_port()}
addresses = {{ n1 = "127.0.0.1", n2 = "127.0.0.2" }}
"""
    )
    return tmp_path


def present(home) -> AgreedSettings:
    return AgreedSettings.from_settings(Settings.parse((home / "quorate.toml").read_text(), ""))


def test_only_what_is_new_here_is_tried(home):
    agreed = present(home)
    port = agreed.links[0].port
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as engine:  # this node's own engine
        engine.bind(("127.0.0.2", port))
        result = check_proposed_settings(home / "quorate.toml", add_node(agreed, "n3", ["127.0.0.3"]))
        assert (result.objections, result.warnings, result.file_settings) == ((), (), agreed)
        assert len(result.key_fingerprints) == 1 and result.wall_ms
        busy = check_proposed_settings(
            home / "quorate.toml",
            add_link(agreed, "net1", {"n1": "127.0.0.9", "n2": "127.0.0.2"}, {"port": str(port + 1)}),
        )
        assert busy.objections == ()
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
            other.bind(("127.0.0.2", 0))
            taken = str(other.getsockname()[1])
            result = check_proposed_settings(home / "quorate.toml", change_link(agreed, "net0", {}, {"port": taken}))
            assert f"link net0: port {taken} of 127.0.0.2 is in use by another program" in result.objections[0]


@pytest.mark.parametrize(
    ("family", "own", "address"),
    [("AF_INET", "127.0.0.2", "127.0.0.2"), ("AF_INET6", "::1", "::1"), ("AF_INET", "", "127.0.0.2")],
)
def test_a_former_port_is_still_this_nodes(home, family, own, address):
    """After two changes in a row the engine still has the port open, but no file names it."""
    settings = Settings.parse((home / "quorate.toml").read_text(), "")
    with socket.socket(getattr(socket, family), socket.SOCK_DGRAM) as engine:
        engine.bind((own, 0))
        port = engine.getsockname()[1]
        assert not is_port_held_by_node(settings, address, port)
        (home / "run").mkdir()
        (home / "run" / "supervisor.lock").write_text(f"{os.getppid()}\n")
        assert is_port_held_by_node(settings, address, port)
    assert is_port_held_by_node(settings, address, port)  # the port was closed after it was found in use


def test_an_address_that_is_not_here(home):
    moved = change_link(present(home), "net0", {"n2": "192.0.2.7"}, {})
    assert (
        "link net0: 192.0.2.7 is not an address of this machine"
        in check_proposed_settings(home / "quorate.toml", moved).objections[0]
    )
    other = change_link(present(home), "net0", {"n1": "192.0.2.7"}, {})
    assert check_proposed_settings(home / "quorate.toml", other).objections == ()


def test_a_node_that_is_being_removed_has_no_objections(home):
    assert check_proposed_settings(home / "quorate.toml", remove_node(present(home), "n2")).objections == ()


def test_a_new_arbiter_is_asked_by_each_node(home):
    options = {"url": f"http://127.0.0.1:{free_port()}", "token_file": "/nowhere/token", "insecure": "true"}
    result = check_proposed_settings(home / "quorate.toml", add_arbiter(present(home), "office", "lock", options))
    assert result.objections == () and result.warnings[0].startswith("arbiter office: ")


def test_no_key_and_no_configuration(home):
    (home / "authkey").unlink()
    agreed = present(home)
    assert "there is no key file" in check_proposed_settings(home / "quorate.toml", agreed).objections[0]
    (home / "quorate.toml").write_text("cluster = 5\n")
    result = check_proposed_settings(home / "quorate.toml", agreed)
    assert result.file_settings is None and result.objections[0].startswith("its configuration cannot be used: ")


def test_another_engine_needs_its_program_file_and_key(home, monkeypatch):
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(home / "corosync.conf"))
    monkeypatch.setattr(locations, "is_corosync_running", lambda: False)
    monkeypatch.setattr(locations, "corosync_program", lambda: "/usr/sbin/corosync")
    config, wanted = home / "quorate.toml", change_engine(present(home), "corosync")
    assert check_proposed_settings(config, wanted).objections == (
        f"{home}/corosync.conf: there is no such file; `quorate engine corosync --files` writes Corosync's file and key for all nodes",
    )
    assert corosync.write_corosync_files(wanted.apply_to(Settings.parse(config.read_text(), "")), None, False) == 0
    result = check_proposed_settings(config, wanted)
    assert (result.objections, len(result.key_fingerprints)) == ((), 1)
    assert result.key_fingerprints != check_proposed_settings(config, present(home)).key_fingerprints
    monkeypatch.setattr(locations, "is_corosync_running", lambda: True)
    assert (
        "Corosync is already running here, but not for this cluster"
        in check_proposed_settings(config, wanted).objections[0]
    )


def test_a_read_only_file_vetoes_a_change_that_it_lacks(home, monkeypatch):
    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)
    config, settings = home / "quorate.toml", present(home)
    assert not check_proposed_settings(config, settings).objections
    (objection,) = check_proposed_settings(config, remove_node(settings, "n1")).objections
    assert "cannot be rewritten" in objection
