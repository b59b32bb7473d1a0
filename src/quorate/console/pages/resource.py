"""The page of a resource: its state and the reasons for it, where else it could run, its failures, and the available
actions.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.sentences import say

from ..cluster import Refused
from ..reading.resources import is_service
from ..values import (
    Act,
    Cleanup,
    Clear,
    Failure,
    Maintenance,
    Move,
    NodeReasons,
    Reason,
    Resource,
    Run,
    Status,
    Text,
    Why,
)
from ..web.elements import Child, Element, element
from . import paths
from .acts import end_maintenance, maintenance_above, maintenance_explained
from .document import PageView, back, button, document, row, section
from .language import Words
from .marks import Mark, failure_in_words, notes, picture, resource_in_words
from .marks import of_resource as mark_of
from .overview import service

MOVES = ("crm resource move ", "crm_resource -M ")
_VERDICTS: Mapping[str, tuple[Mark, str]] = {
    "chosen": ("ok", "pages.chosen"),
    "possible": ("off", "pages.possible"),
    "forbidden": ("warning", "pages.forbidden"),
    "unavailable": ("error", "pages.unavailable"),
}


def _find(status: Status, name: str) -> tuple[Resource, Resource | None]:
    """Return the resource with this name, and its parent. Raises Refused if there is none."""

    def search(found: tuple[Resource, ...], parent: Resource | None) -> Iterator[tuple[Resource, Resource | None]]:
        for each in found:
            if each.id == name:
                yield each, parent
            yield from search(each.children, each)

    for known in search(status.resources, None):
        return known
    raise Refused(404, "no-such-resource", say("reasons.no-resource", resource=name))


def resource(view: PageView, name: str, why: Why) -> Element:
    words = view.words
    found, parent = _find(view.status, name)
    return document(
        view,
        f"{name} \u00b7 {view.status.cluster}",
        back(words, paths.resource(parent.id), parent.id) if parent else back(words, "/"),
        element(
            "section",
            picture(mark_of(found)),
            element("h1", name),
            element("p", resource_in_words(words, found), class_="lead"),
            element("p", words.text(why.text)) if why.text.level != "ok" else None,
            [element("p", note, class_="soft") for note in notes(words, found, with_text=why.text.level == "ok")],
            [
                element("p", reason(words, each), class_="soft")
                for each in {each.text.text: each for each in why.reasons}.values()
            ],
            class_="verdict plain",
        ),
        _failures(view, found),
        _places(view, found, why) if is_service(found) else None,
        _inside(view, found),
        _acts(view, found),
        element("p", words("pages.agent", agent=found.agent), class_="soft") if found.agent else None,
    )


def _may_act(view: PageView, found: Resource) -> bool:
    """Return whether the user may act on a resource.

    A clone instance such as `web:0` has no actions, because the configuration contains only the clone.
    """
    return view.may_act and ":" not in found.id


def _all_failures(found: Resource) -> Iterator[Failure]:
    yield from found.failures
    for child in found.children:
        yield from _all_failures(child)


def _failures(view: PageView, found: Resource) -> Element | None:
    failures = sorted(_all_failures(found), key=lambda failure: -(failure.at or 0))
    if not failures:
        return None
    words = view.words
    rows = [
        row(
            "warning",
            words("pages.failure", operation=each.operation, node=each.node, reason=failure_in_words(words, each)),
            element("q", words.text(Text(text=each.said, said=each.told))) if each.said else None,
            words.time(each.at) if each.at is not None else None,
        )
        for each in failures
    ]
    clean = button(words("pages.do-cleanup"), paths.act(Cleanup(resource=found.id)))
    return section(
        words("pages.failures"),
        element("ul", rows, class_="rows"),
        element("p", clean, class_="choices") if _may_act(view, found) else None,
        name="failures",
    )


def _places(view: PageView, found: Resource, why: Why) -> Element | None:
    if not why.nodes:
        return None
    order = list(_VERDICTS)
    nodes = sorted(why.nodes, key=lambda node: order.index(node.verdict))
    return section(
        view.words("pages.where"),
        element("ul", [_place(view, found, each) for each in nodes], class_="cards"),
        name="where",
    )


def _place(view: PageView, found: Resource, place: NodeReasons) -> Element:
    words = view.words
    mark, code = _VERDICTS[place.verdict]
    is_there = any(each.node == place.node for each in found.places)
    reasons = element("ul", [element("li", reason(words, each)) for each in place.reasons]) if place.reasons else None
    can_move = _may_act(view, found) and place.verdict == "possible" and not is_there
    moves = [
        element("li", words.text(each), [" ", element("code", each.command)] if each.command else None)
        for each in place.moves
        if not (can_move and each.command.startswith(MOVES))  # The button replaces this command.
    ]
    return element(
        "li",
        element(
            "h3",
            picture(mark),
            place.node,
            " ",
            element("span", words("pages.runs-here" if is_there else code), class_="soft"),
        ),
        reasons,
        [element("p", words("pages.would-help")), element("ul", moves)] if moves else None,
        element(
            "p",
            button(words("pages.do-move-here"), paths.act(Move(resource=found.id, node=place.node))),
            class_="choices",
        )
        if can_move
        else None,
        class_="card",
    )


def _inside(view: PageView, found: Resource) -> Element | None:
    if not found.children:
        return None
    return section(
        view.words("pages.inside"),
        element("ul", [service(view, each) for each in found.children], class_="rows"),
        name="inside",
    )


# Reasons why a resource may or may not run on a node, worded for a reader who does not know the configuration. A kind
# of reason that is not listed here, or whose details exist only in its own message, is shown as `quorate explain` words
# it.


INFINITY = 1_000_000
IMPLIED = "#"  # Marks constraints that are not in the configuration, such as those within a group.
_WORDS: Mapping[str, str] = {
    "colocation": "pages.why-colocation",
    "stickiness": "pages.why-stickiness",
    "fail-count": "pages.why-fail-count",
    "best": "pages.why-best",
    "node-offline": "pages.why-offline",
    "node-unclean": "pages.why-unclean",
    "node-shutdown": "pages.why-shutdown",
    "standby": "pages.why-standby",
    "target-role": "pages.why-target-role",
    "ticket": "pages.why-ticket",
    "quorum": "pages.why-quorum",
    "no-node": "pages.why-no-node",
    "asymmetric": "pages.why-asymmetric",
    "utilization": "pages.why-utilization",
    "shutdown-lock": "pages.why-shutdown-lock",
    "promotion": "pages.why-promotion",
    "waiting": "pages.why-waiting",
    "removed": "pages.why-removed",
}


def reason(words: Words, found: Reason) -> Child:
    code = _WORDS.get(found.kind, "")
    if found.kind == "location" and found.score is not None:
        code = (
            "pages.why-forbids"
            if found.score <= -INFINITY
            else "pages.why-against"
            if found.score < 0
            else "pages.why-for"
        )
    if found.kind == "maintenance":
        code = "pages.why-maintenance-node" if found.node else "pages.why-maintenance"
    if found.kind == "colocation" and found.score is not None and found.score < 0:
        code = "pages.why-together-not" if found.subject.startswith(IMPLIED) or not found.subject else "pages.why-apart"
    if not code:
        return words.text(found.text)
    return words(code, subject=found.subject, resource=found.resource, node=found.node)


def _acts(view: PageView, found: Resource) -> Element | None:
    if not _may_act(view, found):
        return None
    over = maintenance_above(view.status, {place.node for place in found.places}) if found.is_maintenance else None
    acts = [
        button(view.words(code), paths.act(act))
        for code, act in _possible(found, len(view.status.nodes))
        if not (over and isinstance(act, Maintenance))
    ]
    return section(
        view.words("pages.acts"),
        maintenance_explained(view, over) if over else None,
        element("p", acts, end_maintenance(view, over) if over else None, class_="choices"),
        name="acts",
    )


def _possible(found: Resource, nodes: int) -> Iterator[tuple[str, Act]]:
    is_off = found.state == "disabled"
    if is_service(found) and nodes > 1 and not is_off:
        if found.places and found.kind != "clone":
            yield "pages.do-move-away", Move(resource=found.id)
        yield "pages.do-clear", Clear(resource=found.id)
    yield ("pages.do-start" if is_off else "pages.do-stop"), Run(resource=found.id, on=is_off)
    on = not found.is_maintenance
    yield ("pages.do-maintenance" if on else "pages.do-maintenance-off"), Maintenance(resource=found.id, on=on)
