"""Why a resource runs where it does, or does not run: what `quorate explain` finds, as values."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.tools.explain import causes, text, trials
from quorate.tools.explain.command import holds_up

from ..values import NodeReasons, Reason, Text, Why
from .look import ClusterSnapshot, document
from .texts import of_explain, of_manager, told


def why(look: ClusterSnapshot, name: str) -> Why | None:
    """Why a resource runs where it does, or nowhere. None: there is no such resource. Of a clone each node tells its best instance."""
    waiting = look.reply.waiting
    if causes.find(look.ws, name) is None:
        return None
    if (fails := next((each for each in waiting if each.code == "scheduler"), None)) is not None:  # it would fail here, too
        return Why(resource=name, text=of_manager(fails.text, fails.said, "error"))
    done = schedule(document(look.reply).root, look.now, explained=True)
    ws = done.working_set
    assert ws is not None
    rsc = causes.find(ws, name)
    assert rsc is not None
    views = [causes.explain(done, part) for part in primitives(rsc)]
    found = trials.moves(done, rsc, views, look.now)
    for view in views:
        if holds_up(view, waiting):
            view.not_running.append(causes.Because(kind="waiting", resource=view.resource))
    against = [each for view in views for each in (*view.blocked, *view.failures, *view.not_running, *view.not_promoted)]
    return Why(
        resource=name,
        text=_answer(name, views),
        nodes=tuple(_node(node.name, views, found) for node in ws.ordered_nodes),
        reasons=_reasons(against),
    )


def _answer(name: str, views: Sequence[causes.Explanation]) -> Text:
    here = tuple(dict.fromkeys(node for view in views for node in view.running_on))
    there = tuple(dict.fromkeys(view.node for view in views if view.node is not None and not view.not_running))
    if here and all(text.lost_how(view) for view in views if view.running_on):
        settled = [view.node for view in views if view.node is not None and all(each.kind == "waiting" for each in view.not_running)]
        others = tuple(dict.fromkeys(node for node in settled if node not in here))
        return told("warning", "why-lost-moves", name=name, nodes=here, others=others) if others else (
            told("error", "why-lost", name=name, nodes=here))
    if not here and not there:
        return told("error", "why-nowhere", name=name)
    if not here:
        return told("notice", "why-will-start", name=name, nodes=there)
    if set(here) == set(there):
        return told("ok", "why-stays", name=name, nodes=here)
    return told("notice", "why-moves", name=name, nodes=here, others=there) if there else told("warning", "why-ends", name=name, nodes=here)


_ORDER = ("chosen", "possible", "forbidden", "unavailable")


def _node(name: str, views: Sequence[causes.Explanation], found: Sequence[trials.Trial]) -> NodeReasons:
    best = min((one for view in views for one in view.nodes if one.node == name), key=lambda one: _ORDER.index(one.verdict))
    is_here = any(view.node == name for view in views)
    bringing = [trial for trial in found if not is_here and any(place.partition(" ")[0] == name for place in trial.places)]
    return NodeReasons(
        node=name,
        verdict=best.verdict,  # type: ignore[arg-type]  # one of the four
        score=best.score,
        reasons=_reasons(best.because),
        moves=tuple(of_explain(text.said_change(trial), _command(trial.remedy or "")) for trial in bringing),
    )


def _command(remedy: str) -> str:
    """The command in a remedy; "" for one that is advice in words."""
    return remedy if remedy.startswith("crm") else ""


def _reasons(found: Iterable[causes.Because]) -> tuple[Reason, ...]:
    return tuple(
        Reason(
            kind=each.kind,
            text=of_explain(text.said(each)),
            subject=each.subject or "",
            resource=each.resource or "",
            node=each.node or "",
            score=each.score,
        )
        for each in dict.fromkeys(found)
    )
