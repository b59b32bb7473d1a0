"""What was never seen to run on a node (`model/cib/status_marks`): which nodes the log has followed since their boot, and
which records say so.

A node is followed when the first manager of a new boot comes. That ends when somebody else may have acted there: the other side of a split
cluster, or a manager of which the log knows nothing.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core.quorum.conditions import is_present
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element, parse_fragment
from quorate.model.cib.holdings import (
    ACTIVE_CODES,
    NEVER_BEGUN,
    RC_INVALID,
    RC_NOT_INSTALLED,
    RC_NOT_RUNNING,
    is_doubtful_stop,
    may_run,
)
from quorate.model.cib.status_marks import (
    ASKED,
    ASKED_AT,
    ELSEWHERE,
    FOLLOWED,
    HERE,
    RESTING,
    UNSEEN,
    never_seen,
    served_elsewhere,
)
from quorate.model.entries import COUNTED_QUESTIONS, UNSEEN_FAILURES, ActionRequest, ActionResult, Hello
from quorate.model.values import whole

from .state import NodeRecord

Marks = dict[str, str]  # attributes of a record
ASKED_META = "asked_again"  # of a request: such a probe, and when it was planned


def is_followed(cib: Cib, node: str) -> bool:
    found = status.find_node_state(cib, node)
    return found is not None and FOLLOWED in found.attrib


def set_followed(cib: Cib, node: str, yes: bool) -> None:
    state = status.find_node_state(cib, node)
    if state is None:
        return
    if yes:
        state.set(FOLLOWED, "true")
    elif FOLLOWED in state.attrib:
        del state.attrib[FOLLOWED]


def agree_on_marks(cib: Cib, rules: int, hellos: Collection[Hello], needs: Collection[str]) -> None:
    """Bring the marks of unseen resources into a form that all members treat alike. It is called when a view begins, before anybody gets
    the state. `rules` are those that all members know. `needs` are the members that get the state.

    Earlier releases leave the marks as they are. So where a member of one keeps its state, all do, else they would differ from then on in
    what they take for running. Those of rule 7 go by the marks, but know them by one name only."""
    earlier = {hello.node: hello.rules for hello in hellos if hello.rules < COUNTED_QUESTIONS}
    if rules < UNSEEN_FAILURES:
        follow_nobody(cib)
    if earlier.keys() <= set(needs):
        rest(cib) if earlier and max(earlier.values()) < UNSEEN_FAILURES else go_on(cib)


def follow_nobody(cib: Cib) -> None:
    """Mark all nodes as not followed, before a member of an earlier release gets the state. It would keep what it does not know, and would
    not act by it, so its state would differ from then on."""
    for name in status.node_names(cib):
        set_followed(cib, name, False)


def rest(cib: Cib) -> None:
    """What was never seen stays marked for the scheduler, so that nothing that serves is stopped for it."""
    _rename_marks(cib, UNSEEN, RESTING)


def go_on(cib: Cib) -> None:
    """All members know the marks again. Where something else was recorded meanwhile, that counts."""
    _rename_marks(cib, RESTING, UNSEEN)


def _rename_marks(cib: Cib, former: str, name: str) -> None:
    for record in cib.status.iterfind(f"node_state/lrm/lrm_resources/lrm_resource/lrm_rsc_op[@{former}]"):
        record.set(name, record.attrib.pop(former))


def still_followed(cib: Cib, known: NodeRecord, hello: Hello, *, has_own_history: bool) -> bool:
    """Whether the log has followed a member that says hello ever since its boot. `known` is the node's record until then.
    `has_own_history`: what it tells takes the place of what the log has."""
    is_new = known.boot_id != hello.boot_id
    if is_new and hello.status is None:
        return not hello.synced and not hello.active
    if is_new or has_own_history:
        own = parse_fragment(hello.status) if hello.status is not None else None
        return own is not None and FOLLOWED in own.attrib and (has_own_history or not _has_begun_something(own))
    return is_present(known.presence) and is_followed(cib, hello.node)


def _has_begun_something(own: Element) -> bool:
    """Whether a node may run something by its own history, which is about to be forgotten."""
    return any(may_run(each) and not never_seen(each) for each in own.iterfind("lrm/lrm_resources/lrm_resource"))


def marks_of(cib: Cib, entry: ActionRequest | ActionResult, *, counts: bool) -> Marks:
    """What the records of a probe or a stop are to say. Asked before it is recorded. That a stop has failed is kept with the probes after
    it: none is tried again before the agent has answered. `counts`: all members know how often it was asked."""
    if entry.interval_ms or entry.operation not in ("monitor", "stop"):
        return {}
    history = status.find_history(cib, entry.node, entry.resource)
    if history is None:
        return {UNSEEN: HERE} if entry.operation == "monitor" and is_followed(cib, entry.node) else {}
    if not never_seen(history):
        return {}
    is_served = served_elsewhere(history) or entry.operation == "stop" and _serves(cib, entry.resource, but=entry.node)
    has_failed = any(record.get(NEVER_BEGUN) == "true" for record in history)
    marks = {UNSEEN: ELSEWHERE if is_served else HERE, **({NEVER_BEGUN: "true"} if has_failed else {})}
    return marks | (_questions(history, entry) if counts and has_failed else {})


def _questions(history: Element, entry: ActionRequest | ActionResult) -> Marks:
    """How often it was asked, this time included, for whatever reason. `ASKED_AT`: of the last time when that was for this one."""
    known = next((record for record in history if ASKED in record.attrib), None)
    times, at = (known.get(ASKED, ""), known.get(ASKED_AT)) if known is not None else ("", None)
    if isinstance(entry, ActionRequest) and entry.operation == "monitor":
        times, at = str(whole(times) + 1 if times.isdecimal() else 1), entry.meta.get(ASKED_META)
    return ({ASKED: times} if times else {}) | ({ASKED_AT: at} if at else {})


def _serves(cib: Cib, resource: str, but: str) -> bool:
    """Whether another node has it, and was seen to."""
    return any(_has(cib, node, resource) for node in status.node_names(cib) if node != but)


def _has(cib: Cib, node: str, resource: str) -> bool:
    history = status.find_history(cib, node, resource)
    return (
        history is not None
        and len(history) > 0
        and may_run(history)
        and not is_doubtful_stop(cib, node, resource, "stop")
    )


def mark(cib: Cib, entry: ActionRequest | ActionResult, marks: Marks) -> None:
    """Put the marks on a resource's history, after the entry was recorded. An answer of the agent ends the doubt, and what is left of the
    failures before."""
    history = status.find_history(cib, entry.node, entry.resource) if marks else None
    if history is None:
        return
    if isinstance(entry, ActionResult) and _is_answer(entry):
        for record in [record for record in history if record.get("id") != f"{entry.resource}_last_0"]:
            history.remove(record)
        return
    for record in history:
        for name, value in marks.items():
            record.set(name, value)


def _is_answer(result: ActionResult) -> bool:
    if result.operation == "stop":
        return (result.rc, result.status) == (0, status.COMPLETE)
    if result.status == status.COMPLETE and result.rc in (*ACTIVE_CODES, RC_NOT_RUNNING):
        return True
    return result.status == status.NOT_INSTALLED or result.rc in (RC_INVALID, RC_NOT_INSTALLED)


def forget_served_elsewhere(cib: Cib, node: str) -> None:
    """The node leaves. That it was asked is no reason to think that it has what another one served with."""
    state = status.find_node_state(cib, node)
    for history in state.findall("lrm/lrm_resources/lrm_resource") if state is not None else ():
        parent = history.getparent()
        if parent is not None and served_elsewhere(history):
            parent.remove(history)
