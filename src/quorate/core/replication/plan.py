"""What the hellos of a view say together: whose state is the view's starting state, and its epoch.

Decided here, as pure functions of the hellos (equal on every member, because the hellos are equal): the source, the new
epoch, whether a snapshot is needed, the fate of each member's own history, and the DC. Source: the project's rules of
the log, 2 (epoch), 3 (synced), 6 (merge).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec

from quorate.model.entries import MAJORITY_STEP, REMOTE_NODES, RULES, Hello


def feature_key(feature_set: str) -> tuple[int, ...]:
    """Feature sets compare by their numbers; what is no number counts as 0."""
    return tuple(int(part) if part.isdecimal() else 0 for part in feature_set.split("."))


def strangers(hellos: Mapping[str, Hello]) -> tuple[str, ...]:
    """Members whose state belongs to another cluster: they get nothing and count for nothing. Those who were at work together stay, then
    the greater number, then the higher rank. The first settings of all may have been lost before they were committed; who has those alone
    takes the others'."""
    groups: dict[str, list[Hello]] = {}
    for hello in hellos.values():
        if hello.identity and not (hello.dirty and hello.settings_epoch == 1):
            groups.setdefault(hello.identity, []).append(hello)
    if len(groups) < 2:
        return ()
    ours = max(groups, key=lambda identity: _standing(groups[identity]))
    return tuple(sorted(hello.node for identity, group in groups.items() if identity != ours for hello in group))


def _standing(group: Sequence[Hello]) -> tuple[object, ...]:
    return (sum(hello.synced for hello in group), len(group), max(rank(hello) for hello in group))


def outdated(hellos: Mapping[str, Hello]) -> tuple[str, ...]:
    """Members of a release that takes what runs on remote nodes for stopped, where there are remote nodes: one of them as DC would start it
    a second time. They get nothing and count for nothing. Who has not left since it was let in stays: that was before the first member that
    knows remote nodes came, and as long as it is here none of them is connected (`core/executor`). So does one that knows more than all who
    have remote nodes: theirs may be gone. One that stays lets in all others, so then everybody does: otherwise the members would part.

    The same holds for a release that knows remote nodes, but not those of bundles (`core/scheduler/facts/resting`)."""
    serving = [hello for hello in hellos.values() if hello.admits]
    admitted = {boot_id for hello in serving for boot_id in hello.admits}
    least = max((hello.least_rules for hello in serving), default=REMOTE_NODES)
    old = {name: hello for name, hello in sorted(hellos.items()) if hello.rules < least}
    found = tuple(
        name
        for name, hello in old.items()
        if hello.boot_id not in admitted
        if any((each.position, each.synced) > (hello.position, hello.synced) for each in serving)
    )
    return found if len(found) == len(old) else ()


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """How the members of a view come to one starting state. `source`: name of the member whose state all start from. `epoch`: to be
    promised by all. `needs`: members that do not hold the source's state. `own_history`: members whose own node_state replaces what the
    source has of them. `fresh`: members whose history is unknown (new manager or unsynced): erase it and probe. `rules`: of the log's later
    rules, those that all members know."""

    source: str
    epoch: int
    needs: tuple[str, ...]
    own_history: tuple[str, ...]
    fresh: tuple[str, ...]
    feature_set: str
    previous_dc: str | None
    rules: int = RULES


def rank(hello: Hello) -> tuple[object, ...]:
    """The greatest decides the configuration: lineage before version, so that a minority's higher epoch does not win.

    With equal positions the configurations are equal; then one that held the state of its last view knows the status too,
    and one that comes from its disk alone does not; then the later version, then the lowest id."""
    return (hello.position, hello.synced, hello.cib_version, -hello.node_id)


def make_plan(hellos: Mapping[str, Hello], shut_out: Collection[Hello] = ()) -> Plan:
    """`hellos` by node name, at least one. Who votes now the source knows best. A member is fresh when it did not come out of a
    view with the state (a new manager, or one that never finished synchronising): its memory of what it runs is gone.

    `shut_out`: of members that are `outdated`. They do not know it, and wait for the snapshot of the epoch that follows from all hellos:
    this view gets another epoch."""
    ordered = sorted(hellos.values(), key=lambda hello: hello.node_id)
    source = max(ordered, key=rank)
    same = [
        hello
        for hello in ordered
        if hello.synced and hello.state_digest == source.state_digest and hello.position == source.position
    ]
    same_names = {hello.node for hello in same} | {source.node}
    needs = tuple(hello.node for hello in ordered if hello.node not in same_names)
    own = tuple(hello.node for hello in ordered if hello.node in needs and hello.synced and hello.status is not None)
    fresh = tuple(hello.node for hello in ordered if not hello.synced)
    promised = max(hello.promised for hello in [*ordered, *shut_out]) + (MAJORITY_STEP if shut_out else 0)
    return Plan(
        source=source.node,
        epoch=(promised // MAJORITY_STEP + 1) * MAJORITY_STEP if _is_majority(ordered, source) else promised + 1,
        needs=needs,
        own_history=own,
        fresh=fresh,
        feature_set=min((hello.feature_set for hello in ordered), key=feature_key),
        previous_dc=_previous_dc(ordered, source),
        rules=min(hello.rules for hello in ordered),
    )


def _is_majority(ordered: Sequence[Hello], source: Hello) -> bool:
    """Whether the members are one, of every electorate that the source knows. Where a released version is among them, all count as it
    does."""
    if all(hello.electorates for hello in ordered):
        counted = [(sum(votes.get(hello.node, 0) for hello in ordered), majority) for votes, majority in source.electorates]
        return all(0 < majority <= voting for voting, majority in counted)
    voting = sum(hello.votes for hello in ordered if not source.voters or hello.node in source.voters)
    return 0 < source.majority <= voting


def _previous_dc(ordered: Sequence[Hello], source: Hello) -> str | None:
    """The DC stays: the source's own idea first (it holds the lineage), if that node is here."""
    present = {hello.node for hello in ordered}
    return source.dc if source.dc in present else None


def pick_dc(synced: Mapping[str, Hello], previous: str | None) -> str | None:
    """Sticky, else the member with the lowest feature set, then the lowest id; None while nobody is synced."""
    if previous is not None and previous in synced:
        return previous
    if not synced:
        return None
    return min(synced.values(), key=lambda hello: (feature_key(hello.feature_set), hello.node_id)).node
