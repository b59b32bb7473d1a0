"""Last man standing: who votes is itself part of the replicated configuration.

Decided here: which nodes are in the electorate, when one leaves it or enters it again, and how the change is made so that
no two sides can ever have a majority each, whatever part of the nodes knows of it.

The electorate stands in the CIB, in a property set of its own (`SET`), and is changed by entries of the log like any
configuration: durable, committed, carried by a snapshot, and the newest known to any member of a view counts, because the
greatest position decides whose configuration that is. Each change has two steps. First both electorates count: a majority of
the former *and* one of the next is needed, for rights and for commitment. When that is committed and everybody in the view
has it, the former is dropped. So any majority of the former that comes together later has a member that knows. (The same idea
as joint consensus in Raft, D. Ongaro, 2014, section 4.3.)

Other changes of the configuration, a replacement of all of it too, leave the electorate as it is (`core/replication/guard`).
Source for the behaviour: Corosync's votequorum(5), last_man_standing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec

from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.nvpairs import own_set_value
from quorate.model.values import whole

if TYPE_CHECKING:
    from .rights import Electorate

SET = "quorate-electorate"
NAME = "quorate-electorate"


class Voters(msgspec.Struct, frozen=True, kw_only=True):
    """`number` grows with every change. `former`: of a change that is not over; both must give a majority."""

    number: int
    names: tuple[str, ...]
    former: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        former = " / " + " ".join(self.former) if self.former else ""
        return f"{self.number} {' '.join(self.names)}{former}"


def parse(text: str) -> Voters | None:
    """The voters that a text names. None if it is no list of voters; then all nodes vote."""
    head, _, former = text.partition("/")
    number, *names = head.split() or [""]
    if not number.isdecimal() or not names:
        return None
    return Voters(number=whole(number), names=tuple(names), former=tuple(former.split()))


def text_in(cib: Cib) -> str:
    """The list of voters as it stands in its own property set, whatever other sets say. It is empty if all nodes vote."""
    return own_set_value(cib, SET, NAME)


def current(electorate: Electorate, cib: Cib) -> Electorate:
    """The electorate as the configuration has it now."""
    voters = parse(text_in(cib)) if electorate.last_man_standing else None
    if voters is None:
        return electorate
    former = msgspec.structs.replace(electorate, voters=voters.former) if voters.former else electorate.former
    return msgspec.structs.replace(electorate, voters=voters.names, former=former)


def next_voters(
    electorate: Electorate, cib: Cib, present: Sequence[str], away_ns: Mapping[str, int], window_ns: int
) -> Voters | None:
    """The next change, if there is one to make. `away_ns`: how long each absent node has been away."""
    known = parse(text_in(cib)) or Voters(number=0, names=tuple(electorate.votes))
    if known.former:
        return Voters(number=known.number + 1, names=known.names)
    names = tuple(
        name
        for name in electorate.votes
        if name in present or (name in known.names and away_ns.get(name, 0) < window_ns)
    )
    if set(names) == set(known.names):
        return None
    return Voters(number=known.number + 1, names=names, former=known.names)


def electorate_xml(text: str) -> bytes:
    pair = f'<nvpair id="{SET}-voters" name="{NAME}" value="{text}"/>'
    return f'<cluster_property_set id="{SET}">{pair}</cluster_property_set>'.encode()


def change_of_voters(voters: Voters, *, node: str, incarnation: int, at: int, client: str) -> entries.Change:
    return entries.Change(
        request=f"{SET}:{voters.number}:{node}:{incarnation}",
        origin=node,
        client=client,
        user="",
        kind="modify",
        section="crm_config",
        xml=b"<crm_config>" + electorate_xml(voters.text) + b"</crm_config>",
        allow_create=True,
        at=at,
    )
