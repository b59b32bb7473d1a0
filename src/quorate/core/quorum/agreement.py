"""The cluster's settings as they change: which may follow which, and who votes by them.

They stand in the CIB, in a set of their own (`model/settings/agreed`), and change by entries of the log in two steps, as the voters of
`last_man_standing` do (`core/quorum/last_man`): first the former and the next electorate count, then, when everybody has that, the next
alone. So any majority of the former that comes together later has a member that knows. (Joint consensus: D. Ongaro, 2014, section 4.3.)

Decided here: the order of the steps, whatever the members' state. Whether absent nodes allow a change decides
`core/replication/membership`, who begins one `core/manager/settings`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

import msgspec
from lxml import etree

from quorate.core.quorum.conditions import Presence, writes_no_more
from quorate.model import entries
from quorate.model.arbiters import COMING, Arbiter
from quorate.model.cib import Cib
from quorate.model.cib.nvpairs import pair_value
from quorate.model.entries import Hello
from quorate.model.sentences import Said, Sentence, say
from quorate.model.settings import ConfiguredNode, Quorum
from quorate.model.settings.agreed import NAME, SET, Agreed, AgreedError, agreed_in, differences
from quorate.model.shared_settings import SHARED_DEFAULTS

from .last_man import current
from .rights import Electorate


def electorate_of(agreed: Agreed) -> Electorate:
    """The electorate that these settings make, without the voters of `last_man_standing`, which stand elsewhere. A node that was added gets
    its vote when it has come: until then all is as if it were not there."""
    seated = tuple(node for node in agreed.nodes if node.name not in agreed.awaited)
    quorum = _of_the_seated(agreed, seated) if agreed.awaited else agreed.quorum
    return Electorate(
        votes={node.name: node.votes for node in seated},
        two_node=quorum.two_node,
        wait_for_all=quorum.wait_for_all,
        arbiter_votes=sum(arbiter.weight for arbiter in agreed.arbiters),
        tie_breakers=quorum.tie_breakers(seated),
        last_man_standing=quorum.last_man_standing,
        former=electorate_of(agreed.former) if agreed.former is not None else None,
        awaited=agreed.awaited,
    )


def _of_the_seated(agreed: Agreed, seated: Sequence[ConfiguredNode]) -> Quorum:
    """Two that wait for a third have the options of a cluster of two."""
    is_pair = (
        len(seated) == 2 and not agreed.quorum.auto_tie_breaker and not any(each.weight for each in agreed.arbiters)
    )
    waits = is_pair or (agreed.quorum.wait_for_all and len(seated) > 1)
    return msgspec.structs.replace(agreed.quorum, two_node=is_pair, wait_for_all=waits)


def electorate_in(cib: Cib, local: Electorate) -> Electorate:
    """Who votes by this configuration. `local`: by this node's file, which counts while nothing was agreed."""
    known = cib.derived.get("electorate")
    if known is None or known[0] != cib.configuration_changes:
        agreed = agreed_in(cib)
        known = (cib.configuration_changes, None if agreed is None else current(electorate_of(agreed), cib))
        cib.derived["electorate"] = known
    found = known[1]
    return found if isinstance(found, Electorate) else current(local, cib)


def arbiters_of(agreed: Agreed) -> tuple[Arbiter, ...]:
    """Who is asked: while a change is not over those of before, whose votes the former settings need."""
    return agreed.arbiters if agreed.former is None else agreed.former.arbiters


def coming_arbiters(agreed: Agreed) -> tuple[Arbiter, ...]:
    """Who is asked beside them while a change is not over, since the next settings need their votes. One that takes the place of another
    has its name already, so each has one of its own until then. One that only gets other votes is here, too; `core/arbitration` asks it
    once for both."""
    former = agreed.former
    if former is None:
        return ()
    new = [each for each in agreed.arbiters if each.weight and not any(each.is_as(other) for other in former.arbiters)]
    return tuple(msgspec.structs.replace(each, name=each.name + COMING) for each in new)


def leaving_arbiters(agreed: Agreed) -> frozenset[str]:
    """The names of the former arbiters that count for the former settings only."""
    former = agreed.former
    if former is None:
        return frozenset()
    return frozenset(each.name for each in former.arbiters if not any(each.is_as(other) for other in agreed.arbiters))


def begun(present: Agreed, following: Agreed) -> Agreed:
    """The first step from one to the other. A node that is new has never been here."""
    known = {node.name for node in present.nodes} - set(present.awaited)
    return msgspec.structs.replace(
        following,
        epoch=present.epoch + 1,
        identity=present.identity,
        former=present,
        awaited=tuple(node.name for node in following.nodes if node.name not in known),
    )


