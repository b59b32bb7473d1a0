"""Finds out what would move a resource, by applying each likely change to a copy of the CIB and running the scheduler
again.

One such run is a trial. Nothing is guessed: a change is reported only if the scheduler decides differently with it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.constraints.defence import ACCEPTED
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.placement.colocations import node_available
from quorate.core.scheduler.working_set import Resource, Role, WorkingSet
from quorate.model.patterns import lazy_pattern
from quorate.model.values import INFINITY
from quorate.model.zones import LocalTime, zone_of

from . import changes, explanation, stopped
from .causes import explain, find
from .explanation import Because, Explanation, constraint

TRIALS_MAX = 48
WORK_MAX = 250_000  # nodes x resources x trials; about ten seconds
TOGETHER_MAX = 6  # the most changes that are tried in combination
MOMENTS_MAX = 3  # the most future recheck times at which the outcome is tested
CLEANED = "cleaned-up"
_WISHES = ("preference", "standby")  # tried last, because they remove no cause
FAILED = ("fail-count", "failure", "blocked", "on-fail")  # causes that a cleanup removes
BY_COMMAND = ("cli-ban-", "cli-prefer-", "cli-standby-")  # constraints of `crm_resource --ban` and `--move`
BY_FENCING = ("drbd-fence-by-handler",)  # DRBD's ban of a node with outdated data, which DRBD lifts itself


class Trial(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A change that was tried, and where the resource would run with it. `kind` and `subject` identify the change."""

    kind: str
    subject: str
    node: str | None
    remedy: str | None  # The command or advice for making the change.
    places: tuple[str, ...]  # The nodes on which the resource would run.
    resource: str = ""  # For a location preference: the resource that prefers `node`.
    score: int = 0  # For a location preference: its score.
    # For a cleanup: the cause that must be fixed first, or the failure will recur.
    cause: Because | None = None
    frees: bool = False  # The cluster would act on the resource again.
    opens: tuple[str, ...] = ()  # Nodes that the resource could use again, although it stays where it is.
    parts: tuple[Trial, ...] = ()  # For kind "together": changes that help only in combination.


class _Change(msgspec.Struct, frozen=True):
    """A change to try. `apply` makes it in a copy of the CIB; the other fields are as in `Trial`."""

    kind: str
    subject: str
    node: str | None
    remedy: str | None
    apply: Callable[[etree._Element], None]
    resource: str = ""
    score: int = 0
    cause: Because | None = None


class _Standing(msgspec.Struct, frozen=True):
    """What the scheduler decided for a resource."""

    places: tuple[str, ...]  # The nodes on which it will run.
    count: int  # How many of its primitives will run.
    is_held: bool  # Some of it is blocked or unmanaged.
    nodes: frozenset[str]  # The available nodes on which it is allowed.


def _standing(ws: WorkingSet, rsc: Resource | None) -> _Standing:
    parts = list(primitives(rsc)) if rsc is not None else []
    nodes = {
        node.name
        for node in ws.nodes
        if node_available(node) and any(part.allowed.get(node.index, -1) >= 0 for part in parts)
    }
    is_held = any(part.blocked or stopped.unmanaged(ws, part) is not None for part in parts)
    count = sum(part.assigned is not None and will_run(part) for part in parts)
    return _Standing(_places(rsc) if rsc is not None else (), count, is_held, frozenset(nodes))


def _places(rsc: Resource) -> tuple[str, ...]:
    """Return the nodes on which the resource's primitives will run, with the role added if it is promoted."""
    found = []
    for part in primitives(rsc):
        if part.assigned is not None and will_run(part):
            promoted = " (promoted)" if part.next_role is Role.PROMOTED else ""
            found.append(f"{part.assigned.name}{promoted}")
    return tuple(sorted(set(found)))


