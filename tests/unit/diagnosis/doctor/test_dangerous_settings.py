"""Tests that the doctor and a commit name devices for the same machine, and data that does not wait for fencing."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import Severity, examine_cluster, format_dangerous_settings
from quorate.model.cib import Cib
from quorate.tools.shell.agents import AgentRegistry
from quorate.tools.shell.checks import check_configuration
from tests.build import NOW, cib, clone, device, meta, primitive

from .clusters import facts


def two(agent: str, first: dict[str, object], second: dict[str, object], other_agent: str = "") -> Cib:
    return cib(
        device("a", agent, "", **{"pcmk_host_list": "n1", **first})
        + device("b", other_agent or agent, "", **{"pcmk_host_list": "n2", **second})
    )


def with_default(resources: str, requires: str = "quorum") -> Cib:
    return cib(POWER + resources, sections=f"<rsc_defaults>{meta('defaults', requires=requires)}</rsc_defaults>")


IPMI, DISK, POWER = "fence_ipmilan", "ocf:heartbeat:Filesystem", device("power", pcmk_host_list="n1 n2")
LEVELS = "".join(f'<fencing-level id="l{n}" target="n{n}" index="1" devices="d{n}"/>' for n in (1, 2))
SAME_MACHINE = {
    "a copy": two(IPMI, {"ip": "bmc"}, {"ip": "bmc", "username": "other"}),
    "another spelling": two(IPMI, {"ip": "bmc", "ipport": 623}, {"ipaddr": "BMC"}, "fence_redfish"),
    "a plug": two("fence_apc", {"ip": "pdu", "plug": 2}, {"ip": "pdu", "pcmk_host_map": "n2:2"}),
    "a virtual machine": two("fence_xvm", {"port": "vm1"}, {"port": "vm1"}),
    "one map": cib(device("a", "fence_apc", ip="pdu", pcmk_host_map="n1:1;n2:1")),
    "levels": cib(
        device("d1", IPMI, ip="bmc") + device("d2", IPMI, ip="bmc"),
        sections=f"<fencing-topology>{LEVELS}</fencing-topology>",
    ),
}
UNFENCED_DATA = {
    "its own": cib(POWER + primitive("data", meta("data", requires="Nothing"), DISK)),
    "a default": with_default(primitive("data", agent=DISK)),
    "a promotable clone": cib(POWER + clone("c", primitive("data"), promotable="true", requires="quorum")),
}
SAFE = {
    "two addresses": two(IPMI, {"ip": "bmc1"}, {"ip": "bmc2"}),
    "two ports": two(IPMI, {"ip": "host", "ipport": 6231}, {"ip": "host", "ipport": 6232}),
    "two blades": two(IPMI, {"ip": "bmc", "target": "0x82"}, {"ip": "bmc", "target": "0x84"}),
    "two systems": two("fence_redfish", {"ip": "bmc", "systems-uri": "/1"}, {"ip": "bmc", "systems-uri": "/2"}),
    "secret addresses": two(IPMI, {"ip": "lrm://"}, {"ip": "lrm://"}),
    "two ways to one node": two(IPMI, {"ip": "bmc"}, {"ip": "bmc", "pcmk_host_list": "N1 n1.example"}),
    "fixed plugs in levels": cib(
        device("d1", "fence_xvm", port="a") + device("d2", "fence_xvm", port="b"),
        sections=f"<fencing-topology>{LEVELS}</fencing-topology>",
    ),
    "one hypervisor": two("fence_virsh", {"ip": "host"}, {"ip": "host"}),
    "two PDUs": two("fence_apc", {"ip": "pdu1", "plug": 1}, {"ip": "pdu2", "plug": 1}),
    "no data": with_default(primitive("web") + primitive("far", agent="ocf:pacemaker:remote")),
    "an overridden default": with_default(primitive("data", meta("data", requires="fencing"), DISK)),
}


@pytest.mark.parametrize("case", [*SAME_MACHINE, *UNFENCED_DATA])
def test_the_doctor_says_unsafe_and_a_commit_warns(case: str) -> None:
    configuration = (SAME_MACHINE | UNFENCED_DATA)[case]
    code = "same-machine" if case in SAME_MACHINE else "data-without-fencing"
    findings = examine_cluster(facts(configuration=configuration)).findings
    assert [finding.severity for finding in findings if finding.code == code] == [Severity.UNSAFE]
    (text,) = format_dangerous_settings(configuration, NOW)
    assert text in [finding.text for finding in check_configuration(configuration, (), AgentRegistry({}), NOW)]


@pytest.mark.parametrize("case", SAFE)
def test_a_similar_but_safe_configuration_is_not_named(case: str) -> None:
    assert format_dangerous_settings(SAFE[case], NOW) == []


def test_a_fixed_plug_needs_a_host_list() -> None:
    (text,) = format_dangerous_settings(cib(device("a", "fence_virsh", ip="host", plug="n1")), NOW)
    assert "does not say which" in text
