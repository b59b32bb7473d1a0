"""The doctor names a port that the firewall blocks, with the command to open it, but no port that may be open."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping

import pytest

from quorate.diagnosis.doctor import MachineProblem, NetworkInterface, Severity, live
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.tools.doctor import firewall
from tests import build

CARDS = {"10.0.0.1": NetworkInterface(interface="eth0", network="10.0.0.0/24", underlying_nic="eth0")}
UFW = """*filter
:INPUT DROP [0:0]
:ufw-before-input - [0:0]
:ufw-not-local - [0:0]
:ufw-user-input - [0:0]
-A INPUT -j ufw-before-input
-A ufw-before-input -i lo -j ACCEPT
-A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-input -p udp -m udp --sport 67 --dport 68 -j ACCEPT
-A ufw-before-input -j ufw-not-local
-A ufw-before-input -j ufw-user-input
-A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN
-A ufw-not-local -m limit --limit 3/min -j LOG --log-prefix "[UFW BLOCK] "
-A ufw-not-local -j DROP
"""
ZONES = """table inet firewalld {
    chain public { tcp dport 22 ct state { new, untracked } accept; meta l4proto { icmp, ipv6-icmp } accept; reject; }
    chain internal { %s; reject; }
    chain filter_INPUT {
        type filter hook input priority 10; ct state { established, related } accept; ct status dnat accept; iifname "lo" accept;
        iifname "eth0" goto internal; goto public;
    }
}"""
OWN = """table inet filter {
    set peers { type ipv4_addr; elements = { 10.0.0.2 }; }
    chain input { type filter hook input priority 0; %s; }
}"""


def found(answers: Mapping[str, str], head: str = "") -> list[MachineProblem]:
    """Return the problems of the ports that a running cluster needs."""
    return [problem for problem in all_problems(answers, head) if "invite" not in in_words(problem.localized_message)]


def all_problems(answers: Mapping[str, str], head: str = "") -> list[MachineProblem]:
    settings = Settings.parse_bytes(build.settings_toml(head).encode(), "quorate.toml")
    return list(
        firewall.firewall_problems(settings, CARDS, lambda name, first, *_: answers.get(first, answers.get(name, "")))
    )


def listed(rules: str, *commands: str) -> dict[str, str]:
    """Return the rules as nft lists them, using a temporary network namespace."""
    if os.geteuid() != 0 or not shutil.which("nft"):
        pytest.skip("needs root and nft")
    script = " && ".join(("nft -f -", *commands, "nft --json list ruleset"))
    return {"nft": subprocess.check_output(["unshare", "--net", "sh", "-c", script], input=rules, text=True)}


@pytest.fixture(autouse=True)
def with_services(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(firewall, "_UFW_SERVICE_FILE", __file__)


def test_ufw_gets_the_name_of_a_default_port_and_the_number_of_another() -> None:
    link, console = found(
        {"iptables-save": UFW}, '[console]\nlisten = "0.0.0.0:8443"\nmetrics_listen = "127.0.0.1:9664"\n'
    )
    assert (link.lines, console.lines) == (("ufw allow quorate",), ("ufw allow 8443/tcp",))
    assert in_words(link.localized_message).startswith(
        "the firewall drops incoming traffic to UDP port 5405, which is for the heartbeats of link net0"
    )


@pytest.mark.parametrize(
    ("rule", "is_closed"),
    [
        ("-p udp -m udp --dport 5405 -m comment --comment \"'dapp_quorate'\" -j ACCEPT", False),
        ("-p udp -m multiport --dports 22,5404:5412 -j ACCEPT", False),
        ("-s 10.0.0.0/24 -j ACCEPT", False),
        ("-i eth+ -j ACCEPT", False),
        ("-m set --match-set peers src -j ACCEPT", False),
        ("-j NFQUEUE --queue-num 1", False),
        ("-p tcp -m tcp --dport 5405 -j ACCEPT", True),
        ("! -s 10.0.0.2/32 -j ACCEPT", True),
        ("-i eth1 -j ACCEPT", True),
        ("-m limit --limit 3/min -j DROP", True),
    ],
)
def test_a_port_closed_by_iptables_is_found(rule: str, is_closed: bool) -> None:
    assert bool(found({"iptables-save": f"{UFW}-A ufw-user-input {rule}\n"})) is is_closed


def test_firewalld_gets_the_zone_of_the_interface() -> None:
    zones = {
        "firewall-cmd": "internal\n  interfaces: eth0\npublic (default)\n  interfaces: eth1\n",
        "--get-services": "quorate ssh",
    }
    (problem,) = found(listed(ZONES % "tcp dport 5405 accept") | zones)
    assert problem.lines == tuple(
        f"firewall-cmd {option}--zone=internal --add-service=quorate" for option in ("", "--permanent ")
    )
    assert not found(listed(ZONES % "udp dport 5404-5412 accept") | zones)


def test_a_service_that_firewalld_has_not_loaded_is_not_advised() -> None:
    problems = all_problems(listed(ZONES % "tcp dport 22 accept") | {"--get-services": "ssh"})
    assert [problem.lines[0] for problem in problems] == ["firewall-cmd --add-port=5405/udp"]


def test_a_closed_port_for_invitations_is_only_advice() -> None:
    (problem,) = all_problems(listed(ZONES % "udp dport 5404-5412 accept"))  # as in the service `high-availability`
    assert problem.lines[0] == "firewall-cmd --add-port=5405/tcp"
    assert live._problem_finding(problem, "").severity is Severity.ADVICE


@pytest.mark.parametrize(
    ("rules", "is_closed"),
    [
        ("policy accept", False),
        ("policy drop", True),
        ("udp dport 5405 counter drop", True),
        ("udp dport 5405 limit rate 1/second drop", False),
        ("policy drop; tcp dport != 22 accept", True),
        ("policy drop; ip saddr @peers accept", False),
        ("policy drop; ip saddr != 10.0.0.0/24 accept", True),
        ("policy drop; ip6 saddr != ::1 accept", True),
        ("policy drop; meta mark 7 accept", False),
        ("policy drop; ct state vmap { established : accept, invalid : drop }", True),
        ("policy drop; udp dport vmap { 5405 : accept }", False),
    ],
)
def test_a_port_closed_by_nftables_is_found_and_the_remedy_opens_it(rules: str, is_closed: bool) -> None:
    problems = found(listed(OWN % rules))
    assert bool(problems) is is_closed
    assert not found(listed(OWN % rules, *(line for problem in problems for line in problem.lines)))


@pytest.mark.parametrize(
    "answers", [{}, {"nft": "[1"}, {"nft": '{"nftables": [{"chain": 3}]}'}, {"iptables-save": '-A X "'}]
)
def test_unreadable_rules_give_no_finding(answers: Mapping[str, str]) -> None:
    assert found(answers) == []
