"""Builders for the settings and CIBs of the small clusters that the tests of `quorate prove` use."""

from __future__ import annotations

from quorate.analysis.proof.inputs import ProofInputs
from quorate.model.cib import Cib
from quorate.model.settings import Settings

NODES = ("db1", "db2", "db3")
POWER = ("fence-db1", "fence-db2", "fence-db3")


def settings(count: int = 2, *, more: str = "", two_node: bool | None = None, links: int = 2) -> Settings:
    names = NODES[:count]
    nodes = "".join(f'[[nodes]]\nname = "{name}"\nid = {i + 1}\n' for i, name in enumerate(names))
    addresses = [", ".join(f'{name} = "10.{net}.0.{i + 1}"' for i, name in enumerate(names)) for net in range(links)]
    wires = "".join(
        f'[[links]]\nname = "net{net}"\nkind = "udp"\naddresses = {{ {given} }}\n'
        for net, given in enumerate(addresses)
    )
    quorum = "[quorum]\ntwo_node = true\n" if (count == 2 if two_node is None else two_node) else ""
    return Settings.parse(
        f'cluster = "proved"\nnode = "db1"\ntoken_ms = 1000\n{quorum}{nodes}{wires}{more}', "quorate.toml"
    )


def pairs(holder: str, tag: str, **values: str) -> str:
    inside = "".join(
        f'<nvpair id="{holder}-{tag}-{name}" name="{name.replace("_", "-") if tag != "instance_attributes" else name}" value="{value}"/>'
        for name, value in values.items()
    )
    return f'<{tag} id="{holder}-{tag}">{inside}</{tag}>' if values else ""


def device(name: str, agent: str = "fence_ipmilan", **values: str) -> str:
    operations = f'<operations><op id="{name}-m" name="monitor" interval="60s"/></operations>'
    return f'<primitive id="{name}" class="stonith" type="{agent}">{pairs(name, "instance_attributes", **values)}{operations}</primitive>'


def devices(count: int = 2, **values: str) -> str:
    """Build an IPMI fence device for each node."""
    return "".join(device(f"fence-{name}", pcmk_host_list=name, **values) for name in NODES[:count])


def service(
    name: str, *, monitor: str = "10s", stop: str = "", agent: str = "Dummy", more: str = "", **meta: str
) -> str:
    operations = f'<op id="{name}-m" name="monitor" interval="{monitor}" timeout="20s"/>' if monitor else ""
    operations += f'<op id="{name}-s" name="stop" interval="0" timeout="{stop}"/>' if stop else ""
    inside = f"{pairs(name, 'meta_attributes', **meta)}{more}<operations>{operations}</operations>"
    return f'<primitive id="{name}" class="ocf" provider="heartbeat" type="{agent}">{inside}</primitive>'


def clone(name: str, inner: str, **meta: str) -> str:
    return f'<clone id="{name}">{pairs(name, "meta_attributes", **meta)}{inner}</clone>'


STICKY = '<rsc_defaults><meta_attributes id="d"><nvpair id="d-s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>'


def cib(
    *resources: str,
    count: int = 2,
    constraints: str = "",
    levels: str = "",
    status: str = "",
    nodes: dict[str, str] | None = None,
    **options: str,
) -> Cib:
    """Build a CIB. `nodes` maps a node's name to the XML inside its `node` element."""
    inner = nodes or {}
    listed = "".join(
        f'<node id="{i + 1}" uname="{name}">{inner.get(name, "")}</node>' for i, name in enumerate(NODES[:count])
    )
    return Cib.parse(
        (
            '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>'
            f"<crm_config>{pairs('cib-bootstrap-options', 'cluster_property_set', **options)}</crm_config><nodes>{listed}</nodes>"
            f"<resources>{''.join(resources)}</resources><constraints>{constraints}</constraints>"
            f"{levels}{STICKY}</configuration><status>{status}</status></cib>"
        ).encode()
    )


def given(configuration: Cib, chosen: Settings | None = None) -> ProofInputs:
    return ProofInputs(settings=chosen or settings(), cib=configuration)


def failed(node: str, resource: str) -> str:
    """Build a node status with a failed start that has not been cleaned up."""
    number = NODES.index(node) + 1
    pair = f'<nvpair id="f-{number}" name="fail-count-{resource}#start_0" value="INFINITY"/>'
    when = f'<nvpair id="l-{number}" name="last-failure-{resource}#start_0" value="1700000000"/>'
    inside = f'<instance_attributes id="s-{number}">{pair}{when}</instance_attributes>'
    return f'<node_state id="{number}" uname="{node}"><transient_attributes id="{number}">{inside}</transient_attributes></node_state>'


def took(node: str, resource: str, **ms: int) -> str:
    """Build a node status in which each named action of a resource took the given number of milliseconds."""
    records = "".join(
        f'<lrm_rsc_op id="{resource}_{name}" operation="{name}" call-id="1" rc-code="0" op-status="0" exec-time="{duration_ms}"/>'
        for name, duration_ms in ms.items()
    )
    history = f'<lrm_resource id="{resource}" class="ocf" provider="heartbeat" type="Dummy">{records}</lrm_resource>'
    return f'<node_state id="1" uname="{node}"><lrm id="1"><lrm_resources>{history}</lrm_resources></lrm></node_state>'
