"""A healthy two-node cluster for the doctor's tests, and builders for introducing defects into it."""

from __future__ import annotations

import re

import msgspec

from quorate.diagnosis.doctor import DoctorDiagnosis, DoctorFacts, RunningClusterFacts, examine_cluster
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.state.fencings import FencingAttempts
from tests import build
from tests.build import device, op, operations, parameters, primitive

NOW = 1_800_000_000
DAY = 86_400

SETTINGS = """
cluster = "demo"
node = "n1"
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
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
[[links]]
name = "net1"
kind = "udp"
addresses = { n1 = "10.0.1.1", n2 = "10.0.1.2" }
"""
THIRD = '[[nodes]]\nname = "n3"\nid = 3\n'
LOCK = """
[[arbiters]]
name = "office"
kind = "lock"
[arbiters.options]
url = "https://192.0.2.9:7410"
token_file = "/etc/quorate/lock-token"
"""
DISK = '[[arbiters]]\nname = "disk"\nkind = "disk"\n[arbiters.options]\ndevice = "/dev/sdz"\n'
GATEWAY = '[[arbiters]]\nname = "gateway"\nkind = "reference"\n[arbiters.options]\naddresses = "192.0.2.1"\n'
DELAY = '[[arbiters]]\nname = "later"\nkind = "delay"\n[arbiters.options]\nalarm_ms = 1000\ntakeover_ms = 5000\n'
WATCHDOG = '[watchdog]\ndevice = "/dev/watchdog"\n'
# This goes before the settings of a test whose times are those of a token timeout of 1 s.
SHORT_TOKEN = 'token_ms = 1000\ndoctor.accepted.token-short = "chosen"\n'
ARBITRATED = SETTINGS.replace("two_node = true", "") + LOCK


def sized(count: int) -> str:
    """Return the settings for a cluster of `count` nodes."""
    text = SETTINGS if count == 2 else three()
    for i in range(4, count + 1):
        text = text.replace("[[links]]", f'[[nodes]]\nname = "n{i}"\nid = {i}\n[[links]]', 1)
        text = re.sub(r'(n1 = "(10\.0\.\d)\.1")', rf'\1, n{i} = "\2.{i}"', text)
    return text


def three(text: str = SETTINGS) -> str:
    text = text.replace("two_node = true", "").replace("[[links]]", THIRD + "[[links]]", 1)
    return text.replace('n2 = "10.0.0.2"', 'n2 = "10.0.0.2", n3 = "10.0.0.3"').replace(
        'n2 = "10.0.1.2"', 'n2 = "10.0.1.2", n3 = "10.0.1.3"'
    )


def service(name: str, *, monitor: bool = True, stop: str = "") -> str:
    ops = (op(name) if monitor else "") + (op(name, "stop", "0", timeout=stop) if stop else "")
    return primitive(name, operations(ops), "ocf:heartbeat:IPaddr2")


def lock(**values: str) -> str:
    return primitive("lock", parameters("lock", **values) + operations(op("lock", interval="1s")), "ocf:quorate:lock")


POWER = device("power", "fence_apc", pcmk_host_list="n1 n2")
WEB = service("web")
STICKY = '<rsc_defaults><meta_attributes id="d"><nvpair id="d-s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>'


def _serving(resources: str) -> str:
    """Build a node status in which all OCF resources run on n2."""
    names = re.findall(r'<primitive id="([^"]*)" class="ocf" provider="([^"]*)" type="([^"]*)"', resources)
    histories = "".join(
        f'<lrm_resource id="{name}" class="ocf" provider="{provider}" type="{agent}"><lrm_rsc_op id="{name}_last_0" operation="start" '
        f'operation_key="{name}_start_0" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" call-id="1" rc-code="0" op-status="0"/>'
        "</lrm_resource>"
        for name, provider, agent in names
    )
    return (
        '<node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member">'
        f'<lrm id="2"><lrm_resources>{histories}</lrm_resources></lrm></node_state>'
    )


def pair_cib(*resources: str, status: str = "", constraints: str = "", defaults: str = STICKY, **options: str) -> Cib:
    """Build a two-node CIB in which n2 runs all services."""
    all_resources = "".join(resources)
    chosen = build.dashed({"priority_fencing_delay": "2s"} | options)
    return build.cib(
        all_resources, constraints, options=chosen, sections=defaults, status=status + _serving(all_resources)
    )


def started(name: str) -> str:
    """Build a node status in which the fence device runs on n1."""
    return (
        '<node_state id="1" uname="n1"><lrm id="1"><lrm_resources>'
        f'<lrm_resource id="{name}" class="stonith" type="fence_apc"><lrm_rsc_op id="{name}_last_0" operation="start" call-id="1" '
        'rc-code="0" op-status="0"/></lrm_resource></lrm_resources></lrm></node_state>'
    )


def tried(**nodes: FencingAttempts) -> dict[str, FencingAttempts]:
    good = FencingAttempts(succeeded_at=NOW - DAY, device="power")
    return {"n1": good, "n2": good, "n3": good} | nodes


def status(**changes: object) -> protocol.StatusReply:
    nodes = tuple(
        protocol.NodeInfo(
            id=number,
            name=f"n{number}",
            in_view=True,
            has_manager=True,
            synced=True,
            boot_id="",
            feature_set="",
            votes=1,
        )
        for number in (1, 2)
    )
    links = tuple(
        protocol.LinkState(peer="n2", link=name, kind="udp", address="", up=True) for name in ("net0", "net1")
    )
    whole = protocol.StatusReply(
        serial=0, node="n1", version="1", quorate=True, configuration_synced=True, nodes=nodes, links=links
    )
    values = {name: getattr(whole, name) for name in whole.__struct_fields__} | changes
    return protocol.StatusReply(**values)


def facts(text: str = SETTINGS, configuration: Cib | None = None, **changes: object) -> DoctorFacts:
    """Return the facts of a healthy cluster, with the given changes."""
    healthy = DoctorFacts(
        settings=Settings.parse(text, "quorate.toml"),
        cib=configuration or pair_cib(POWER, WEB, status=started("power")),
        now=NOW,
        fencing_attempts=tried(),
        running_cluster=RunningClusterFacts(status=status()),
    )
    return msgspec.structs.replace(healthy, **changes)  # type: ignore[arg-type]


def codes(given: DoctorFacts) -> list[str]:
    return [finding.code for finding in diagnosed(given).findings]


def diagnosed(given: DoctorFacts) -> DoctorDiagnosis:
    return examine_cluster(given)
