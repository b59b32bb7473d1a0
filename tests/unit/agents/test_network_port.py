"""Tests of ocf:quorate:NetworkPort: which link state it reports to the cluster, and when."""

from __future__ import annotations

import errno
import os
import sys
import xml.etree.ElementTree as ElementTree
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from types import ModuleType
from typing import TextIO

import pytest

from tests import REPO_ROOT
from tests.messages import has_message

AGENT = REPO_ROOT / "agents/resource/quorate/NetworkPort"


class Port:
    """Runs the agent against a fake link.

    `links` holds the results of successive link checks, and the last one repeats. `told` collects the arguments for
    attrd_updater.
    """

    def __init__(self, agent: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
        self.agent, self._patch = agent, monkeypatch
        self.links, self.told, self.now = [True], list[str](), 100.0
        self.real_has_link = agent.has_link
        monkeypatch.setattr(
            agent, "has_link", lambda interface: self.links.pop(0) if len(self.links) > 1 else self.links[0]
        )
        monkeypatch.setattr(agent, "clock", lambda: self.now)
        monkeypatch.setattr(agent, "tell", lambda *words: self.told.append(" ".join(words)))

    def __call__(self, action: str, interface: str = "lo") -> int:
        self._patch.setenv("OCF_RESKEY_interface", interface)
        self._patch.setattr(sys, "argv", ["NetworkPort", action])
        code: int = self.agent.main()
        return code

    def refuse(self, *_: str) -> None:
        raise self.agent.Failure(1, "the manager is busy")

    def news(self) -> list[str]:
        updates, self.told = self.told, []
        return updates


@pytest.fixture
def port(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Port:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    loader = SourceFileLoader("network_port", str(AGENT))
    spec = spec_from_loader("network_port", loader)
    assert spec is not None
    agent = module_from_spec(spec)
    loader.exec_module(agent)
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path / "run"))
    return Port(agent, monkeypatch)


def test_only_changes_are_reported_to_the_cluster(port: Port) -> None:
    assert port("monitor") == 7 and port("stop") == 0 and not port.news()
    assert port("start") == 0 and port.news() == ["port-lo --update 1"]
    assert port("monitor") == 0 and not port.news()
    port.links = [False]
    assert port("monitor") == 0 and not port.news()
    port.now += 2
    assert port("monitor") == 0 and port.news() == ["port-lo --update 0"]
    assert port("monitor") == 0 and not port.news()
    port.links = [True]
    assert port("monitor") == 0 and port.news() == ["port-lo --update 1"]
    assert port("stop") == 0 and port.news() == ["port-lo --delete"] and port("monitor") == 7


def test_a_brief_link_loss_is_ignored(port: Port, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OCF_RESKEY_patience", "15")
    port("start")
    port.news()
    for link in (False, True, False, False):  # the wait restarts at each loss
        port.links = [link]
        port.now += 10
        assert port("monitor") == 0 and not port.news()
    port.now += 5
    assert port("monitor") == 0 and port.news() == ["port-lo --update 0"]
    monkeypatch.setenv("OCF_RESKEY_patience", "long")
    assert port("monitor") == 6


def test_a_brief_return_of_the_link_is_ignored(port: Port, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OCF_RESKEY_recovery", "3")
    port.links = [False]
    assert port("start") == 0 and port.news() == ["port-lo --update 0"]
    for link in (True, True, False, True, True):
        port.links = [link]
        port.now += 2
        assert port("monitor") == 0 and not port.news()
    port.now += 1
    assert port("monitor") == 0 and port.news() == ["port-lo --update 1"]


def test_a_deleted_attribute_is_restored(port: Port) -> None:
    port("start")
    port.news()
    port.now += 61
    assert port("monitor") == 0 and port.news() == ["port-lo --update 1"]


@pytest.mark.parametrize("interface, word", [("", "give the name"), ("a/b", "give the name")])
def test_an_invalid_interface_is_rejected(
    port: Port, interface: str, word: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert port("start", interface) == 6 and word in capsys.readouterr().err
    assert port("stop", interface) == 0 and not port.news()


def test_a_port_that_one_node_lacks_does_not_stop_the_others(port: Port, capsys: pytest.CaptureFixture[str]) -> None:
    """Exit code 6 would stop them, because it means an error in the configuration that all nodes share."""
    port.links = [False]
    assert port("validate-all", "no-such-0") == 6 and not port.news()
    assert port("start", "no-such-0") == 0 and port.news() == ["port-no-such-0 --update 0"]
    assert has_message(capsys.readouterr().err, "drill.no-card", name="no-such-0")


def test_a_refused_attribute_update_fails_neither_monitor_nor_stop(
    port: Port, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    port("start")
    port.news()
    with monkeypatch.context() as patch:
        patch.setattr(port.agent, "tell", port.refuse)
        port.now += 61
        assert port("monitor") == 0 and "busy; the next monitor tries again" in capsys.readouterr().err
        assert port("start") == 1
    assert port("monitor") == 0 and port.news() == ["port-lo --update 1"]
    monkeypatch.setattr(port.agent, "tell", port.refuse)
    assert port("stop") == 0 and "busy" in capsys.readouterr().err
    assert port("monitor") == 7


def test_a_full_disk_does_not_fail_the_monitor(
    port: Port, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Restarting a port deletes its attribute, which moves the storage sets."""

    def full(path: str, mode: str = "r") -> TextIO:
        if mode == "w":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return open(path, mode)

    port("start")
    monkeypatch.setattr(port.agent, "open", full, raising=False)
    port.links = [False]
    assert port("monitor") == 0 and "No space left on device; the next monitor tries again" in capsys.readouterr().err
    assert port("start") == 1 and "ocf-exit-reason:" in capsys.readouterr().err


def test_metadata_lists_the_actions_and_others_are_unimplemented(
    port: Port, capsys: pytest.CaptureFixture[str]
) -> None:
    assert port("meta-data") == 0
    root = ElementTree.fromstring(capsys.readouterr().out)
    assert {action.get("name") for action in root.iter("action")} == {
        "reload-agent",
        "start",
        "stop",
        "monitor",
        "meta-data",
        "validate-all",
    }
    assert port("nonsense") == 3


@pytest.mark.parametrize("path_part", ["/carrier", "/NetworkPort-"])
def test_a_shortage_is_neither_a_lost_link_nor_a_failure(
    port: Port, monkeypatch: pytest.MonkeyPatch, path_part: str
) -> None:
    def open_or_fail(path: str, mode: str = "r") -> TextIO:
        if path_part in path:
            raise OSError(errno.ENFILE, os.strerror(errno.ENFILE))
        return open(path, mode)

    port("start")
    port.news()
    monkeypatch.setenv("OCF_RESKEY_CRM_meta_interval", "1000")
    monkeypatch.setattr(port.agent, "has_link", port.real_has_link)
    monkeypatch.setattr(port.agent, "open", open_or_fail, raising=False)
    for _ in range(2):
        port.now += 5
        assert port("monitor") == 0 and port.news() == []


def test_a_start_waits_for_the_end_of_a_shortage(port: Port, monkeypatch: pytest.MonkeyPatch) -> None:
    errors = [OSError(errno.ENOMEM, os.strerror(errno.ENOMEM))]

    def has_link(_: str) -> bool:
        if errors:
            raise errors.pop()
        return True

    monkeypatch.setattr(port.agent, "has_link", has_link)
    assert port("start") == 0 and port.news() == ["port-lo --update 1"]
