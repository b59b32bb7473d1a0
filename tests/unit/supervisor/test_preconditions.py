"""Each precondition on the upgrade pages has a check, which refuses, warns and stays silent where the page says so."""

from __future__ import annotations

import ipaddress
import re
from typing import Any

import msgspec
import pytest

from quorate.model.fencing.devices import AgentCapabilities, minimal_capabilities
from quorate.model.messages import protocol
from quorate.storage.commands.arguments import ExportProtocol
from quorate.supervisor.preconditions import table
from quorate.supervisor.preconditions.facts import UpgradeFacts
from tests import REPO_ROOT, build
from tests.build import meta, primitive
from tests.unit.storage.commands.configuration import with_set

REFUSED, WARNED, SILENT = {True}, {False}, set[bool]()
CHECKS = {**table.FROM_0_2, **table.FROM_0_1, **table.FROM_EARLY_0_1}
PAIR, WATCHDOG = "[quorum]\ntwo_node = true\n", '[watchdog]\ndevice = "/dev/watchdog"\n'
DISK = '[[arbiters]]\nname = "{0}"\nkind = "disk"\n[arbiters.options]\ndevice = "/dev/{0}"\n'
UNPROTECTED = {"stonith-enabled": "false", "two-nodes-without-defence": "refused"}
BY_WATCHDOG = {"have-watchdog": "true", "stonith-watchdog-timeout": "30s"}


def node_info(number: int, presence: str = "online", has_drills: bool = True) -> protocol.NodeInfo:
    is_up = presence == "online"
    return protocol.NodeInfo(
        id=number,
        name=f"n{number}",
        in_view=is_up,
        has_manager=is_up,
        synced=is_up,
        boot_id="b",
        feature_set="3",
        votes=1,
        presence=presence,
        supports_drills=has_drills,
    )


def cluster(
    resources: str = "", constraints: str = "", *, toml: str = "", nodes: int = 2, unlisted: str = "", **more: Any
) -> UpgradeFacts:
    """Build the facts. `unlisted` is the presence of a further node, which the CIB lacks."""
    infos = [*map(node_info, range(1, nodes + 1)), *([node_info(nodes + 1, unlisted)] if unlisted else [])]
    return UpgradeFacts(
        settings=build.settings(toml, nodes=len(infos)),
        status=protocol.StatusReply(serial=1, node="n1", nodes=tuple(infos)),
        cib=build.cib(resources, constraints, nodes=nodes, **more),
        now=0,
    )


def device(agent: str = "fence_apc", inside: str = "", id: str = "power", **values: str) -> str:
    return primitive(id, build.parameters(id, **values) + inside, f"stonith:{agent}")


def ban_by_rule(node: str) -> str:
    expression = f'<expression id="e" attribute="#uname" operation="eq" value="{node}"/>'
    return f'<rsc_location id="ban" rsc="power"><rule id="r" score="-INFINITY">{expression}</rule></rsc_location>'


def ban(subject: str) -> str:
    return f'<rsc_location id="ban" {subject} node="n1" score="-INFINITY"/>'


def levels(*entries: tuple[int, str]) -> str:
    elements = (
        f'<fencing-level id="l-{name}" target="n1" index="{index}" devices="{name}"/>' for index, name in entries
    )
    return f"<fencing-topology>{''.join(elements)}</fencing-topology>"


def clone(**values: object) -> str:
    return f'<clone id="copies">{meta("copies", **values)}{primitive("web")}</clone>'


def remote(timeout: str = "15s", inside: str = "") -> str:
    return primitive("r1", inside + build.operations(build.op("r1", timeout=timeout)), "ocf:pacemaker:remote")


def alert(second_host: str) -> str:
    sets = build.parameters("a", host="one") + build.parameters("b", host=second_host)
    return f'<alerts><alert id="duty" path="/bin/true">{sets}</alert></alerts>'


def custom(agent: AgentCapabilities, **values: str) -> UpgradeFacts:
    return msgspec.structs.replace(cluster(device("fence_own", **values)), custom_fence_agents={"fence_own": agent})


def export(silence: str) -> str:
    return primitive("lun", build.parameters("lun", client_silence=silence), "ocf:quorate:VolumeFront")


def nfs_without_clients() -> UpgradeFacts:
    address = ipaddress.ip_interface("10.0.0.11/24")
    cib = with_set(build.cib(), ("n1", "n2"), export=ExportProtocol.NFS, address=address)
    for group in cib.root.findall(".//group"):
        group[:] = [member for member in group if member.get("type") != "NfsClients"]
    return msgspec.structs.replace(cluster(), cib=cib)