def arrival(present: Agreed, names: Collection[str]) -> Agreed:
    """The first step by which nodes that were awaited, and are here, get their votes."""
    awaited = tuple(name for name in present.awaited if name not in names)
    return msgspec.structs.replace(present, epoch=present.epoch + 1, former=present, awaited=awaited)


def is_arrival(step: Agreed) -> bool:
    """Whether nothing but that is changed."""
    former = step.former
    return former is not None and set(step.awaited) < set(former.awaited) and step.says_the_same(former)


def ended(step: Agreed) -> Agreed:
    """The second step: the former does not count any more."""
    return msgspec.structs.replace(step, former=None)


def undone(step: Agreed) -> Agreed:
    """Another second step: back to the former, when what the change rests on is not so any more."""
    assert step.former is not None
    return msgspec.structs.replace(step.former, epoch=step.epoch + 1)


def objection(present: Agreed | None, following: Agreed) -> Said:
    """Why the one cannot follow the other; "" when it can."""
    if present is None:
        is_first = following.epoch == 1 and following.former is None and bool(following.identity)
        return "" if is_first else say("refusals.settings-too-early")
    if following.identity != present.identity:
        return say("refusals.settings-foreign")
    if present.former is not None:
        return "" if following in (ended(present), undone(present)) else say("refusals.settings-under-way")
    if following.epoch != present.epoch + 1 or following.former != present:
        return say("refusals.settings-old", epoch=present.epoch)
    return ""


def settings_xml(text: str) -> bytes:
    holder = etree.Element("cluster_property_set", {"id": SET})
    etree.SubElement(holder, "nvpair", {"id": f"{SET}-agreed", "name": NAME, "value": text})
    return etree.tostring(holder)


def change(agreed: Agreed, *, request: str, node: str, at: int, client: str, user: str = "") -> entries.Change:
    return entries.Change(
        request=request,
        origin=node,
        client=client,
        user=user,
        kind="modify",
        section="crm_config",
        xml=b"<crm_config>" + settings_xml(agreed.text) + b"</crm_config>",
        allow_create=True,
        at=at,
    )


def proposed(xml: bytes | None) -> Agreed | None:
    """The settings that a change brings, if it is one of them. Raises AgreedError."""
    if not xml or SET.encode() not in xml:
        return None
    root = etree.fromstring(xml)
    sets = [each for each in root.iter("cluster_property_set") if each.get("id") == SET]
    text = pair_value(sets, NAME)
    return Agreed.parse(text) if text else None


# Who counts by the files, while the nodes have not agreed on settings yet.
# Each node then counts by its own quorate.toml. Two that differ in the cluster's name, nodes, votes, quorum options or arbiters may both
# find a majority, so together they have no right that rests on one. Links and times give no right, and may differ. Who has met such a
# node remembers it, and tells whom it meets: the other may be acting by its own count, until it comes back with an equal file or is off.
# Decided here: whether the files differ. Source of each node's word is its hello; a released version tells a digest only, and is not
# judged.

Counts = tuple[tuple[str, str], ...]  # (node, what it counts by), sorted


def counted_by(file: Agreed) -> str:
    """What of it decides who has rights; one line, the same for equal values."""
    return msgspec.structs.replace(file.bare, links=(), engine="", token_ms=0, watchdog_ms=0, **SHARED_DEFAULTS).text


def gathered(hellos: Mapping[str, Hello]) -> Counts:
    """What each member of a view counts votes by, and what the members heard of other nodes before. It is taken from the hellos, so it is
    equal on all members."""
    return tuple(
        sorted(
            {
                pair
                for name, hello in hellos.items()
                for pair in hello.counts
                if pair[0] == name or pair[0] not in hellos
            }
        )
    )


def differing(counts: Counts, members: Iterable[str], presences: Mapping[str, Presence]) -> Counts:
    """Every node's word, if they are not all the same; nothing when they are. Who is off counts by nothing."""
    here = set(members)
    acting = tuple(
        pair for pair in counts if pair[0] in here or not writes_no_more(presences.get(pair[0], Presence.UNSEEN))
    )
    return acting if len({text for _, text in acting}) > 1 else ()


def told_apart(counts: Counts, node: str) -> tuple[str, tuple[Sentence, ...]]:
    """The first node that counts otherwise than this one, and what it has otherwise, a few words for each."""
    own = next((text for name, text in counts if name == node), "")
    other, theirs = next(((name, text) for name, text in counts if text != own), ("", ""))
    try:
        return other, differences(Agreed.parse(own), Agreed.parse(theirs))
    except AgreedError:
        return other, (say("settings.unknown"),)
