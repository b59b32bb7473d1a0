"""Tests of what the doctor checks on each node for the steps that only a failover takes."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib
from quorate.model.words import in_words
from quorate.tools.commands import agents
from quorate.tools.doctor import failover_needs
from quorate.tools.failure import CommandFailed, Exit

METADATA = """<resource-agent name="fence_serial"><parameters>
<parameter name="ipmitool_path"><content type="string" default="/bin/sh"/></parameter>
<parameter name="ssh_path"><content type="string" default="/absent/ssh"/></parameter>
<parameter name="sudo_path"><content type="string" default="/absent/sudo"/></parameter>
<parameter name="api_path"><content type="string" default="/rest"/></parameter>
</parameters><actions/></resource-agent>"""
WITNESS = Arbiter(name="third", kind="witness", options={"url": "https://Witness.example.net:5482"})


def primitive(agent: str = 'class="stonith" type="fence_serial"', **parameters: str) -> str:
    pairs = "".join(f'<nvpair id="r-{name}" name="{name}" value="{value}"/>' for name, value in parameters.items())
    return f'<primitive id="r" {agent}><instance_attributes id="r-a">{pairs}</instance_attributes></primitive>'


@pytest.fixture
def examine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a function that gives the code and the text of each problem of n2."""
    (tmp_path / "hosts").write_text("10.0.9.1 BMC1 # bmc2\n")
    monkeypatch.setattr(failover_needs, "HOSTS_FILE", str(tmp_path / "hosts"))
    monkeypatch.setattr(failover_needs, "RESOLVER_FILE", str(tmp_path / "resolv.conf"))
    monkeypatch.setattr(agents, "metadata", lambda *_: METADATA)
    settings: Any = SimpleNamespace(
        node="n2",
        nodes=[SimpleNamespace(name="n1"), SimpleNamespace(name="n2")],
        links=[SimpleNamespace(addresses={"n1": "10.0.0.1", "n2": "10.0.0.2"})],
        arbiters=[WITNESS],
        state_dir=str(tmp_path),
    )

    def run(resources: str = "", constraints: str = "", alerts: str = "") -> list[tuple[str, str]]:
        cib = Cib.parse(
            '<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>'
            '<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>'
            f"<resources>{resources}</resources><constraints>{constraints}</constraints><alerts>{alerts}</alerts>"
            "</configuration><status/></cib>".encode()
        )
        problems = failover_needs.find_failover_problems(cib, settings, 0, {}, [])
        return [(problem.code, in_words(problem.localized_message)) for problem in problems]

    return run


@pytest.mark.parametrize(
    ("device", "text"),
    [
        (primitive('class="stonith" type="fence_absent"'), "fence_absent is not installed"),
        (primitive(ipmitool_path="/absent/ipmitool"), "/absent/ipmitool (ipmitool_path) does not exist"),
        (primitive(ssh="1"), "/absent/ssh (ssh_path) does not exist"),
        (primitive(telnet_path="/absent/telnet"), "/absent/telnet (telnet_path) does not exist"),
        (primitive(use_sudo="true"), "/absent/sudo (sudo_path) does not exist"),
        (primitive(identity_file="/etc"), "/etc (identity_file) is a directory"),
        (primitive(password_script="/etc/passwd hunter2"), "/etc/passwd (password_script) is not executable"),
        (primitive(password="lrm://"), "lacks the secret value of password"),
    ],
)
def test_what_a_device_lacks_is_named(examine: Any, device: str, text: str) -> None:
    ((code, message),) = examine(device)
    assert code == "failover-lacks" and text in message and "hunter2" not in message


def test_an_agent_that_cannot_run_is_named(examine: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> str:
        raise CommandFailed(Exit.ERROR, "No module named 'pycurl'")

    monkeypatch.setattr(agents, "metadata", fail)
    ((_, message),) = examine(primitive())
    assert "pycurl" in message


def test_a_complete_device_has_no_problem(examine: Any, tmp_path: Path) -> None:
    (tmp_path / "secrets/r").mkdir(parents=True)
    (tmp_path / "secrets/r/password").touch()
    assert examine(primitive(password="lrm://", identity_file="/etc/passwd", password_script="echo x")) == []


def test_a_device_that_this_node_would_not_run_is_left_out(examine: Any) -> None:
    ban = '<rsc_location id="ban" rsc="r" node="n2" score="-INFINITY"/>'
    assert examine(primitive(ssh="1", ip="bmc2", pcmk_host_list="n2")) == examine(primitive(ssh="1"), ban) == []
    assert examine(primitive('class="stonith" type="fence_watchdog"')) == []


@pytest.mark.parametrize("address", ["bmc1", "10.0.9.2", "fd00::2", "[fd00::2]", "https://10.0.9.2:443/x", ""])
def test_an_address_or_a_local_name_needs_no_name_server(examine: Any, address: str) -> None:
    assert examine(primitive(ip=address)) == []


@pytest.mark.parametrize(
    ("server", "code"),
    [("10.0.0.53", "name-needs-dns"), ("10.0.0.1", "name-server-on-node"), ("10.0.0.9", "name-server-on-node")],
)
@pytest.mark.parametrize(
    "resource",
    [
        primitive(ipaddr="bmc2"),
        primitive('class="ocf" provider="quorate" type="lock"', url="https://bmc2:5480"),
        primitive('class="stonith" type="fence_quorate_witness"', url="https://bmc2:5482"),
    ],
)
def test_another_name_does(examine: Any, tmp_path: Path, server: str, code: str, resource: str) -> None:
    (tmp_path / "resolv.conf").write_text(f"search x\nnameserver {server}\n")
    virtual_ip = primitive('class="ocf" provider="heartbeat" type="IPaddr2"', ip="10.0.0.9").replace('id="r', 'id="v')
    ((found_code, message),) = examine(resource + virtual_ip)
    assert found_code == code and "bmc2" in message


def test_the_witness_that_is_an_arbiter_needs_no_name_server(examine: Any) -> None:
    agent = 'class="stonith" type="fence_quorate_witness"'
    assert examine(primitive(agent, url="https://witness.example.net:5482")) == []


def test_a_missing_alert_agent_is_named(examine: Any) -> None:
    alerts = '<alert id="a" path="/absent/page"/><alert id="b" path="mail"/><alert id="c" path="/bin/sh"/>'
    ((code, message),) = examine(alerts=alerts)
    assert code == "failover-lacks" and "/absent/page does not exist" in message
