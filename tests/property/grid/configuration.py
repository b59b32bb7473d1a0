"""Writes the configuration of a cell. Every resource prefers n1 to n2, and n2 to n3, so that ties are rare."""

from __future__ import annotations

from lxml import etree

from tests.property.cluster_shapes import format_pairs
from tests.property.grid.table import KINDS, LINKS, PROMOTABLE, Cell

PREFERENCES = {"n1": 30, "n2": 20, "n3": 10}
# A probe on a remote node can hold up the start of the cluster, and the rest of such a cell would then test nothing.
LINKS_WITH_REMOTE_PROBES = ("order", "optional", "promote-order", "with", "near", "apart", "away")
_CLONE_OPTIONS: dict[str, dict[str, object]] = {
    "unique": {"globally-unique": "true", "clone-node-max": 1},
    "interleaved": {"interleave": "true"},
    "notifying": {"notify": "true"},
    "promotable": {"promotable": "true"},
}


def name_primitive(name: str, kind: str) -> str:
    """Return the first primitive of a resource. Events happen to this one."""
    return name if len(KINDS[kind]) == 1 else f"{name}1"


def _name_node(name: str, kind: str) -> str | None:
    return {"remote": name, "guest": f"{name}-node"}.get(kind)


def _format_primitive(name: str, agent: str = "Dummy", meta: dict[str, object] | None = None) -> str:
    operations = f'<op id="{name}-monitor" name="monitor" interval="10s"/>'
    if agent == "Stateful":
        operations += f'<op id="{name}-promoted" name="monitor" interval="9s" role="Promoted"/>'
    return (
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">'
        f"{format_pairs('meta_attributes', f'{name}-meta', meta or {})}<operations>{operations}</operations></primitive>"
    )


def _format_resource(name: str, kind: str, has_notifications: bool) -> str:
    """A remote or guest node comes with a service that runs on it."""
    if node := _name_node(name, kind):
        own = _format_primitive(name, "remote") if node == name else _format_primitive(name, meta={"remote-node": node})
        return own + _format_primitive(f"{name}-tenant")
    meta: dict[str, object] = {"allow-migrate": "true"} if kind == "migratable" else {}
    text = _format_primitive(name_primitive(name, kind), "Stateful" if kind in PROMOTABLE else "Dummy", meta)
    if "group" in KINDS[kind]:
        text = (
            f'<group id="{name if kind == "group" else f"{name}-group"}">{text}{_format_primitive(f"{name}2")}</group>'
        )
    options = _CLONE_OPTIONS.get(kind, {}) | ({"notify": "true"} if has_notifications else {})
    pairs = format_pairs("meta_attributes", f"{name}-meta", options)
    if "clone" in KINDS[kind]:
        return f'<clone id="{name}">{pairs}{text}</clone>'
    if "bundle" in KINDS[kind]:
        container = f'<podman image="{name}" replicas="2" promoted-max="{int(kind in PROMOTABLE)}"/>'
        return f'<bundle id="{name}">{pairs}{container}<network control-port="{3025 + ord(name)}"/>{text}</bundle>'
    return text


def _format_location(name: str, node: str, score: object, options: str = "") -> str:
    return f'<rsc_location rsc="{name}" node="{node}" score="{score}" {options}/>'


def build_configuration(cell: Cell) -> etree._Element:
    """Return the CIB with which a cell begins, without any operation history."""
    links = "".join(LINKS[link].format(X=x, Y=y, Z="z") for link, x, y in cell.links)
    kinds = cell.kinds | ({"z": "primitive"} if "resource_set" in links else {})
    remotes = {name: node for name, kind in kinds.items() if (node := _name_node(name, kind))}
    locations = [_format_location(name, *preference) for name in kinds for preference in PREFERENCES.items()]
    is_probed = cell.link in LINKS_WITH_REMOTE_PROBES
    for owner, node in remotes.items():
        discovery = 'resource-discovery="never"' if kinds[owner] == "remote" and not is_probed else ""
        locations += [_format_location(name, node, "-INFINITY", discovery) for name in kinds if name != owner]
        others = sorted({*PREFERENCES, *remotes.values()} - {node})
        locations += [_format_location(f"{owner}-tenant", other, "-INFINITY") for other in others]
    hosts = format_pairs("instance_attributes", "power-hosts", {"pcmk_host_list": "n1 n2 n3 a b c"})
    cib = etree.fromstring(
        "<cib><configuration><crm_config/><nodes>"
        + "".join(f'<node id="{node[1:]}" uname="{node}"/>' for node in PREFERENCES)
        + f'</nodes><resources><primitive id="power" class="stonith" type="fence_dummy">{hosts}</primitive>'
        + "".join(_format_resource(name, kind, cell.notify == "yes") for name, kind in kinds.items())
        + f"</resources><constraints>{_format_location('power', 'n3', 1000)}{''.join(locations)}{links}</constraints>"
        + f"<rsc_defaults>{format_pairs('meta_attributes', 'defaults', {'resource-stickiness': 100})}</rsc_defaults>"
        + '</configuration><status><tickets><ticket_state id="site" granted="true" last-granted="1"/></tickets>'
        + "</status></cib>"
    )
    for number, element in enumerate(cib.xpath("configuration/constraints//*[not(@id)]")):
        element.set("id", f"constraint-{number}")
    return cib
