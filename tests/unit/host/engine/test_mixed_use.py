"""Mismatched settings and Corosync configurations are refused with an explanation, at startup and at run time."""

from __future__ import annotations

import threading
from pathlib import Path

import msgspec
import pytest

from quorate.host.engine import corosync, corosync_process
from quorate.host.places import PlaceError
from quorate.model.settings import Settings, UdpLink
from quorate.model.settings import corosync as corosync_conf
from tests import build

TEXT = build.settings_toml('engine = "corosync"\ntoken_ms = 1000\n')
SETTINGS = Settings.parse(TEXT, "quorate.toml")
SOUND = {"totem.crypto_cipher": "aes256", "runtime.config.totem.token": 454, "runtime.config.totem.consensus": 546}


def start(conf: Path, text: str, monkeypatch: pytest.MonkeyPatch) -> str:
    """Return the error that `quorate run` gives before it starts anything."""
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(conf))
    conf.write_text(text)
    with pytest.raises(PlaceError) as caught:
        corosync_process.check_configuration(SETTINGS)
    return str(caught.value)


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        ("crypto_cipher: aes256", "crypto_cipher: none", "there is no encryption"),
        ("token: 454", "token: 200", "is shorter than the manager can tolerate"),
        ("cluster_name: test", "cluster_name: other", "quorate.toml says 'test'"),
        ("nodeid: 2", "nodeid: 5", "node n2 has nodeid 5, and 2 in quorate.toml"),
    ],
)
def test_a_node_does_not_start_on_a_file_that_does_not_fit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, before: str, after: str, said: str
) -> None:
    text = corosync_conf.format_conf(SETTINGS)
    assert before in text
    assert said in start(tmp_path / "corosync.conf", text.replace(before, after), monkeypatch)


def test_a_node_does_not_start_on_a_file_that_cannot_be_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf = tmp_path / "corosync.conf"
    assert start(conf, "totem {", monkeypatch) == f"{conf}, line 1: section totem is not closed; add a brace"


def test_a_node_does_not_start_without_file_or_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf = tmp_path / "corosync.conf"
    text = corosync_conf.format_conf(SETTINGS, key_file=str(tmp_path / "authkey"))
    assert "there is no key file" in start(conf, text, monkeypatch)
    conf.unlink()
    with pytest.raises(PlaceError, match="quorate init --engine corosync"):
        corosync_process.check_configuration(SETTINGS)


@pytest.mark.parametrize(
    ("changed", "codes"),
    [
        ({}, []),
        ({"totem.crypto_cipher": "none"}, ["conf.runs-open"]),
        ({"totem.crypto_cipher": ""}, ["conf.runs-open"]),
        ({"totem.crypto_cipher": "", "totem.secauth": "on"}, []),
        ({"runtime.config.totem.token": 100}, ["conf.runs-short"]),
    ],
)
def test_a_running_corosync_is_judged_by_its_map(changed: dict[str, str | int], codes: list[str]) -> None:
    assert [problem.code for problem in corosync_conf.check_running({**SOUND, **changed}, SETTINGS)] == codes


def test_a_change_that_corosync_cannot_reload_waits_for_its_next_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The change runs in a thread with a small stack."""
    conf = tmp_path / "corosync.conf"
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(conf))
    conf.write_text(corosync_conf.format_conf(SETTINGS))
    links = tuple(
        msgspec.structs.replace(link, port=6000 + link.number) for link in SETTINGS.links if isinstance(link, UdpLink)
    )
    change = corosync_process.ReconfigurationThread(
        SETTINGS, msgspec.structs.replace(SETTINGS, links=links), is_corosync_running=True
    )
    former = threading.stack_size(corosync.RECONFIGURATION_STACK_BYTES)
    try:
        change.start()
    finally:
        threading.stack_size(former)
    change.join()
    assert (
        change.problem.startswith("Corosync cannot give link ")
        and "mcastport: 6000" in corosync_process.pending_conf_path(conf).read_text()
    )


def test_the_digest_differs_between_engines() -> None:
    assert Settings.parse(TEXT.replace("corosync", "heartbeat"), "f").digest() != SETTINGS.digest()
