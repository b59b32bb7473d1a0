"""Why a change must not bring in a remote or guest node: a member has its name, or runs a release that knows no such nodes. The containers
of a bundle with a primitive inside are guest nodes, too.

Neither can be forced. Members of a former release take what runs on a remote node for stopped, and one of them may be the DC.
"""

from __future__ import annotations

from lxml import etree

from quorate.model.cib import Cib, CibError, bundles
from quorate.model.cib.document import Element, parse_fragment
from quorate.model.cib.remotes import GUEST, connected_in, remote_names
from quorate.model.entries import BUNDLES, REMOTE_NODES
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

from ..cluster import Cluster

_MARKS = (b"remote", b"bundle")
_IN_BUNDLE = lazy_pattern(r"/bundle(?:\[[^/]*\])?$")


def objection(cluster: Cluster, xml: bytes | None) -> Said:
    """One sentence that says what to do; "" when there is none. What the configuration has already is no news."""
    if xml is None or not any(mark in xml for mark in _MARKS):
        return ""
    try:
        top = parse_fragment(xml)
    except (CibError, etree.XMLSyntaxError, ValueError):
        return ""  # whoever applies it says so better
    guests = [pair.get("value", "") for pair in top.iter("nvpair") if pair.get("name") == GUEST]
    named = (*connected_in(top), *guests, *bundles.nodes_in(top))
    coming = [name for name in named if name and name not in remote_names(cluster.state.cib)]
    members = {name for name, _, _ in cluster.configuration.nodes}
    if taken := next((name for name in coming if name in members), ""):
        return say("refusals.name-taken", node=taken)
    old = cluster.replica.older_than(BUNDLES) if cluster.replica is not None else ()
    if old and (inside := _new_inside(cluster.state.cib, top)):
        return say("refusals.knows-no-bundles", resource=inside, nodes=old)
    old = cluster.replica.older_than(REMOTE_NODES) if coming and cluster.replica is not None else ()
    if not old:
        return ""
    return say("refusals.knows-no-remote", node=coming[0], nodes=tuple(old))


def _new_inside(cib: Cib, top: Element) -> str:
    """A primitive that comes into a bundle: with the bundle, or by a patch set that creates it there."""
    created = (each for each in top.iter("change") if _IN_BUNDLE.search(each.get("path", "")))
    there = {each.get("id") for each in cib.configuration.iterfind("resources/bundle/primitive")}
    coming = (each.get("id", "") for holder in (*bundles.filled(top), *created) for each in holder.iterchildren("primitive"))
    return next((id for id in coming if id not in there), "")
