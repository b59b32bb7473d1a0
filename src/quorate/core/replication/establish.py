"""The starting state of a view: whose state is its source, and what the hellos change in it. Equal on every member.

Decided here: the presence of every node, whose history is kept, replaced or erased, which undelivered or unexecuted
requests are void (rules of the log 4, 5, 6, 8). Runs after the snapshot, before the first entry of the view.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.handovers import hand_over, is_replaced
from quorate.model.cib.holdings import forget_what_is_probed
from quorate.model.cib.migrations import doubt_arrivals
from quorate.model.cib.options import option_texts
from quorate.model.cib.private import publish_hidden_by_remotes
from quorate.model.engine.group import View
from quorate.model.entries import MAJORITY_STEP, REMOTE_NODES, RULES, Hello
from quorate.model.sentences import Said, say
from quorate.model.settings.agreed import agreed_in, has_place
from quorate.model.words import in_words

from .apply import bump_status, drop_requests, settle, unsettle, write_node_state
from .membership import enrol
from .notices import lose_node
from .refuted import refute
from .remotes import doubt_served, look_again
from .state import ReplicatedState, coded_by, result_by
from .unseen import set_followed, still_followed

# What the hellos of a view say together: whose state is the view's starting state, and its epoch.
# Decided here, as pure functions of the hellos (equal on every member, because the hellos are equal): the source, the new epoch, whether
# a snapshot is needed, the fate of each member's own history, and the DC. Source: the project's rules of the log, 2 (epoch), 3 (synced),
# 6 (merge).


def _feature_key(feature_set: str) -> tuple[int, ...]:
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

    The same holds for a release that knows remote nodes, but not those of bundles (`core/scheduler/facts/bundles`)."""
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


class SyncPlan(msgspec.Struct, frozen=True, kw_only=True):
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


