"""How one entry changes the replicated state. Deterministic: the same state and entry give the same state everywhere.

Decided here: the outcome of each entry, including refusals. Not decided here: when an entry is committed (`machine`),
what is done because of it (controller, executor, fencing). Nothing here may raise for bad content of an entry: a
refusal is an outcome like any other, because every member must come to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import assert_never

import msgspec

from quorate.core.quorum.conditions import Presence, is_present, settled_by, writes_no_more
from quorate.model import entries
from quorate.model.cib import CibVersion, Operation, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.document import VERSION_MAX
from quorate.model.cib.holdings import (
    forget_first_probes,
    held,
    is_doubtful_stop,
    is_first_probe,
    mark_doubtful,
    mark_first_probe,
    mark_holding,
)
from quorate.model.cib.migrations import doubt_arrivals, is_outdated, note_departure, note_result, take_for_arrived
from quorate.model.cib.private import (
    becomes_private,
    delete_private,
    is_private,
    known_attribute,
    set_attribute,
    set_private,
)
from quorate.model.cib.remotes import mark_away, remote_names
from quorate.model.entries import Position
from quorate.model.sentences import Said, say
from quorate.model.settings.agreed import has_place
from quorate.model.state.fencings import LAPSE as LAPSE
from quorate.model.values import expand_score
from quorate.model.words import in_words

from . import unseen
from .guard import at_stake, bring_back, guarded, kept_nodes, takes_from_status
from .notices import forget_node, lose_node, note_begin, note_end, note_life
from .remotes import meet, meets, part, parts
from .state import FenceState, ReplicatedState, coded_by, result_by

OK, NO_SUCH, BAD_CONFIGURATION, QUORUM, UNSAFE, FAULT = 0, 105, 78, 106, 107, 70
ORIGIN = "quorate"


class Applied(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of applying one entry. `rc` is a Pacemaker exit code. `config`: the configuration changed, so the entry belongs in the
    journal. `void`: the entry had no place here and its submitter must derive it anew. `fault`: an error of ours that it met, for the log.
    `changed` is False for what stood there already."""

    rc: int = OK
    message: Said = ""
    config: bool = False
    void: bool = False
    fault: str = ""
    changed: bool = True


class Rules(msgspec.Struct, frozen=True, kw_only=True):
    """What applying depends on beside the state: equal on all members of the view."""

    feature_set: str
    lineage_reached: bool
    later: int = entries.RULES  # up to which of the log's later rules all members know them


def apply_entry(state: ReplicatedState, entry: entries.Entry, rules: Rules) -> Applied:
    """Change the state by one entry that took its place in the order. What nobody foresaw is a refusal as well: the same error
    meets every member, and would end all their managers, again and again."""
    try:
        return _applied(state, entry, rules)
    except MemoryError:
        raise  # of this member alone
    except Exception as error:
        message = say("refusals.fault", kind=type(error).__name__, error=str(error))
        if request := getattr(entry, "request", ""):
            state.remember_fate(request, FAULT, message)
        return Applied(rc=FAULT, message=message, fault=in_words(message))


