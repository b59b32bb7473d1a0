"""Describes a change of the cluster-wide settings to the user: one message per difference, and which nodes may fail
afterwards.

An arbiter is a third party, such as a lock service or a witness, that may have votes in addition to those of the nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.model.masked_urls import mask_urls
from quorate.model.sentences import Said, Sentence, say

from . import Link, SerialLink
from .agreed import Agreed
from .options import SETTABLE

_WITH_LEASES = frozenset({"lock", "witness"})


class Votes(msgspec.Struct, frozen=True, kw_only=True):
    """The vote counts of a cluster."""

    total: int
    needed: int  # for quorum
    may_fail: int  # how many nodes, whichever they are, may fail at once while the arbiters answer


def votes(agreed: Agreed) -> Votes:
    of_nodes = sorted((node.votes for node in agreed.nodes), reverse=True)
    total = sum(of_nodes) + sum(arbiter.weight for arbiter in agreed.arbiters)
    needed = total // 2 + 1
    may_fail = sum(total - sum(of_nodes[: count + 1]) >= needed for count in range(len(of_nodes) - 1))
    return Votes(total=total, needed=needed, may_fail=1 if agreed.quorum.two_node else may_fail)


def quorum_lost(agreed: Agreed, here: Collection[str]) -> Said:
    """Return why the `online` nodes would have no quorum under these settings, or "" if they would have quorum."""
    if agreed.quorum.two_node and here:
        return ""
    known, rights = votes(agreed), sum(arbiter.weight for arbiter in agreed.arbiters)
    present = sum(node.votes for node in agreed.nodes if node.name in here) + rights
    if present >= known.needed:
        return ""
    return say("changes.quorum-lost", votes=present, total=known.total, needed=known.needed)


def lines(former: Agreed, agreed: Agreed) -> tuple[Sentence, ...]:
    """Return messages that describe a change of the settings.

    They cover what was added, removed and changed, then the votes if they differ, and finally when the vote of a new
    arbiter becomes available.
    """
    return (*_changes(former, agreed), *_on_votes(former, agreed), *_not_yet(former, agreed))


def _not_yet(former: Agreed, agreed: Agreed) -> Iterator[Sentence]:
    """Point out new arbiters that cannot vote at once. The vote counts assume that arbiters answer, but a lock service
    takes time.
    """
    known = {arbiter.name for arbiter in former.arbiters}
    fresh = tuple(each.name for each in agreed.arbiters if each.kind in _WITH_LEASES and each.name not in known)
    if fresh:
        yield say("changes.arbiter-fresh", arbiters=fresh)


def _changes(former: Agreed, agreed: Agreed) -> Iterator[Sentence]:
    renamed = {
        old.name: new.name for old in former.nodes for new in agreed.nodes if old.id == new.id and old.name != new.name
    }
    yield from (say("changes.node-renamed", former=old, name=new) for old, new in renamed.items())
    old_names, names = {node.name for node in former.nodes}, {node.name for node in agreed.nodes}
    for node in agreed.nodes:
        if node.name not in old_names and node.name not in renamed.values():
            networks = (link for link in agreed.links if not isinstance(link, SerialLink))
            places = tuple(
                say("changes.address-on", address=link.addresses[node.name], link=link.name) for link in networks
            )
            yield say("changes.node-added", node=node.name, id=node.id, places=places)
    for node in former.nodes:
        if node.name not in names and node.name not in renamed:
            yield say("changes.node-removed", node=node.name)
    for each in former.nodes:
        changed = next((node for node in agreed.nodes if node.id == each.id), each)
        if changed.votes != each.votes:
            yield say("changes.node-votes", node=changed.name, former=each.votes, votes=changed.votes)
    yield from _links(former, agreed, renamed)
    yield from _arbiters(former, agreed)
    for name in (*SETTABLE, "engine"):
        old, new = getattr(former, name), getattr(agreed, name)
        if old != new:
            yield say("changes.value", name=name, former=_plain(old), value=_plain(new))
    for name in agreed.quorum.__struct_fields__:
        old, new = getattr(former.quorum, name), getattr(agreed.quorum, name)
        if old != new:
            yield say("changes.value", name=name, former=_plain(old), value=_plain(new))


def _links(former: Agreed, agreed: Agreed, renamed: Mapping[str, str]) -> Iterator[Sentence]:
    """Describe the changes to the links, which are matched by number."""
    before, after = ({link.number: link for link in each.links} for each in (former, agreed))
    for number, link in after.items():
        if number not in before:
            yield say("changes.link-added", link=link.name, kind=link.kind, ends=_ends(link))
            continue
        known = before[number]
        ends, old_ends = _by_node(link), {renamed.get(node, node): end for node, end in _by_node(known).items()}
        for node in (node for node in ends if node in old_ends and ends[node] != old_ends[node]):
            yield say("changes.link-value", link=link.name, name=node, former=old_ends[node], value=ends[node])
        for key in ("name", "kind", "port", "group", "ttl", "broadcast", "baud"):
            old, new = getattr(known, key, None), getattr(link, key, None)
            if old != new:
                yield say("changes.link-value", link=known.name, name=key, former=_plain(old), value=_plain(new))
    for number, link in before.items():
        if number not in after:
            yield say("changes.link-removed", link=link.name)


def _by_node(link: Link) -> Mapping[str, str]:
    return link.devices if isinstance(link, SerialLink) else link.addresses


def _ends(link: Link) -> tuple[str, ...]:
    return tuple(f"{node} {end}" for node, end in _by_node(link).items())


def _arbiters(former: Agreed, agreed: Agreed) -> Iterator[Sentence]:
    before, after = ({arbiter.name: arbiter for arbiter in each.arbiters} for each in (former, agreed))
    for name, arbiter in after.items():
        if name not in before:
            yield say("changes.arbiter-added", arbiter=name, kind=arbiter.kind)
        elif before[name] != arbiter:
            old, new = ({**msgspec.structs.asdict(each), **each.options} for each in (before[name], arbiter))
            keys = [key for key in {**old, **new} if key != "options" and old.get(key) != new.get(key)]
            values = tuple(mask_urls(f"{key} {_plain(old.get(key))} -> {_plain(new.get(key))}") for key in keys)
            yield say("changes.arbiter-values", arbiter=name, values=values)
    yield from (say("changes.arbiter-removed", arbiter=name) for name in before if name not in after)


def _on_votes(former: Agreed, agreed: Agreed) -> Iterator[Sentence]:
    old, new = votes(former), votes(agreed)
    if old == new and former.quorum == agreed.quorum:
        return
    who = _tolerance(agreed, new)
    if old.total == new.total and old.needed == new.needed:
        yield say("changes.votes", total=new.total, needed=new.needed, who=who)
        return
    yield say("changes.votes-before", total=new.total, needed=new.needed, before=old.needed, of=old.total, who=who)


def _tolerance(agreed: Agreed, known: Votes) -> Sentence:
    if len(agreed.nodes) == 1:
        return say("changes.no-other")
    if agreed.quorum.two_node:
        return say("changes.either-may-fail")
    if not known.may_fail:
        light = tuple(node.name for node in agreed.nodes if known.total - node.votes >= known.needed)
        return say("changes.these-may-fail", nodes=light) if light else say("changes.none-may-fail")
    return say("changes.several-may-fail", count=known.may_fail) if known.may_fail > 1 else say("changes.one-may-fail")


def _plain(value: object) -> str:
    return "none" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
