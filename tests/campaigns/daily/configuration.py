"""Random but realistic CIB configurations for `python -m tests.campaigns --daily`: a few services of different kinds, drawn from
the seed.

Each function in `PIECE_BUILDERS` returns one piece: a top-level element of the resources section, with its constraints.
Pieces are requested by the names of these functions.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Sequence

import msgspec

from quorate import __version__

MONITOR_INTERVAL_S = 10


class ConfigurationPiece(msgspec.Struct, frozen=True, kw_only=True):
    """The XML of a top-level resource and of its constraints."""

    id: str
    xml: str
    constraints: str = ""


def format_nvset(owner_id: str, tag: str, values: dict[str, str]) -> str:
    """Return a set of nvpairs, with the ids that the crm shell would generate."""
    id = owner_id if tag == "cluster_property_set" else f"{owner_id}-{tag}"
    pairs_xml = "".join(f'<nvpair id="{id}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{id}">{pairs_xml}</{tag}>' if values else ""


def format_operation(resource_id: str, name: str, interval_s: int, timeout_s: int, **attributes: str) -> str:
    attributes_xml = "".join(f' {key.replace("_", "-")}="{value}"' for key, value in attributes.items())
    return f'<op id="{resource_id}-{name}-{interval_s}" name="{name}" interval="{interval_s}s" timeout="{timeout_s}s"{attributes_xml}/>'


def format_primitive(
    id: str,
    agent: str,
    parameters: dict[str, str] | None = None,
    meta: dict[str, str] | None = None,
    monitor_interval_s: int = MONITOR_INTERVAL_S,
    operations: str = "",
    **monitor_attributes: str,
) -> str:
    monitor_op = (
        format_operation(id, "monitor", monitor_interval_s, 20, **monitor_attributes) if monitor_interval_s else ""
    )
    return (
        f'<primitive id="{id}" class="ocf" provider="simulated" type="{agent}">'
        f"{format_nvset(id, 'instance_attributes', parameters or {})}{format_nvset(id, 'meta_attributes', meta or {})}"
        f"<operations>{monitor_op}{operations}</operations></primitive>"
    )


def web(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a group of an IP address, which needs its parameter, and a server that listens on it."""
    members = format_primitive("vip", "Address", {"ip": "10.0.0.100"}) + format_primitive(
        "httpd", rng.choice(("Service", "Reloads")), {"setting": "a"}
    )
    return ConfigurationPiece(id="web", xml=f'<group id="web">{members}</group>')