def make_plan(hellos: Mapping[str, Hello], shut_out: Collection[Hello] = ()) -> SyncPlan:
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
    return SyncPlan(
        source=source.node,
        epoch=(promised // MAJORITY_STEP + 1) * MAJORITY_STEP if _is_majority(ordered, source) else promised + 1,
        needs=needs,
        own_history=own,
        fresh=fresh,
        feature_set=min((hello.feature_set for hello in ordered), key=_feature_key),
        previous_dc=_previous_dc(ordered, source),
        rules=min(hello.rules for hello in ordered),
    )


def _is_majority(ordered: Sequence[Hello], source: Hello) -> bool:
    """Whether the members are one, of every electorate that the source knows. Where a released version is among them, all count as it
    does."""
    if all(hello.electorates for hello in ordered):
        counted = [
            (sum(votes.get(hello.node, 0) for hello in ordered), majority) for votes, majority in source.electorates
        ]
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
    return min(synced.values(), key=lambda hello: (_feature_key(hello.feature_set), hello.node_id)).node


def establish(
    state: ReplicatedState,
    plan: SyncPlan,
    view: View,
    hellos: Mapping[str, Hello],
    known: Sequence[tuple[str, int]],
    idle: Sequence[str] = (),
) -> None:
    """Turn the source's state into the starting state of the view. `known` has name and id of every node by the files; what was agreed
    comes first. `idle` are nodes that are up with another cluster's state, and run nothing."""
    agreed = agreed_in(state.cib)
    for name, node_id in known if agreed is None else ():
        state.record(name).id = node_id
    if plan.rules < entries.SAID_REASONS:
        for fence in state.fences.values():
            fence.request = coded_by(plan.rules, fence.request)
            fence.result = result_by(plan.rules, fence.result) if fence.result is not None else None
    carried_out = (
        {(name, key) for name, hello in hellos.items() for key in hello.running}
        if plan.rules >= entries.ORDERS_END
        else ()
    )
    for name in sorted(hellos):
        _welcome(state, plan, hellos[name], carried_out)
    before = state.presences
    if plan.rules >= entries.PROMISES and plan.needs and hellos[plan.source].may_be_overtaken:
        _unsettle_absent(state, hellos, agreed.awaited if agreed is not None else ())
    for name in sorted(state.nodes):
        if name not in hellos:
            _miss(state, name, view, plan.rules)
        if name in idle and state.presence(name) is not Presence.LEFT:
            settle(state, name, Presence.LEFT, plan.rules)
    enrol(state, agreed)
    if any(
        here is Presence.LOST and before[name] is not here for name, here in state.presences.items() if name in before
    ):
        _doubt_the_rebooted(state)
    doubt_arrivals(state.cib)
    if plan.rules >= entries.MEMBERS_PRIVACY:
        publish_hidden_by_remotes(state.cib)
    bump_status(state)


def _unsettle_absent(state: ReplicatedState, members: Collection[str], awaited: Collection[str]) -> None:
    """Forget who was settled. The nodes that join may come from a partition that has had an arbiter's grant together with them."""
    for name, record in sorted(state.nodes.items()):
        if record.id and name not in members and name not in awaited and settled_by(record.presence) is not None:
            unsettle(state, name)


def goes_down(
    state: ReplicatedState, node: str, boot_id: str, hellos: Mapping[str, Hello], source: str
) -> list[fx.Report | fx.StopNode]:
    """The effects that take this node down, if others were told while it was away that this very boot of it is off: they count on that.
    Otherwise there are none. It is called before `establish`.

    `state` is the source's, which does not say so when the source is this node: then the others' hellos do. Of two that hold
    each other for off the source stays, so that one is left."""
    record = state.nodes.get(node)
    known = record is not None and record.presence is Presence.DOWN and record.boot_id == boot_id
    if not known and not _accusers(node, boot_id, hellos, source):
        return []
    results = [fence.result for fence in state.fences.values() if fence.result is not None]
    mine = next((result for result in reversed(results) if result.target == node and result.confirmed), None)
    stays_off = known and mine is not None and mine.action == "off" and not mine.by_hand
    fields = {
        "device": mine.device if known and mine is not None else "a device",
        "executor": mine.executor if known and mine is not None else "another node",
        "remedy": "the node goes down by itself; test the device: it confirmed what did not happen",
    }
    return [
        fx.Report(severity="critical", code="fenced-and-alive", fields=fields),
        fx.StopNode(how="off" if stays_off else "reboot", cause="fenced while it was away, and still alive"),
    ]


def _accusers(node: str, boot_id: str, hellos: Mapping[str, Hello], source: str) -> list[str]:
    """Members that hold this boot for off, without those that the source itself holds for off."""
    own = hellos.get(node)
    held = set(own.fenced) if own is not None and node == source else set()
    return [
        name
        for name, hello in sorted(hellos.items())
        if name != node and (node, boot_id) in hello.fenced and (name, hello.boot_id) not in held
    ]


def _welcome(state: ReplicatedState, plan: SyncPlan, hello: Hello, carried_out: Collection[tuple[str, str]]) -> None:
    """A member that said hello: its boot, its history, its unexecuted requests. One that has been synced elsewhere may have changed what
    runs there."""
    if plan.rules >= entries.FORMER_NAMES and not has_place(state.cib, hello.node):
        hello = msgspec.structs.replace(hello, status=None)  # it comes again under its new name, and is probed then
    record = state.record(hello.node)
    rebooted = record.boot_id not in ("", hello.boot_id)
    restarted = record.incarnation not in (0, hello.incarnation)
    has_own_history = not restarted and hello.node in plan.own_history
    is_followed = plan.rules >= entries.UNSEEN_FAILURES and still_followed(
        state.cib, record, hello, has_own_history=has_own_history
    )
    if rebooted:
        lose_node(state.lives, state.owed, hello.node)
    if rebooted or restarted or hello.node in plan.fresh:
        is_from_disk = hello.status is not None and not hello.synced  # what it held when it left, in this boot
        if is_from_disk and hello.status is not None:
            status.replace_node_state(state.cib, hello.status)
        if not is_from_disk and record.boot_id != hello.boot_id:
            status.erase_node(state.cib, hello.node)
        elif (
            not hello.synced
            and not is_from_disk
            and plan.rules >= entries.HANDOVERS
            and is_replaced(state.cib, hello.node)
        ):
            hand_over(state.cib, hello.node, hello.active, arrivals=plan.rules >= entries.TRUE_HISTORIES)
        else:
            forget_what_is_probed(state.cib, hello.node)
        drop_requests(state, hello.node, keep=())
    elif hello.node in plan.own_history and hello.status is not None:
        status.replace_node_state(state.cib, hello.status)
        drop_requests(state, hello.node, keep=hello.running)
        if plan.rules >= entries.TRUE_HISTORIES:
            doubt_served(state, hello.node)  # its history tells which connections it had
        if plan.rules >= entries.RETURNS_ALIVE and settled_by(record.presence) is not None:
            look_again(
                state, hello.node
            )  # its clones' instances count as ended: what is found is introduced to the others
    else:
        drop_requests(state, hello.node, keep=hello.running)
    if plan.rules >= entries.REFUTED_FENCINGS and record.presence is Presence.DOWN and not rebooted:
        refute(state, hello.node, hello.boot_id)
    _settle_fences(state, hello, carried_out, plan.rules)
    record.id = hello.node_id
    record.boot_id = hello.boot_id
    record.incarnation = hello.incarnation
    record.feature_set = hello.feature_set
    record.leaving = False
    record.word = ""
    record.presence = Presence.JOINING
    write_node_state(state, hello.node)
    set_followed(state.cib, hello.node, is_followed)


def _settle_fences(state: ReplicatedState, hello: Hello, carried_out: Collection[tuple[str, str]], rules: int) -> None:
    """A newer boot id settles what was owed for this node, and a request that its executor does not run is void. What is being
    `carried_out` (executor, key) comes to its own end: as a rule it is why the node has booted."""
    for fence in state.fences.values():
        if not fence.is_open:
            continue
        request, key = fence.request, f"fence:{fence.request.id}"
        cause: Said = ""
        if request.target == hello.node and request.action != "on" and request.boot_id != hello.boot_id:
            is_why = (
                bool(request.boot_id) and (request.executor, key) in carried_out
            )  # one never seen before may have run all the while
            cause = "" if is_why else say("reasons.target-booted")
        elif request.executor == hello.node and key not in hello.running:
            cause = say("reasons.not-committed")
        if cause:
            result = entries.FenceResult(
                id=request.id,
                target=request.target,
                boot_id=request.boot_id,
                action=request.action,
                executor=request.executor,
                device="",
                confirmed=False,
                void=True,
                reason=in_words(cause),
                at=request.at,
                said=entries.coded(cause),
            )
            fence.result = result_by(rules, result)


def _doubt_the_rebooted(state: ReplicatedState) -> None:
    """A member is lost. With the policy ignore it serves on without votes, and so does whoever has joined it since: a node
    that was rebooted by fencing may be up again, on that side. It is lost with it. The members have no common time here, so the
    policy counts wherever it stands, whatever dates its rule names."""
    if all(text.strip().lower() != "ignore" for text in option_texts(state.cib, "no-quorum-policy")):
        return
    last = {
        fence.result.target: fence.result.action
        for fence in state.fences.values()
        if fence.result is not None and fence.result.confirmed and not fence.result.by_hand
    }
    for name in sorted(state.nodes):
        record = state.nodes[name]
        if record.id and record.presence is Presence.DOWN and last.get(name) == "reboot":
            record.presence = Presence.LOST
            record.losses += 1
            write_node_state(state, name)


def _miss(state: ReplicatedState, name: str, view: View, rules: int) -> None:
    """A known node that is not a member of this view."""
    record = state.nodes[name]
    if record.presence not in (Presence.ONLINE, Presence.JOINING, Presence.GRACED):
        return
    if record.leaving:
        settle(state, name, Presence.LEFT, rules)
        return
    presence = Presence.GRACED if record.id in view.nodes else Presence.LOST
    if presence is record.presence:
        return
    record.presence = presence
    record.losses += presence is Presence.LOST
    write_node_state(state, name)