def _applied(state: ReplicatedState, entry: entries.Entry, rules: Rules) -> Applied:
    match entry:
        case entries.Change():
            return _change(state, entry, rules)
        case entries.AttributeUpdate():
            return _attribute(state, entry, rules)
        case entries.ActionRequest():
            return _action(state, entry, rules)
        case entries.ActionCancel():
            return Applied()
        case entries.ActionResult():
            return _result(state, coded_by(rules.later, entry), rules)
        case entries.HistoryCleared(fences=True):
            for key in [key for key, fence in state.fences.items() if not fence.is_open]:
                if entry.node in (None, state.fences[key].request.target):
                    del state.fences[key]  # what is open is owed, and stays
            state.remember_fate(entry.request, OK, "")
            return Applied()
        case entries.HistoryCleared():
            for part in _without_the_holding(state, entry):
                _status(state, clear_history(state.cib, part))
            doubt_arrivals(state.cib)
            _forget_monitors(state, entry)
            state.remember_fate(entry.request, OK, "")
            return Applied()
        case entries.FenceRequest():
            return _fence(state, coded_by(rules.later, entry))
        case entries.FenceResult():
            return _fenced(state, result_by(rules.later, entry), rules)
        case entries.ManagerLapsed():
            return _manager_lapsed(state, entry)
        case entries.PeerLapsed():
            return _peer_lapsed(state, entry)
        case entries.ArbiterGrant():
            for name in entry.unsettles if rules.later >= entries.PROMISES else ():
                unsettle(state, name)
            return Applied()  # volatile: each node's arbitration counts it by its own clock
        case entries.PromiseStated() | entries.PromisesStored() | entries.LineageOpened():
            return Applied()  # each node keeps its own table of promises, and `entry_log` opens the lineage
        case entries.TakeoverWord():
            return _takeover_word(state, entry)
        case entries.ShutdownAsked():
            _status(state, status.set_attribute(state.cib, entry.node, "shutdown", str(entry.at)))
            return Applied()
        case entries.ShutdownDone():
            return _shutdown_done(state, entry)
        case entries.IdleAsked():
            return Applied()
        case entries.Noted():
            state.remember_fate(entry.request, entry.rc, entry.message)
            return Applied(rc=entry.rc, message=entry.message)
        case _:
            assert_never(entry)


def bump_status(state: ReplicatedState) -> None:
    version = state.cib.version
    state.cib.version = CibVersion(version.admin_epoch, version.epoch, min(version.num_updates + 1, VERSION_MAX))


def _status(state: ReplicatedState, changed: bool) -> None:
    if changed:
        bump_status(state)


def operation_of(change: entries.Change, *, accepted: bool = False) -> Operation:
    """The CIB operation of an entry: the same when it is applied and when the journal is read again, where it is `accepted`: access lists
    may look at the status, which is not kept, and another release may have judged it."""
    return Operation(
        kind=change.kind,
        section=change.section,
        xpath=change.xpath,
        xml=change.xml,
        allow_create=change.allow_create,
        force=change.forced,
        user=change.user,
        written=_stamp(change.at),
        origin=change.origin,
        client=change.client,
        at=change.at,
        groups=change.groups,
        accepted=accepted,
    )


def _change(state: ReplicatedState, entry: entries.Change, rules: Rules) -> Applied:
    known = state.fates.get(entry.request) if entry.request else None
    if known is not None:  # the same request came twice: its first outcome stands
        return Applied(rc=known[0], message=known[1], changed=False)
    if not entry.is_of_status and not entry.forced and not rules.lineage_reached:
        return Applied(void=True, message=say("refusals.epoch-young"))
    running = at_stake(state) if takes_from_status(entry) else None
    outcome = guarded(state.cib, operation_of(entry))
    if running is not None:
        bring_back(state, running)
        for name in kept_nodes(state):
            write_node_state(state, name)
    if outcome.rc == OK and outcome.config_changed:
        state.position = Position(state.position.lineage, state.position.index + 1)
        if entry.forced and not rules.lineage_reached:
            state.forked = f"{entry.origin} by {entry.user or entry.client} at {_stamp(entry.at)}"
    state.remember_fate(entry.request, outcome.rc, outcome.said)
    is_new = outcome.changed or running is not None  # what was brought back may be more than the document held
    return Applied(
        rc=outcome.rc, message=outcome.said, config=outcome.rc == OK and outcome.config_changed, changed=is_new
    )


_DAYS = ("Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed")
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


