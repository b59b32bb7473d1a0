"""An administrator's configuration as a laboratory can run it: its power switch instead of real ones, stand-ins for services. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from .stacks.configuration import nvpairs

FENCE_AGENT = "fence_laboratory"
_KEPT = ("pcmk_host_list", "pcmk_host_map", "pcmk_host_check", "pcmk_delay_base", "pcmk_delay_max", "pcmk_action_limit")


class RehearsalError(Exception):
    """The configuration cannot be tried; one sentence."""


def configuration_of(tree: etree._Element) -> etree._Element:
    found = tree if tree.tag == "configuration" else tree.find("configuration")
    if found is None:
        raise RehearsalError(f"There is no <configuration> in the file, but <{tree.tag}>: make one with `cibadmin --query > FILE`")
    return found


def nodes_of(tree: etree._Element | None) -> tuple[str, ...]:
    """The cluster nodes that it names."""
    if tree is None:
        return ()
    return tuple(node.get("uname", "") for node in _members(configuration_of(tree)))


def _members(configuration: etree._Element) -> list[etree._Element]:
    return [node for node in configuration.findall("nodes/node") if node.get("type", "member") == "member"]


def rehearsed(tree: etree._Element, nodes: Sequence[str], real_agents: bool) -> str:
    configuration = etree.fromstring(etree.tostring(configuration_of(tree)))
    for known in _members(configuration):
        if known.get("uname") not in nodes:
            raise RehearsalError(f"The configuration has a node {known.get('uname')}, but --nodes does not: name them all")
        known.set("id", str(list(nodes).index(known.get("uname", "")) + 1))
    for primitive in configuration.iter("primitive"):
        if primitive.get("class") == "stonith":
            _switch(primitive, nodes)
        elif not real_agents:
            _stand_in(primitive)
    return etree.tostring(configuration, encoding="unicode")


def _switch(primitive: etree._Element, nodes: Sequence[str]) -> None:
    """What the cluster itself reads of a device stays; what its agent read means nothing to another one."""
    primitive.set("type", FENCE_AGENT)
    kept = {
        pair.get("name", ""): pair.get("value", "")
        for pair in primitive.findall("instance_attributes/nvpair")
        if pair.get("name") in _KEPT
    }
    if "pcmk_host_map" in kept:  # plugs of the real switch; here a node's plug has its name
        hosts = [entry.partition(":")[0].strip() for entry in kept.pop("pcmk_host_map").replace(",", ";").split(";") if entry.strip()]
        kept.setdefault("pcmk_host_list", " ".join(hosts))
    if "pcmk_host_list" not in kept:
        kept["pcmk_host_list"] = " ".join(nodes)
        kept.pop("pcmk_host_check", None)
    _attributes(primitive, kept)


def _stand_in(primitive: etree._Element) -> None:
    above = [each.tag for each in primitive.iterancestors()]
    promotable = "master" in above or any(
        pair.get("name") == "promotable" and pair.get("value", "").lower() in ("true", "yes", "on", "1", "y")
        for clone in primitive.iterancestors("clone")
        for pair in clone.findall("meta_attributes/nvpair")
    )
    primitive.set("class", "ocf")
    primitive.set("provider", "heartbeat")
    primitive.set("type", "Stateful" if promotable else "Dummy")
    _attributes(primitive, {})


def _attributes(primitive: etree._Element, values: dict[str, str]) -> None:
    if "template" in primitive.attrib:
        del primitive.attrib["template"]
    for old in primitive.findall("instance_attributes"):
        primitive.remove(old)
    if values:
        owner = f"{primitive.get('id')}-laboratory"
        new = etree.fromstring(f'<instance_attributes id="{owner}">{nvpairs(owner, values)}</instance_attributes>')
        primitive.insert(0, new)
