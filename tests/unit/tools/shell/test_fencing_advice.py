"""On a cluster without a fence device, the shell's advice works as typed, and data is never declared harmless."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.interactive import complete
from quorate.tools.shell.navigator import Navigator
from quorate.tools.shell.session import Session
from tests.unit.tools.apply.desk import Desk, document

from .shells import ADDRESS_AGENTS, install_agents

MONITOR = "op monitor interval=10s"
HARMLESS = "meta overlap=harmless"


@pytest.fixture
def desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Desk:
    desk = Desk(tmp_path, monkeypatch)
    install_agents(desk.shell.agents, ADDRESS_AGENTS)
    return desk


def advised_commands(text: str) -> list[list[str]]:
    return [shlex.split(line)[1:] for line in text.splitlines() if line.startswith("    crm ")]


@pytest.mark.parametrize(
    "definition, agent",
    [
        ("IPaddr2 params ip=10.0.0.100 cidr_netmask=24", "address"),
        ("IPaddr2 params ip=10.0.0.100 lvs_support=true", "IPaddr2"),
        ("""Dummy params fake="it's a $b" meta priority=3""", "Dummy"),
    ],
)
def test_the_advised_command_starts_the_service(desk: Desk, definition: str, agent: str) -> None:
    refused = desk.shell.run("configure", "primitive", "x", *shlex.split(f"{definition} {MONITOR}"))
    assert refused.code == 1 and refused.err.count("no fence device") == 1
    assert "docs/recipes/no-fence-device.md" in refused.err and "stonith-enabled" not in refused.err
    (command,) = advised_commands(refused.err)
    done = desk.shell.run(*command)
    assert (done.code, done.out, done.err, done.find(".//primitive").get("type")) == (0, "", "", agent)
    assert "fake" not in definition or done.find(".//nvpair[@name='fake']").get("value") == "it's a $b"
    desk.settle()
    assert "is running on" in desk.shell.run("resource", "status", "x").out


def test_an_existing_service_gets_a_command_for_its_meta_attribute(desk: Desk) -> None:
    desk.shell.run("-F", "configure", "primitive", "old", "Dummy")
    (command,) = advised_commands(desk.shell.configure(f"primitive x Dummy {HARMLESS} {MONITOR}").err)
    assert desk.shell.run(*command).code == 0
    assert desk.shell.configure(f"primitive x Dummy {HARMLESS} {MONITOR}").code == 0


@pytest.mark.parametrize(
    "lines",
    [["primitive x Filesystem"], ["primitive x ocf:pacemaker:Stateful", "clone c x meta promotable=true"]],
)
def test_data_is_neither_advised_nor_allowed_to_be_harmless(desk: Desk, lines: list[str]) -> None:
    refused = desk.shell.configure(*lines)
    assert refused.code == 1 and "harmless" not in refused.err and "a watchdog" in refused.err
    assert desk.shell.configure("property stonith-enabled=false").code == 0
    declared = [f"{lines[0]} {HARMLESS}", *lines[1:]]
    message = "overlap=harmless does not apply to x"
    refused = desk.shell.configure(*declared)
    assert refused.code == 1 and message in refused.err
    assert message in desk.refused(document("\n".join(declared) + "\n"))
    before = desk.shell.configure(*lines).text
    refused = desk.shell.run("resource", "meta", "x", "set", "overlap", "harmless")
    assert (refused.code, refused.text) == (1, before) and message in refused.err
    assert desk.shell.run("-F", "resource", "meta", "x", "set", "overlap", "harmless").code == 0
    call, _, err = capturing_invocation("crm_verify", "-LV", environ=desk.shell.environ)
    assert pacemaker_commands.execute(call) == 78 and message in err.getvalue()


def test_a_secret_is_not_repeated_in_the_advice(desk: Desk) -> None:
    refused = desk.shell.configure("primitive x Dummy params password=hunter2")
    assert "hunter2" not in refused.err and "add `meta overlap=harmless` to x" in refused.err


def test_harmless_services_commit_without_a_word(desk: Desk) -> None:
    for lines in (
        [f"primitive vip ocf:quorate:address params ip=10.0.0.100 {HARMLESS} {MONITOR}"],
        [f"primitive web Dummy {HARMLESS} {MONITOR}"],
        ["group site vip web"],
        [f"primitive one Dummy {MONITOR}", f"primitive two Dummy {MONITOR}", f"group both one two {HARMLESS}"],
    ):
        done = desk.shell.configure(*lines)
        assert (done.code, done.out, done.err) == (0, "", "")


@pytest.mark.parametrize(
    "text, word",
    [
        ("configure primitive x Dummy meta overlap=", "overlap=harmless"),
        ("configure group g x meta overl", "overlap="),
        ("configure clone c x meta overlap=", "overlap=harmless"),
        ("resource meta x set overl", "overlap"),
    ],
)
def test_completion_knows_the_attribute(desk: Desk, text: str, word: str) -> None:
    call, _, _ = capturing_invocation("crm", environ=desk.shell.environ)
    assert word in complete(Navigator(Session(call, execute=pacemaker_commands.execute)), text)


def test_the_description_of_the_address_agent_names_the_attribute(desk: Desk) -> None:
    assert "overlap=harmless" in desk.shell.run("ra", "info", "ocf:quorate:address").out