def database(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a replicated database and, usually, an application that is ordered after its promotion."""
    operations = format_operation("db", "monitor", 11, 20, role="Promoted") + format_operation("db", "promote", 0, 30)
    meta = {"promotable": "true", "notify": "true", "interleave": "true"}
    xml = f'<clone id="ms">{format_nvset("ms", "meta_attributes", meta)}{format_primitive("db", "Database", operations=operations)}</clone>'
    if rng.random() < 0.3:
        return ConfigurationPiece(id="ms", xml=xml)
    order = (
        '<rsc_order id="db-first" first="ms" first-action="promote" then="app" then-action="start" kind="Mandatory"/>'
    )
    colocation = '<rsc_colocation id="app-with-db" rsc="app" with-rsc="ms" with-rsc-role="Promoted" score="INFINITY"/>'
    return ConfigurationPiece(id="ms", xml=xml + format_primitive("app", "Service"), constraints=order + colocation)


def everywhere(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a clone that runs on every node."""
    return ConfigurationPiece(id="all", xml=f'<clone id="all">{format_primitive("agent", "Service")}</clone>')


def layers(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return layered storage on every node (a cloned group) and, sometimes, a resource that depends on it."""
    members = format_primitive("volumes", "Service") + format_primitive(
        "files", rng.choice(("Service", "Heavy")), {"setting": "a"}
    )
    meta = format_nvset("storage", "meta_attributes", {"interleave": "true"})
    xml = f'<clone id="storage">{meta}<group id="layers">{members}</group></clone>'
    if rng.random() < 0.5:
        return ConfigurationPiece(id="storage", xml=xml)
    order = '<rsc_order id="storage-first" first="storage" then="mount"/>'
    colocation = '<rsc_colocation id="mount-with-storage" rsc="mount" with-rsc="storage" score="INFINITY"/>'
    return ConfigurationPiece(
        id="storage", xml=xml + format_primitive("mount", "Service"), constraints=order + colocation
    )


def slow(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a service whose start takes most of a minute."""
    return ConfigurationPiece(
        id="big", xml=format_primitive("big", "Slow", operations=format_operation("big", "start", 0, 120))
    )


def guest(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a virtual machine that live-migrates."""
    return ConfigurationPiece(id="vm", xml=format_primitive("vm", "Guest", meta={"allow-migrate": "true"}))


def strict(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a service that leaves a node after one failure, until that failure expires."""
    meta = {"migration-threshold": "1", "failure-timeout": "20s"}
    return ConfigurationPiece(id="mail", xml=format_primitive("mail", "Service", meta=meta, monitor_interval_s=5))


def blocking(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a service with on-fail=block, so that a failure waits for an operator."""
    return ConfigurationPiece(id="bank", xml=format_primitive("bank", "Service", monitor_interval_s=5, on_fail="block"))


def chain(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return two services that start one after the other, on any nodes."""
    order = '<rsc_order id="store-first" first="store" then="shop"/>'
    anti_colocation = (
        '<rsc_colocation id="shop-apart" rsc="shop" with-rsc="store" score="-100"/>' if rng.random() < 0.7 else ""
    )
    xml = format_primitive("store", "Service") + format_primitive("shop", "Heavy")
    return ConfigurationPiece(id="store", xml=xml, constraints=order + anti_colocation)


def plain(node_names: Sequence[str], rng: random.Random) -> ConfigurationPiece:
    """Return a single primitive with a random agent."""
    agent = rng.choice(("Service", "Reloads", "ReloadsOld", "Address", "Heavy"))
    return ConfigurationPiece(
        id="one", xml=format_primitive("one", agent, {"ip": "10.0.0.7"} if agent == "Address" else {"setting": "a"})
    )


PIECE_BUILDERS: tuple[Callable[[Sequence[str], random.Random], ConfigurationPiece], ...] = (
    web,
    database,
    everywhere,
    layers,
    slow,
    guest,
    strict,
    blocking,
    chain,
    plain,
)
REMOTE_NODE_NAME = "edge"  # The name of the remote node.


def remote_site(rng: random.Random) -> ConfigurationPiece:
    """Return a remote node, and a service that prefers it."""
    operations = format_operation(REMOTE_NODE_NAME, "monitor", MONITOR_INTERVAL_S, 15) + format_operation(
        REMOTE_NODE_NAME, "start", 0, 120
    )
    agent = 'class="ocf" provider="pacemaker" type="remote"'
    connection = f'<primitive id="{REMOTE_NODE_NAME}" {agent}><operations>{operations}</operations></primitive>'
    location = f'<rsc_location id="site-home" rsc="site" node="{REMOTE_NODE_NAME}" score="{rng.choice((50, 500))}"/>'
    return ConfigurationPiece(
        id="site",
        xml=connection + format_primitive("site", rng.choice(("Service", "Heavy")), {"setting": "a"}),
        constraints=location,
    )


BUNDLED_RESOURCE = "ledger"  # The id of the database inside the bundle.


def bundle(rng: random.Random) -> ConfigurationPiece:
    """Return a replicated database in two containers.

    The containers may have their own addresses, and the promotion scores are set either on the hosts or in the
    containers.
    """
    operations = format_operation(BUNDLED_RESOURCE, "monitor", 11, 20, role="Promoted") + format_operation(
        BUNDLED_RESOURCE, "promote", 0, 30
    )
    network = rng.choice(('control-port="3124"', 'ip-range-start="10.0.1.1"'))
    meta = format_nvset("box", "meta_attributes", rng.choice(({}, {"container-attribute-target": "host"})))
    bundled_primitive = format_primitive(BUNDLED_RESOURCE, "Database", operations=operations)
    runtime = '<podman image="ledger" replicas="2" promoted-max="1"/>'
    return ConfigurationPiece(
        id="box", xml=f'<bundle id="box">{runtime}<network {network}/>{meta}{bundled_primitive}</bundle>'
    )


# The values to draw from for no-quorum-policy and stonith-enabled. The odd spellings are intentional.
NO_QUORUM_POLICIES = ("stop", "stop", "stop", "freeze", "Freeze", "demote", "STOP")
STONITH_ENABLED_VALUES = ("true", "true", "true", "yes", "TRUE", "ture", "1")


def format_fence_device(node_names: Sequence[str]) -> str:
    hosts = format_nvset("power", "instance_attributes", {"pcmk_host_list": " ".join(node_names)})
    return f'<primitive id="power" class="stonith" type="fence_sim">{hosts}</primitive>'


def with_uppercase_hosts(cib: bytes) -> bytes:
    """Return the CIB with the fence device's host list in upper case, as some hypervisors have it."""
    return re.sub(rb'(name="pcmk_host_list" value=")([^"]*)', lambda match: match[1] + match[2].upper(), cib)


# The options that every new quorate cluster starts with.
INITIAL_OPTIONS = {
    "have-watchdog": "false",
    "dc-version": f"quorate-{__version__}",
    "cluster-infrastructure": "corosync",
    "cluster-name": "daily",
}


def format_cib(
    node_names: Sequence[str],
    pieces: Sequence[ConfigurationPiece],
    options: dict[str, str],
    stickiness: int,
    remotes: Sequence[str] = (),
) -> bytes:
    """Return a complete CIB with an empty status section."""
    nodes = "".join(f'<node id="{i + 1}" uname="{name}"/>' for i, name in enumerate(node_names))
    defaults = format_nvset("rsc", "meta_attributes", {"resource-stickiness": str(stickiness)})
    return (
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">'
        "<configuration>"
        f"<crm_config>{format_nvset('cib-bootstrap-options', 'cluster_property_set', INITIAL_OPTIONS | options)}</crm_config>"
        f"<nodes>{nodes}</nodes>"
        f"<resources>{format_fence_device([*node_names, *remotes])}{''.join(piece.xml for piece in pieces)}</resources>"
        f"<constraints>{''.join(piece.constraints for piece in pieces)}</constraints><rsc_defaults>{defaults}</rsc_defaults>"
        "</configuration><status/></cib>"
    ).encode()


def draw_configuration(
    node_names: Sequence[str], rng: random.Random, required_pieces: Sequence[str] = (), has_remote: bool = False
) -> bytes:
    """Draw the configuration for a seed. It includes the pieces that are named in `required_pieces`."""
    sampled_builders = rng.sample(PIECE_BUILDERS, rng.choice((2, 2, 3)))
    required_builders = [
        builder for builder in PIECE_BUILDERS if builder.__name__ in required_pieces and builder not in sampled_builders
    ]
    pieces = [builder(node_names, rng) for builder in [*required_builders, *sampled_builders][:3]]
    if "bundle" in required_pieces:
        pieces = [pieces[0], bundle(rng)]
    options = {
        "stonith-enabled": rng.choice(STONITH_ENABLED_VALUES),
        "no-quorum-policy": rng.choice(NO_QUORUM_POLICIES),
        "dc-deadtime": "10s",
    }
    if len(node_names) == 2 and rng.random() < 0.7:
        options["priority-fencing-delay"] = "2s"
    stickiness = rng.choice((0, 100, 100))
    if has_remote:
        return format_cib(node_names, [*pieces, remote_site(rng)], options, stickiness, [REMOTE_NODE_NAME])
    return format_cib(node_names, pieces, options, stickiness)