DATA = primitive("data", agent="ocf:heartbeat:Filesystem")
RELAXED = f"<rsc_defaults>{meta('defaults', requires='quorum')}</rsc_defaults>"
STOPPED, TRUSTED = meta("other", target_role="Stopped"), meta("trust", remote_trusted="true")
CASES = {
    "device-bans": [
        (REFUSED, cluster(device(), ban_by_rule("n1"))),
        (REFUSED, cluster(device(), ban('rsc-pattern="^pow"'))),
        (REFUSED, cluster(f'<group id="all">{device()}</group>', ban('rsc="all"'))),
        (WARNED, cluster(device(), ban_by_rule("n1"), toml=WATCHDOG + DISK.format("a"))),
        (SILENT, cluster(device(pcmk_host_list="n1"), ban_by_rule("n1"))),
        (SILENT, cluster(device(), ban_by_rule("n1"), nodes=3)),
        (SILENT, cluster(device() + device(id="spare"), ban_by_rule("n1"))),
        (SILENT, cluster(device(), ban('rsc="power"'))),
        (SILENT, cluster(device(), ban_by_rule("n1"), options={"stonith-enabled": "false"})),
    ],
    "device-role": [
        (REFUSED, cluster(primitive("other", STOPPED) + device(inside='<meta_attributes id-ref="other-meta"/>'))),
        (SILENT, cluster(device(inside=STOPPED))),
        (SILENT, cluster(f'<group id="all">{STOPPED}{device()}</group>')),
    ],
    "device-parameters": [
        (REFUSED, cluster(device(ip="one", inside=build.parameters("later", ip="two")))),
        (WARNED, cluster(device(password="hidden", inside=build.parameters("later", password="hidden too")))),
        (WARNED, cluster(f'<group id="all">{build.parameters("all", pcmk_delay_base="20s")}{device()}</group>')),
        (SILENT, cluster(device(ip="one", inside=build.parameters("later", ip="one", ssl="1")))),
    ],
    "fixed-target": [
        (REFUSED, cluster(device(plug="1", pcmk_host_map="n1:1;n2:2"))),
        (REFUSED, cluster(device(plug="1", pcmk_host_map="n2:2"))),
        (REFUSED, cluster(device(plug="n1"))),
        (REFUSED, cluster(device("fence_kdump", nodename="n1"))),
        (WARNED, cluster(device("fence_pve", nodename="host"))),
        (SILENT, cluster(device(plug="1", pcmk_host_list="n1"))),
        (SILENT, cluster(device(plug="n1"), ban('rsc="power"'))),
        (SILENT, cluster(device(plug="dynamic"))),
    ],
    "merged-levels": [
        (REFUSED, cluster(device(), sections=levels((1, "power"), (1, "gone")))),
        (WARNED, cluster(device() + device(id="second"), sections=levels((1, "power"), (1, "second")))),
        (SILENT, cluster(device(), sections=levels((1, "power"), (2, "gone")))),
    ],
    "unlisted-node": [
        (REFUSED, cluster(device(), unlisted="unseen")),
        (WARNED, cluster(device(), unlisted="left")),
        (SILENT, cluster(device(), unlisted="unseen", options={"startup-fencing": "false"})),
    ],
    "limited-clone": [
        (REFUSED, cluster(clone(clone_max=1), options=UNPROTECTED)),
        (WARNED, cluster(clone(clone_max=1, target_role="Stopped"), options=UNPROTECTED)),
        (SILENT, cluster(clone(clone_max=2) + DATA, options=UNPROTECTED)),
        (SILENT, cluster(clone(clone_max=1, promotable="true"), options=UNPROTECTED)),
        (SILENT, cluster(clone(clone_max=1), options=UNPROTECTED | {"two-nodes-without-defence": "accepted"})),
    ],
    "alarm-watchdog": [(REFUSED, msgspec.structs.replace(cluster(toml=WATCHDOG), is_watchdog_alarm_only=True))],
    "storage-fencing": [
        (WARNED, cluster(device("fence_scsi"))),
        (WARNED, custom(AgentCapabilities(unfences_on_join=True))),
        (SILENT, cluster(device("fence_scsi"), options={"stonith-action": "off"})),
        (SILENT, cluster(device("fence_scsi", pcmk_reboot_action="off"))),
    ],
    "custom-agent": [
        (WARNED, custom(AgentCapabilities(actions=frozenset({"on", "off"})))),
        (WARNED, custom(minimal_capabilities("no metadata"))),
        (SILENT, custom(minimal_capabilities("no metadata"), pcmk_reboot_action="reboot")),
        (SILENT, custom(AgentCapabilities(actions=frozenset({"reboot"})))),
    ],
    "cycle-method": [
        (WARNED, cluster(device("fence_ipmilan", method="cycle"))),
        (SILENT, cluster(device("fence_rcd_serial", method="cycle"))),
    ],
    "short-delay": [
        (WARNED, cluster(device(pcmk_delay_base="n1:12s"), toml=PAIR)),
        (SILENT, cluster(device(pcmk_delay_base="n1:20s;n2:1s"), toml=PAIR)),
        (SILENT, cluster(device(pcmk_delay_base="5s"), nodes=3)),
    ],
    "several-disks": [
        (WARNED, cluster(device("fence_quorate_disk"), toml=WATCHDOG + "".join(map(DISK.format, "abc")), nodes=4)),
        (SILENT, cluster(device("fence_quorate_disk"), toml=WATCHDOG + DISK.format("a"))),
    ],
    "remote-timeout": [(WARNED, cluster(remote("60s"))), (SILENT, cluster(remote()))],
    "remote-trust": [
        (WARNED, cluster(f'<group id="all">{TRUSTED}{remote()}</group>')),
        (SILENT, cluster(remote(inside=TRUSTED))),
    ],
    "alert-values": [(WARNED, cluster(sections=alert("two"))), (SILENT, cluster(sections=alert("one")))],
    "missing-watchdog": [
        (REFUSED, cluster(nodes=3, options=BY_WATCHDOG)),
        (WARNED, cluster(device(), nodes=3, options=BY_WATCHDOG)),
        (SILENT, cluster(nodes=3, options=BY_WATCHDOG, toml=WATCHDOG)),
    ],
    "relaxed-requires": [
        (REFUSED, cluster(DATA, sections=RELAXED)),
        (REFUSED, cluster(clone(promotable="true", requires="nothing"))),
        (WARNED, cluster(primitive("web"), sections=RELAXED)),
        (SILENT, cluster(device(), sections=RELAXED)),
        (SILENT, cluster(DATA, sections=RELAXED, options=UNPROTECTED)),
    ],
    "client-silence": [(WARNED, cluster(export("20"))), (SILENT, cluster(export("6")))],
    "agent-owner": [(WARNED, msgspec.structs.replace(cluster(), foreign_agents={"ocf:own:db": "anybody can write"}))],
    "ineffective-agent": [
        (REFUSED, cluster(device("fence_sbd"))),
        (WARNED, cluster(device("fence_sbd") + device(id="second"))),
        (WARNED, cluster(device("fence_scsi"))),
    ],
    "bundle-image": [(WARNED, cluster(f'<bundle id="box"><podman image="i"/>{primitive("web")}</bundle>'))],
    "acl-roles": [(WARNED, cluster(sections='<acls><acl_role id="reader"/></acls>', options={"enable-acl": "true"}))],
    "nfs-clients": [(WARNED, nfs_without_clients())],
}