def _stamp(wall: int) -> str:
    """Wall seconds as ctime() in UTC (every replica must write the same text, wherever it stands)."""
    days, seconds = divmod(wall, 86_400)
    # civil from days, H. Hinnant's algorithm
    shifted = days + 719_468
    era, doe = divmod(shifted, 146_097)
    yoe = (doe - doe // 1_460 + doe // 36_524 - doe // 146_096) // 365
    doy = doe - (365 * yoe + yoe // 4 - yoe // 100)
    mp = (5 * doy + 2) // 153
    day = doy - (153 * mp + 2) // 5 + 1
    month = mp + 3 if mp < 10 else mp - 9
    year = yoe + era * 400 + (1 if month <= 2 else 0)
    clock = f"{seconds // 3600:02}:{seconds % 3600 // 60:02}:{seconds % 60:02}"
    return f"{_DAYS[days % 7]} {_MONTHS[month - 1]} {day:2} {clock} {year}"


def next_value(current: str | None, name: str, value: str) -> str:
    """What an attribute becomes when it is set to `value`, which may say how much is added: `++`, `+=N`, `name++`, `name+=N`."""
    is_short = value.startswith(("++", "+="))  # the attribute daemon's own form
    return expand_score(current, name, name + value if is_short else value)


def _attribute(state: ReplicatedState, entry: entries.AttributeUpdate, rules: Rules) -> Applied:
    cib = state.cib
    known = state.fates.get(entry.request) if entry.request else None
    if known is not None:  # the same request came twice: a step counts once
        return Applied(rc=known[0], message=known[1], changed=False)
    value = entry.value
    if value is not None and not entry.pattern:
        value = next_value(known_attribute(cib, entry.node, entry.name, entry.set_type), entry.name, value)
    if entry.pattern:
        changed = status.delete_attributes(cib, entry.node, entry.name) | delete_private(cib, entry.node, entry.name)
    elif rules.later >= entries.MEMBERS_PRIVACY:
        changed = set_attribute(
            cib, entry.node, entry.name, value, entry.set_type, entry.set_id, asks_private=entry.private
        )
    elif is_private(cib, entry.name) or (entry.private and becomes_private(cib, entry.name)):
        changed = set_private(cib, entry.node, entry.name, value)
    else:
        changed = status.set_attribute(cib, entry.node, entry.name, value, entry.set_type, entry.set_id)
    _status(state, changed)
    state.remember_fate(entry.request, OK, "")
    return Applied(changed=changed)


def _action(state: ReplicatedState, entry: entries.ActionRequest, rules: Rules) -> Applied:
    if not is_present(state.presence(entry.executor)):
        return Applied(void=True, message=say("refusals.no-member", node=entry.executor))
    _close_monitors(state, entry, rules)
    state.pending[entry.key] = entry
    note_begin(state.owed, entry)
    doubtful = is_doubtful_stop(state.cib, entry.node, entry.resource, entry.operation)
    is_first = rules.later >= entries.REFUTED_FENCINGS and is_first_probe(state.cib, entry)
    marks = _marks_of(state, entry, rules)
    _status(state, status.record_pending(state.cib, entry))
    if is_first:
        mark_first_probe(state.cib, entry)
    unseen.mark(state.cib, entry, marks)
    note_departure(state.cib, entry.resource, entry.operation, entry.meta)
    if doubtful:
        mark_doubtful(state.cib, entry.node, entry.resource)
    return Applied()


def _marks_of(
    state: ReplicatedState, entry: entries.ActionRequest | entries.ActionResult, rules: Rules
) -> unseen.Marks:
    if rules.later < entries.UNSEEN_FAILURES:
        return {}
    return unseen.marks_of(state.cib, entry, counts=rules.later >= entries.COUNTED_QUESTIONS)


def _close_monitors(state: ReplicatedState, entry: entries.ActionRequest, rules: Rules) -> None:
    """Close the monitors that a request ends, as the executor does: a change of the resource's state ends its monitors, and a new one takes
    the place of the same. One that had not been heard of yet never will be."""
    if entry.interval_ms:
        _close(state, entry.node, entry.resource, (entry.operation, entry.interval_ms))
    elif entry.operation not in entries.LEAVES_MONITORS:
        _close(state, entry.node, entry.resource)
        if rules.later >= entries.TRUE_HISTORIES:
            status.drop_pending_monitors(state.cib, entry.node, entry.resource)


def _without_the_holding(state: ReplicatedState, entry: entries.HistoryCleared) -> list[entries.HistoryCleared]:
    """What runs on a node that has left can be forgotten by nobody: no probe would find it again. Its fail counts can."""
    holding = {name for name, record in state.nodes.items() if record.presence is Presence.HOLDING}
    if not holding or not entry.history or entry.node not in (None, *holding):
        return [entry]
    names = status.node_names(state.cib) if entry.node is None else [entry.node]
    return [msgspec.structs.replace(entry, node=name, history=name not in holding) for name in names]


def _forget_monitors(state: ReplicatedState, entry: entries.HistoryCleared) -> None:
    """Monitors whose history is forgotten are not run any more; for those whose failures are forgotten it goes on."""
    if not entry.history or entry.failures_only:
        return
    for key, request in list(state.pending.items()):
        if (
            request.interval_ms
            and entry.node in (None, request.node)
            and entry.concerns(request.resource)
            and entry.operation in (None, request.operation)
            and entry.interval_ms in (None, request.interval_ms)
        ):
            del state.pending[key]


def _close(state: ReplicatedState, node: str, resource: str, slot: tuple[str, int] | None = None) -> None:
    for key, request in list(state.pending.items()):
        if request.interval_ms and (request.node, request.resource) == (node, resource):
            if slot in (None, (request.operation, request.interval_ms)):
                del state.pending[key]


def _result(state: ReplicatedState, entry: entries.ActionResult, rules: Rules) -> Applied:
    request = state.pending.pop(entry.key, None)
    if (
        request is None
        and rules.later >= entries.OUTDATED_PROBES
        and not meets(entry)
        and is_outdated(state.cib, entry)
    ):
        return Applied()
    if request is not None:
        note_end(state.owed, state.pending.values(), request, entry)
        note_life(state.lives, state.owed, request, entry, introduces=rules.later >= entries.TRUE_HISTORIES)
    if entry.status == status.CANCELLED:
        _close(state, entry.node, entry.resource, (entry.operation, entry.interval_ms))
    is_known = status.knows_failure(state.cib, entry)
    doubtful = is_doubtful_stop(state.cib, entry.node, entry.resource, entry.operation)
    marks = _marks_of(state, entry, rules)
    changed = status.record_result(state.cib, entry, rules.feature_set)
    if doubtful:
        mark_doubtful(state.cib, entry.node, entry.resource)
    unseen.mark(state.cib, entry, marks)
    if rules.later >= entries.OUTDATED_PROBES and entry.operation == "migrate_to" and entry.rc != status.RC_REFUSED:
        _drop_probes(state, entry.migrate_target or "", entry.resource)
    note_result(state.cib, entry)
    if (
        changed and not is_known and not marks
    ):  # the same result once more must not count twice, nor what ends with an answer
        status.count_failure(state.cib, entry)
    if meets(entry):
        meet(state, entry, follows=rules.later >= entries.UNSEEN_FAILURES)
    elif parts(entry):
        part(state, entry, awaits=rules.later >= entries.AWAITED_REMOTES)
    _status(state, changed)
    return Applied()


def _drop_probes(state: ReplicatedState, node: str, resource: str) -> None:
    """What was asked before the resource was let go to the node is answered by what was true before. It is asked again."""
    probes = {
        key
        for key, request in state.pending.items()
        if (request.node, request.resource, request.operation, request.interval_ms) == (node, resource, "monitor", 0)
    }
    for key in probes:
        del state.pending[key]
    if probes:
        _status(state, status.void_pending(state.cib, node, set(status.pending_keys(state.cib, node)) - probes))


def drop_requests(state: ReplicatedState, executor: str, keep: Sequence[str]) -> None:
    """Requests that their executor does not know were never committed there: void, to be derived anew."""
    nodes = {executor}
    for request in sorted(state.pending.values(), key=lambda request: request.key):
        if request.executor == executor and request.key not in keep:
            nodes.add(request.node)
            del state.pending[request.key]
    for node in sorted(nodes):
        running = [key for key, request in state.pending.items() if request.node == node]
        _status(state, status.void_pending(state.cib, node, running))


def _fence(state: ReplicatedState, entry: entries.FenceRequest) -> Applied:
    if entry.id in state.fences:
        return Applied(void=True, message=say("refusals.same-request"))
    record = state.nodes.get(entry.target)
    if record is not None and record.boot_id not in ("", entry.boot_id) and entry.action != "on":
        return Applied(void=True, message=say("refusals.booted", node=entry.target))
    state.fences[entry.id] = FenceState(request=entry)
    state.trim_fences()
    return Applied()


def _fenced(state: ReplicatedState, entry: entries.FenceResult, rules: Rules) -> Applied:
    fence = state.fences.get(entry.id)
    if fence is None and not entry.by_hand:
        return Applied(void=True, message=say("refusals.no-request"))
    if fence is not None and fence.result is not None:
        return Applied(message=say("refusals.settled"))
    presence = state.presence(entry.target)
    if entry.by_hand and entry.confirmed and is_present(presence) and presence is not Presence.GRACED:
        # it came back while the word was on its way: what it runs is not free
        return Applied(rc=UNSAFE, message=say("refusals.is-back", node=entry.target))
    if fence is None:  # the operator's word without a request: kept in the history as one
        cause = say("reasons.confirmed")
        request = entries.FenceRequest(
            id=entry.id,
            target=entry.target,
            boot_id=entry.boot_id,
            action=entry.action,
            origin=entry.executor,
            client="manual",
            executor=entry.executor,
            devices=(),
            timeout_ms=0,
            delay_ms=0,
            cause=in_words(cause),
            at=entry.at,
            said=cause,
        )
        fence = FenceState(request=coded_by(rules.later, request))
        state.fences[entry.id] = fence
    fence.result = entry
    state.trim_fences()
    if entry.confirmed and not entry.void and entry.action != "on":
        record = state.record(entry.target)
        if record.boot_id not in ("", entry.boot_id):
            return Applied(message=say("refusals.booted-late", node=entry.target))
        settle(state, entry.target, Presence.LAPSED if entry.device == LAPSE else Presence.DOWN)
        if entry.by_hand:  # what is owed for this node is settled by the operator's word
            for other in state.fences.values():
                if other.is_open and other.request.target == entry.target and other.request.action != "on":
                    other.result = entry
    return Applied()


def settle(state: ReplicatedState, name: str, presence: Presence, later: int = entries.RULES) -> None:
    """A node is certainly without its resources: forget its history and attributes, close what it was doing. `later`: as in `Rules`.

    A clean departure proves only what was emptied before it. What still may run there is remembered, with the node's attributes:
    by them it may be in maintenance."""
    record = state.record(name)
    record.leaving = False
    served = {r.node for r in state.pending.values() if r.executor == name != r.node}  # remote nodes: they live on
    for request in [r for r in state.pending.values() if name in (r.executor, r.node)]:
        state.pending.pop(request.key)
    for node in sorted(served):
        status.void_pending(state.cib, node, [key for key, request in state.pending.items() if request.node == node])
    if presence is Presence.LEFT:
        if later >= entries.REFUTED_FENCINGS:
            forget_first_probes(state.cib, name)
        unseen.forget_served_elsewhere(state.cib, name)
        if later >= entries.UNSEEN_FAILURES:
            mark_holding(state.cib, name, record.boot_id)  # if it holds nothing, that is taken back below
    if presence is Presence.LEFT and held(state.cib, name):
        forget_node(state.owed, name)
        record.presence = Presence.HOLDING
        take_for_arrived(state.cib, name)
        status.set_attribute(state.cib, name, "shutdown", None)
    else:
        record.presence = presence
        lose_node(state.lives, state.owed, name)
        status.erase_node(state.cib, name)
        doubt_arrivals(state.cib)
    write_node_state(state, name)
    bump_status(state)


def unsettle(state: ReplicatedState, name: str) -> None:
    """Take an absent node for lost again: it may have booted, got an arbiter's grant and started services since it was settled."""
    record = state.nodes.get(name)
    if record is not None and writes_no_more(record.presence):
        record.presence, record.word = Presence.LOST, ""
        record.losses += 1
        write_node_state(state, name)
        bump_status(state)


def _manager_lapsed(state: ReplicatedState, entry: entries.ManagerLapsed) -> Applied:
    record = state.nodes.get(entry.node)
    if record is None or record.presence is not Presence.GRACED or record.incarnation != entry.incarnation:
        return Applied(void=True, message=say("refusals.no-grace", node=entry.node))
    record.presence = Presence.LOST
    record.losses += 1
    write_node_state(state, entry.node)
    bump_status(state)
    return Applied()


def _peer_lapsed(state: ReplicatedState, entry: entries.PeerLapsed) -> Applied:
    record = state.nodes.get(entry.node)
    if record is None or record.presence not in (Presence.LOST, Presence.UNSEEN) or record.boot_id != entry.boot_id:
        return Applied(void=True, message=say("refusals.not-absent", node=entry.node))
    settle(state, entry.node, Presence.LAPSED)
    return Applied()


def _takeover_word(state: ReplicatedState, entry: entries.TakeoverWord) -> Applied:
    """Record a person's word on the takeover from this boot of a lost node; the last word counts."""
    record, node = state.nodes.get(entry.node), entry.node
    message: Said
    if record is None:
        rc, message = NO_SUCH, say("refusals.no-node", node=node)
    elif is_present(record.presence):
        rc, message = UNSAFE, say("refusals.is-alive", node=node)
    elif settled_by(record.presence) is not None:
        rc, message = UNSAFE if entry.once else OK, say("refusals.is-off", node=node)
    elif record.presence is Presence.HOLDING:
        rc, message = UNSAFE, say("refusals.left-serving", node=node)
    elif record.boot_id != entry.boot_id:
        rc, message = UNSAFE, say("refusals.booted-look", node=node)
    elif entry.loss not in (0, record.losses):
        rc, message = UNSAFE, say("refusals.lost-again", node=node)
    elif entry.once and record.word:
        rc, message = UNSAFE, say("refusals.answered", node=node, word=record.word)
    else:
        record.word = entry.word
        rc, message = OK, ""
    state.remember_fate(entry.request, rc, message)
    return Applied(rc=rc, message=message)


def _shutdown_done(state: ReplicatedState, entry: entries.ShutdownDone) -> Applied:
    record = state.nodes.get(entry.node)
    if record is None or not is_present(record.presence):
        return Applied(void=True, message=say("refusals.not-here", node=entry.node))
    record.leaving = True
    write_node_state(state, entry.node)
    bump_status(state)
    return Applied()


_NODE_STATES: dict[Presence, tuple[bool, str, str, str]] = {
    # in_ccm, crmd, join, expected
    Presence.JOINING: (True, "online", "pending", "member"),
    Presence.ONLINE: (True, "online", "member", "member"),
    Presence.GRACED: (True, "online", "member", "member"),
    Presence.LOST: (False, "offline", "down", "member"),
    Presence.DOWN: (False, "offline", "down", "down"),
    Presence.LEFT: (False, "offline", "down", "down"),
    Presence.HOLDING: (False, "offline", "down", "down"),
    Presence.LAPSED: (False, "offline", "down", "down"),
}


def write_node_state(state: ReplicatedState, name: str) -> None:
    """The node_state element of one node, by its presence. Nodes that were never seen have none (start-up fencing)."""
    record = state.record(name)
    if not record.id and name in remote_names(state.cib):
        mark_away(state.cib, name, is_fenced=settled_by(record.presence) is not None)
        return
    row = _NODE_STATES.get(record.presence)
    if row is None or not has_place(state.cib, name):
        return
    in_ccm, crmd, join, expected = row
    if record.leaving and record.presence in (Presence.ONLINE, Presence.GRACED):
        expected = "down"
    status.set_node_state(
        state.cib, name, str(record.id), in_ccm=in_ccm, crmd=crmd, join=join, expected=expected, origin=ORIGIN
    )
    mark_holding(state.cib, name, record.boot_id if record.presence is Presence.HOLDING else None)
