"""The shell refuses a parameter that would stop a virtual IP, or that its agent would ignore."""

from __future__ import annotations

import pytest

from .shells import ADDRESS_AGENTS, Shell, install_agents


@pytest.fixture
def pair(shell: Shell) -> Shell:
    install_agents(shell.agents, ADDRESS_AGENTS)
    done = shell.configure(
        "primitive vip ocf:quorate:address params ip=10.0.0.100",
        "primitive shared ocf:quorate:SharedAddress params ip=10.0.0.101",
        "commit",
    )
    assert done.code == 0, done.err
    return shell


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("configure primitive more ocf:quorate:address params ip=10.0.0.300", "10.0.0.300"),
        ("resource param vip set probe flase", "flase"),
        ("resource param vip set cidr_netmask 42", "42"),
        ("resource param shared set clusterip_hash sourceip", "set `hash`"),
    ],
)
def test_a_bad_parameter_changes_nothing(pair: Shell, command: str, reason: str) -> None:
    before = pair.path.read_text()
    done = pair.run(*command.split())
    assert (done.code, done.text) == (1, before) and reason in done.err


def test_good_values_are_set_and_forced_mistakes_can_be_corrected(pair: Shell) -> None:
    for command in (
        "resource param vip set probe false",
        "resource param shared set hash sourceip",
        "-F resource param vip set probe flase",
        "-F resource param vip set cidr_netmask 42",
        "resource param vip set cidr_netmask 24",
        "resource param vip set probe true",
    ):
        done = pair.run(*command.split())
        assert done.code == 0, done.err
    assert done.configuration.xpath("//primitive[@id='vip']//@value") == ["10.0.0.100", "true", "24"]