@pytest.mark.parametrize(
    ("heading", "checks"),
    [
        ("Upgrade from 0.2.0", table.FROM_0_2),
        ("Upgrade from 0.1.0", table.FROM_0_1),
        ("Upgrade from 8512d10f", table.FROM_EARLY_0_1),
    ],
)
def test_the_page_lists_the_checks_and_which_refuse(heading: str, checks: table.Checks) -> None:
    section = (
        (REPO_ROOT / "docs/operate/upgrade.md").read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    )
    rows = re.findall(r"^\|([^|]*)\|.*\|(.*)\|$", section, re.MULTILINE)[2:]
    assert {name.strip(" `"): bool(refusal.strip()) for name, refusal in rows} == {
        name: any(outcome == REFUSED for outcome, _ in CASES[name]) for name in checks
    }


@pytest.mark.parametrize("name", CHECKS)
def test_a_check_refuses_only_harm(name: str) -> None:
    assert any(outcome for outcome, _ in CASES[name])
    cases = [*CASES[name], (SILENT, cluster(device(pcmk_host_map="n1:1;n2:2") + DATA, toml=PAIR))]
    results = [list(CHECKS[name](facts)) for _, facts in cases]
    assert [{violation.is_harmful for violation in result} for result in results] == [outcome for outcome, _ in cases]
    assert "hidden" not in repr(results)


def test_the_running_version_selects_the_checks() -> None:
    early = protocol.StatusReply(serial=1, node="n1", nodes=(node_info(1, has_drills=False), node_info(2)))
    assert table.select_checks("0.1.0", early) == CHECKS
    assert table.select_checks("0.1.0", cluster().status) == {**table.FROM_0_1, **table.FROM_0_2}
    assert table.select_checks("0.2.0+gcea87e14", early) == table.FROM_0_2
    assert table.select_checks("0.3.0+g1a2b3c4d", early) == table.select_checks("0.20.0", early) == {}