def moves(done: Schedule, rsc: Resource, views: list[Explanation], now: int, node: str | None = None) -> list[Trial]:
    """Return the changes that lead to a different decision.

    With `node`, return only those that move the resource to or from that node, or allow it there again.
    """
    ws = done.working_set
    assert ws is not None
    budget = max(6, min(TRIALS_MAX, WORK_MAX // max(1, len(ws.nodes) * len(ws.all_resources))))
    present = _standing(ws, rsc)
    found: list[Trial] = []
    tried: dict[tuple[str, str, str | None], _Change] = {}
    is_cured = False
    is_lost = any(
        at.unclean for part in primitives(rsc) for at in part.running_on
    )  # neither waiting nor a placement request can replace the fencing
    if not is_lost and (by_itself := _by_itself(ws, rsc, now, present)) is not None:
        found.append(by_itself)
    for change in _changes(done, rsc, views):
        if (is_cured or is_lost) and change.kind in _WISHES:
            break
        key = (change.kind, change.subject, change.node)
        if key in tried:
            continue
        if len(tried) >= budget:
            break
        tried[key] = change
        then = _after([change], ws, rsc, now)
        frees = present.is_held and not then.is_held
        opens = {change.node if change.kind == CLEANED else node} & (then.nodes - present.nodes - _bare(then.places))
        if (then.places, then.count) == (present.places, present.count) and not frees and not opens:
            continue
        if node is not None and node not in opens and (node in _bare(then.places)) == (node in _bare(present.places)):
            continue
        is_cured |= then.count > present.count
        told = _trial(change, rsc, then.places)
        found.append(msgspec.structs.replace(told, frees=frees, opens=tuple(each for each in opens if each)))
    if not found and not present.places and node is None:
        found += _together([each for each in tried.values() if each.kind not in _WISHES], ws, rsc, now)
    return found


def _by_itself(ws: WorkingSet, rsc: Resource, now: int, present: _Standing) -> Trial | None:
    """Return what the passing of time changes: a failure expires, a start is retried, or a date rule ends."""
    at = ws.recheck_at
    for _ in range(MOMENTS_MAX):
        if at is None:
            return None
        after = schedule(deepcopy(ws.cib), LocalTime(at, zone_of(now))).working_set
        assert after is not None
        then = _standing(after, find(after, rsc.id))
        if (then.places, then.count) != (present.places, present.count):
            return Trial(kind="time", subject=str(at - now), node=None, remedy=None, places=then.places)
        at = after.recheck_at
    return None


def _trial(change: _Change, rsc: Resource, where: tuple[str, ...]) -> Trial:
    remedy = change.remedy if can_be_typed(rsc.id, change.subject, change.resource, change.node or "") else None
    return Trial(
        kind=change.kind,
        subject=change.subject,
        node=change.node,
        remedy=remedy,
        places=where,
        resource=change.resource,
        score=change.score,
        cause=change.cause,
    )


def _after(made: Sequence[_Change], ws: WorkingSet, rsc: Resource, now: int) -> _Standing:
    copy = deepcopy(ws.cib)
    for change in made:
        change.apply(copy)
    after = schedule(copy, now).working_set
    assert after is not None
    return _standing(after, find(after, rsc.id))


def _together(made: list[_Change], ws: WorkingSet, rsc: Resource, now: int) -> Iterator[Trial]:
    """Yield one trial for a resource that is stopped for several causes.

    If all changes together bring it back, the trial holds a minimal set of them that still does.
    """
    made = made[:TOGETHER_MAX]
    where = _after(made, ws, rsc, now).places if len(made) > 1 else ()
    if not where:
        return
    for change in list(made):
        fewer = [each for each in made if each is not change]
        if there := _after(fewer, ws, rsc, now).places:
            made, where = fewer, there
    parts = tuple(_trial(change, rsc, where) for change in made)
    yield Trial(kind="together", subject=rsc.id, node=None, remedy=None, places=where, parts=parts)


def _bare(names: tuple[str, ...]) -> set[str]:
    return {name.partition(" ")[0] for name in names}


def _changes(done: Schedule, rsc: Resource, views: list[Explanation]) -> Iterator[_Change]:
    """Yield the changes to try, the likeliest first.

    First remove the obstacles for the resource and for those that it needs, then add preferences, then put the current
    node into standby.
    """
    ws = done.working_set
    assert ws is not None
    needed = [
        found
        for view in views
        for each in view.not_running
        if each.kind == "needs" and (found := find(ws, each.resource or ""))
    ]
    behind = [explain(done, part) for found in needed for part in primitives(found)]
    for view in (*behind, *views):
        for because in view.not_running + view.blocked:
            yield from _against(ws, rsc, because, because.node, needed)
    for view in (*behind, *views):
        for one in view.nodes:
            if one.verdict != "chosen":
                for because in one.because:
                    yield from _against(ws, rsc, because, one.node, needed)
    for view in views:
        for one in view.nodes:
            if one.verdict == "chosen":
                for because in one.because:
                    if because.kind in ("location", "colocation", "stickiness"):
                        yield from _against(ws, rsc, because, one.node, needed)
    for view in views:
        best = view.score if view.score is not None else 0
        for one in view.nodes:
            if one.verdict == "possible" and one.score is not None and best < INFINITY:
                yield _prefer(rsc, one.node, best - one.score + 1)
    for view in views:
        if view.node is not None:
            yield _Change(
                "standby",
                "standby",
                view.node,
                f"crm_standby -N {view.node} -v on",
                changes.standby(ws, view.node, True),
            )


def _against(
    ws: WorkingSet, rsc: Resource, because: Because, node: str | None, needed: list[Resource]
) -> Iterator[_Change]:
    """Yield the changes that remove one cause.

    If a constraint refers to a resource that is stopped on purpose, starting that resource comes before removing the
    constraint. If that resource has only failed (`needed`), the constraint is left alone. Deleting what protects data
    is never suggested: nothing is offered for DRBD's ban, and for a ticket only the way to grant it.
    """
    kind, subject, other = because.kind, because.subject, because.resource
    held = None
    if kind in ("colocation", "ordering") and other in ws.resource_by_id:
        held = stopped.held_stopped(ws.resource_by_id[other])
        if held is not None:
            yield _meta(held, "target-role", "Started")
    if kind == "health" and node is not None and because.detail:
        yield _Change(
            "attribute", because.detail, node, f"see why: {because.detail}", lambda root: changes.healthy(root, node)
        )
    elif kind == "location" and node is not None and because.detail and subject is not None:
        yield _Change(
            "attribute",
            because.detail,
            node,
            f"see why: {because.detail}",
            lambda root: changes.spare(root, subject, node),
        )
    elif kind == "ticket" and other is not None:
        wish = "--activate" if because.detail == "in standby" else "--grant --force"
        remedy = f"only when no other site has it: crm_ticket --ticket {other} {wish}"
        yield _Change("ticket-granted", other, None, remedy, lambda root: changes.grant(root, other))
    elif kind in ("location", "colocation", "ordering") and subject is not None:
        is_innocent = kind != "location" and held is None and bool(needed)
        element = None if is_innocent else constraint(ws, subject)
        if element is not None and not subject.startswith(BY_FENCING):
            yield _Change(
                "constraint-removed",
                subject,
                None,
                _lifting(element, subject),
                lambda root: changes.remove_constraint(root, subject),
            )
    elif kind == "stickiness":
        yield _meta(rsc, "resource-stickiness", "0")
    elif kind in FAILED and node is not None:
        yield from _cleaned(ws, rsc, because, node)
    elif kind == "target-role":
        yield _meta(ws.resource_by_id.get(other or "", rsc), "target-role", "Started")
    elif kind == "unmanaged":
        yield _meta(
            ws.resource_by_id.get(other or "", rsc),
            subject or "is-managed",
            "false" if subject == "maintenance" else "true",
        )
    elif kind == "clone-limit" and subject == "clone-max" and other is not None:
        yield _meta(ws.resource_by_id.get(other, rsc), "clone-max", str(len(ws.nodes)))
    elif kind == "standby" and node is not None:
        yield _Change("not-standby", "standby", node, f"crm_standby -N {node} -v off", changes.standby(ws, node, False))
    elif kind == "maintenance" and subject == "maintenance-mode" or kind == "option" and subject is not None:
        yield _Change(
            "option",
            f"{subject}=false",
            None,
            f"crm_attribute -n {subject} -v false",
            lambda root: changes.option(root, subject or "", "false"),
        )
    elif kind == "node-offline" and node is not None:
        yield _Change(
            "node-online", "node", node, f"start the cluster on {node}", lambda root: changes.online(ws, root, node)
        )
    elif kind == "quorum":
        yield _Change(
            "quorum", "have-quorum", None, "bring back enough nodes", lambda root: root.set("have-quorum", "1")
        )
    elif kind == "undefended" and subject is not None:
        yield _Change(
            "option",
            f"{subject}={ACCEPTED}",
            None,
            f"configure fencing or an arbiter; or accept that it may run twice: crm_attribute -n {subject} -v {ACCEPTED}",
            lambda root: changes.option(root, subject or "", ACCEPTED),
        )
    elif kind == "fencing" and subject is not None:
        yield _Change(
            "fencing-device",
            "fencing",
            None,
            "configure a fencing device: `quorate doctor` shows how",
            changes.with_device,
        )


def _lifting(element: etree._Element, identifier: str) -> str:
    """Return the advice for removing a constraint. For a ban it includes a warning, because the ban may have a good
    reason.
    """
    is_ban = (element.get("score") or "").upper() == "-INFINITY" or any(
        (rule.get("score") or "").upper() == "-INFINITY" for rule in element.iterchildren("rule")
    )
    command, resource = f"crm configure delete {identifier}", element.get("rsc", "")
    if is_ban and identifier.startswith(BY_COMMAND) and can_be_typed(resource):
        command = f"crm_resource --clear -r {resource}"
    return f"somebody has set this ban: ask why before you lift it: {command}" if is_ban else command


def _cleaned(ws: WorkingSet, rsc: Resource, because: Because, node: str) -> Iterator[_Change]:
    """Yield the change that cleans up a failure on a node, if the node can report what runs on it.

    The failed resource is `rsc`, a part of it, or a resource that it needs.
    """
    found = ws.node_by_name.get(node)
    if found is None or not found.online or found.unclean:
        return
    failed = find(ws, because.resource or "") or rsc
    if stopped.is_within(failed, rsc) or stopped.is_within(rsc, failed):
        failed = rsc
    last = explanation.newest_failures(primitives(failed), found.index)
    cause = last[0] if last and last[0].lasts else None
    yield _Change(
        CLEANED,
        failed.id,
        node,
        f"crm_resource --cleanup -r {failed.id} -N {node}",
        lambda root: changes.clean(ws, root, failed, node),
        cause=cause,
    )


def _meta(rsc: Resource, name: str, value: str) -> _Change:
    remedy = f"crm_resource -r {rsc.id} --meta -p {name} -v {value}"
    return _Change("meta", f"{name}={value} of {rsc.id}", None, remedy, changes.meta(rsc, name, value))


def _prefer(rsc: Resource, node: str, score: int) -> _Change:
    subject = rsc.top_with_bundle.id
    remedy = f"crm_resource -M -r {subject} -N {node}"
    return _Change(
        "preference",
        f"{subject} prefers {node} by {score}",
        node,
        remedy,
        changes.prefer(subject, node, score),
        subject,
        score,
    )


# The suggested command lines contain names from the configuration, which may come from an untrusted source. With
# `validate-with="none"` an id can be any text, so a user who copies such a line could make the shell execute part of
# the id.


_acts = lazy_pattern(r"[$`;|&<>(){}\\\x00-\x1f\x7f]")


def can_be_typed(*texts: str) -> bool:
    """Return whether the texts are free of shell metacharacters and control characters."""
    return not any(map(_acts.search, texts))
