"""Bundles in the CIB: the guest nodes that their containers are, and where the cluster and such a container meet.

A bundle with a primitive inside makes one guest node of each replica. `quorate remote` is the first process of its container
(docs/bundles.md). Source: Pacemaker Explained, "Bundles".
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.values import whole

from .document import Cib, Element

RUNTIMES = ("docker", "podman", "rkt")
INSTANCES_MAX = 256  # of one clone or bundle, where there are not more nodes
NODE = (
    "bundle_node"  # in the meta values of the actions of a container and its connection: the name of their guest node
)
RESTING = "bundles-rest"  # attribute of the document, for the scheduler only: members whose release runs nothing inside bundles

KEYS = "/run/quorate-bundles"  # on the machine of the container: one key file for each guest node
LOGS = "/var/log/quorate/bundles"  # there too: one directory for each, which is its /var/log
KEY_INSIDE = "/run/quorate-bundle.key"
VARIABLE = "QUORATE_BUNDLE_KEY"  # tells `quorate remote` that it is in such a container, and where its key is
COMMAND = "/usr/sbin/quorate remote"


def filled(top: Element) -> Iterator[Element]:
    """The bundles that have a primitive inside. `top`: one of them, or anything above."""
    return (bundle for bundle in top.iter("bundle") if bundle.find("primitive") is not None)


def runtime_of(bundle: Element) -> Element | None:
    """The bundle's element `docker`, `podman` or `rkt`."""
    return next((child for child in bundle if child.tag in RUNTIMES), None)


def nodes_of(bundle: Element) -> list[str]:
    """Names of its guest nodes, by the numbers of the replicas. Where another resource has the name, Pacemaker takes a longer one."""
    runtime, name = runtime_of(bundle), bundle.get("id", "")
    if runtime is None or bundle.find("primitive") is None:
        return []
    counts = (_count(runtime.get("replicas")), promoted_max(bundle), 1)
    around = bundle.getparent()
    resources = (bundle if around is None else around).iter("primitive", "group", "clone", "master", "bundle")
    taken = {each.get("id") for each in resources}
    numbers = range(min(next(filter(None, counts)), INSTANCES_MAX))
    return [f"{name}-remote-{number}" if f"{name}-{number}" in taken else f"{name}-{number}" for number in numbers]


def promoted_max(bundle: Element) -> int:
    """How many replicas of the bundle may be promoted; 0 if what is inside is not promotable."""
    runtime = runtime_of(bundle)
    return 0 if runtime is None else _count(runtime.get("promoted-max") or runtime.get("masters"))


def _count(text: str | None) -> int:
    digits = (text or "").strip().removeprefix("+")
    return whole(digits) if digits.isdecimal() else 0


def containers_of(bundle: Element) -> dict[str, str]:
    """The resource that runs a container -> its guest node."""
    runtime = runtime_of(bundle)
    kind = "" if runtime is None else runtime.tag
    return {f"{bundle.get('id')}-{kind}-{number}": name for number, name in enumerate(nodes_of(bundle))}


def nodes_in(top: Element) -> list[str]:
    """The guest nodes of all bundles, in the order of the document."""
    return [name for bundle in filled(top) for name in nodes_of(bundle)]


def port_on_machine(bundle: Element) -> str:
    """The port of its daemons, if they have no addresses of their own: a machine has it only once. Else ""."""
    network = bundle.find("network")
    if network is None or network.get("ip-range-start") or bundle.find("primitive") is None:
        return ""
    return network.get("control-port", "")


def has_nodes(cib: Cib) -> bool:
    resources = cib.section("resources")
    return resources is not None and resources.find("bundle/primitive") is not None


def resting(cib: Cib, members: tuple[str, ...]) -> Cib:
    """What the scheduler is to see while these members of an older release are there. They would take turns with others as DC, and each
    would start the containers anew with its own command."""
    marked = cib.copy()
    marked.root.set(RESTING, " ".join(members))
    return marked
