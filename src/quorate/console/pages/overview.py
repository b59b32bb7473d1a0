"""The console's front page: the cluster's state in one sentence, any open questions, and then the services, nodes and
arbiters.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Sequence

from ..reading.resources import is_service
from ..values import Answer, Arbiter, Incident, Link, Maintenance, Node, Question, Resource, Status, Text
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, button, document, row, section
from .marks import (
    OF_ARBITER,
    OF_NODE,
    Mark,
    arbiter_in_words,
    node_in_words,
    node_since,
    notes,
    of_resource,
    picture,
    resource_in_words,
    shape,
    urgency,
)

ASKS = ("takeover now", "--confirm")  # Parts of the commands that a question's buttons replace.


def overview(view: PageView) -> Element:
    words, status = view.words, view.status
    verdict = element(
        "section",
        picture(status.verdict.level),
        element("h1", words.text(status.verdict)),
        element("p", element("code", status.verdict.command), class_="note")
        if _is_last(status.verdict, status.notes)
        else None,
        [_note(view, note) for note in status.notes if not _asks(view, note)],
        _going_on(view),
        class_=f"verdict {status.verdict.level}",
        role="status",
    )
    return document(
        view,
        status.cluster,
        verdict,
        questions(view, status.questions),
        [_note(view, note) for note in status.notes if _asks(view, note)],
        element("div", services(view), element("div", nodes(view), arbiters(view), class_="column"), class_="columns"),
        _earlier(view),
        _fence_devices(view),
        _whole(view),
        level=status.verdict.level,
    )


def _asks(view: PageView, note: Text) -> bool:
    """Return whether a note repeats an open question in terms of commands. Such a note is placed below the question's
    buttons.
    """
    return any(f"{command} {question.node}" in note.text for question in view.status.questions for command in ASKS)


def _is_last(text: Text, notes: Sequence[Text]) -> bool:
    """Return whether to show the text's command next to it. It is omitted if a later note has the same command and
    explains when it helps.
    """
    later = notes[notes.index(text) + 1 :] if text in notes else notes
    return bool(text.command) and not any(
        text.command == note.command or f"`{text.command}`" in note.text for note in later
    )


def _note(view: PageView, note: Text) -> Element:
    return element(
        "p",
        view.words.text(note),
        [" ", element("code", note.command)] if _is_last(note, view.status.notes) else None,
        class_=f"note {note.level}",
    )


def _whole(view: PageView) -> Element | None:
    """Return the buttons for actions on the whole cluster."""
    if not view.may_act:
        return None
    on = not view.status.is_maintenance
    text = view.words("pages.act-maintenance-all" if on else "pages.act-maintenance-all-off")
    proof = button(view.words("pages.proof"), paths.proof())
    return element("p", proof, button(text, paths.act(Maintenance(on=on))), class_="choices end")


# Questions that only an operator can decide. Each answer links to a page that previews its effects.


def questions(view: PageView, found: Iterable[Question]) -> list[Element]:
    return [_question(view, question) for question in found]


def _question(view: PageView, question: Question) -> Element:
    words = view.words
    may_answer = view.may_act or bool(view.who.incident)
    choices: Child = [
        button(
            words.text(choice.text),
            paths.act(Answer(question=question.id, word=choice.word)),
            "main" if not number else "",
        )
        for number, choice in enumerate(question.choices)
    ]
    name = f"question-{question.id}"
    return element(
        "section",
        element("h2", words.text(question.text), id=name),
        _until(view, question.until) if question.until is not None else None,
        element("p", choices, class_="choices")
        if may_answer
        else element("p", words("pages.may-not-answer"), class_="soft"),
        aria_labelledby=name,
        class_="question",
    )


def _until(view: PageView, until: int) -> Element:
    words = view.words
    left = words.span(max(until - words.now, 0))
    return element("p", words("pages.time-left", left=left, until=words.moment(until)), class_="soft")


# The services. Those that need attention come first. If many are healthy, the rest of the list is collapsed.


SERVICES_SHOWN_MAX = 12


def services(view: PageView) -> Element:
    found = sorted((each for each in view.status.resources if is_service(each)), key=urgency)
    content = _service_list(view, found) if found else element("p", view.words("pages.no-services"), class_="soft")
    return section(view.words("pages.services"), content, name="services")


def _fence_devices(view: PageView) -> Element | None:
    found = sorted((each for each in view.status.resources if not is_service(each)), key=urgency)
    return (
        section(view.words("pages.fence-devices"), _service_list(view, found), name="fence-devices", class_="quiet")
        if found
        else None
    )


def _service_list(view: PageView, found: Sequence[Resource]) -> Child:
    """Return the list of services, with its end collapsed if it is long. Unhealthy services are always visible."""
    first = max(SERVICES_SHOWN_MAX, sum(of_resource(each) != "ok" for each in found))
    if len(found) <= first + 1:
        return element("ul", [service(view, each) for each in found], class_="rows")
    return [
        element("ul", [service(view, each) for each in found[:first]], class_="rows"),
        element(
            "details",
            element("summary", view.words("pages.more-services", count=len(found) - first)),
            element("ul", [service(view, each) for each in found[first:]], class_="rows"),
        ),
    ]


def service(view: PageView, resource: Resource) -> Element:
    """Return the list item of a service. A group lists its members; an unhealthy member is reported in the notes."""
    inside = (
        "" if resource.kind == "clone" else view.words("pages.row", names=tuple(each.id for each in resource.children))
    )
    return row(
        of_resource(resource),
        resource.id,
        resource_in_words(view.words, resource),
        *notes(view.words, resource),
        inside,
        href=paths.resource(resource.id),
    )


# The nodes, as a diagram with their links if there is room and otherwise as a list, and the arbiters.


NODES_SHOWN_MAX = 8


def nodes(view: PageView) -> Element:
    words, status = view.words, view.status
    drawn = _is_drawn(status)
    found = sorted(status.nodes, key=lambda node: OF_NODE[node.state] != "error")
    first = max(NODES_SHOWN_MAX, sum(node.state != "online" for node in found))
    rest = found[first:] if len(found) > first + 1 else []
    return section(
        words("pages.nodes"),
        _drawing(view) if drawn else None,
        element(
            "div",
            element("ul", [_node(view, each) for each in found[: len(found) - len(rest)]], class_="rows"),
            element(
                "details",
                element("summary", words("pages.more-nodes", count=len(rest))),
                element("ul", [_node(view, each) for each in rest], class_="rows"),
            )
            if rest
            else None,
            class_="narrow" if drawn else None,
        ),
        name="nodes",
    )


def mark_of(node: Node) -> Mark:
    return "notice" if node.state == "online" and (node.is_standby or node.is_maintenance) else OF_NODE[node.state]


def _node(view: PageView, node: Node) -> Element:
    words = view.words
    down = (
        tuple(link.name for link in view.status.links if link.peer == node.name and not link.is_up)
        if node.state == "online"
        else ()
    )
    return row(
        mark_of(node),
        node.name,
        node_since(words, node),
        words("pages.links-down", names=down) if down else None,
        href=paths.node(node.name),
    )


def _said_of(view: PageView, arbiter: Arbiter) -> Child:
    return view.words.text(Text(text=arbiter.text, said=arbiter.said)) if arbiter.text else None


def arbiters(view: PageView) -> Element | None:
    found = view.status.arbiters
    if not found:
        return None
    rows = [
        row(OF_ARBITER[each.state], each.name, arbiter_in_words(view.words, each), _said_of(view, each))
        for each in found
    ]
    return section(view.words("pages.arbiters"), element("ul", rows, class_="rows"), name="arbiters")


# The node diagram. The node that serves the page is on the left and its peers are on the right, with a line for each
# link.


PEERS_MAX = 6  # More would be an unreadable wall of boxes.
_WIDTH, _BOX, _HEIGHT, _ROW = 440, 150, 60, 84
_LINES = 16  # The distance between two links to the same node.
_LETTERS = 12


def _is_drawn(status: Status) -> bool:
    return any(node.is_here for node in status.nodes) and 1 < len(status.nodes) <= PEERS_MAX + 1


def _drawing(view: PageView) -> Element:
    here = next(node for node in view.status.nodes if node.is_here)
    peers = [node for node in view.status.nodes if not node.is_here]
    height = len(peers) * _ROW
    links = [
        _links(peer, [link for link in view.status.links if link.peer == peer.name], height / 2, _middle(number))
        for number, peer in enumerate(peers)
    ]
    return element(
        "svg",
        links,
        _box(view, here, 1, height / 2),
        [_box(view, peer, _WIDTH - _BOX - 1, _middle(number)) for number, peer in enumerate(peers)],
        class_="picture wide",
        viewBox=f"0 0 {_WIDTH} {height}",
        width=_WIDTH,
        height=height,
        role="group",
        aria_label=view.words("pages.picture"),
    )


def _middle(number: int) -> float:
    return (number + 0.5) * _ROW


def _box(view: PageView, node: Node, x: float, middle: float) -> Element:

    top = middle - _HEIGHT / 2
    state = node_in_words(view.words, node)
    return element(
        "a",
        element("title", f"{node.name}: {state}"),
        element("rect", x=x, y=top, width=_BOX, height=_HEIGHT, rx=10, class_="box"),
        element("g", shape(mark_of(node)), transform=f"translate({x + 12} {top + 10}) scale(0.9)"),
        element("text", cut(node.name, _LETTERS), x=x + 38, y=top + 25, class_="name"),
        element("text", cut(state, _LETTERS + 4), x=x + 38, y=top + 45, class_="soft"),
        href=paths.node(node.name),
    )


def _links(peer: Node, links: Sequence[Link], start: float, end: float) -> list[Element]:
    """Return the links to a peer as parallel curves that start and end horizontally."""
    left, right = 1 + _BOX, _WIDTH - _BOX - 1
    middle = (left + right) / 2
    drawn = []
    for number, link in enumerate(links):
        aside = (number - (len(links) - 1) / 2) * _LINES
        state = "up" if link.is_up else "off" if peer.state == "off" else "down"
        path = f"M{left} {start + aside}C{middle} {start + aside} {middle} {end + aside} {right} {end + aside}"
        name = cut(link.name, 10) + (" \u2715" if state == "down" else "")
        drawn.append(
            element(
                "g",
                element("title", f"{link.name}: {link.address}"),
                element("path", d=path, class_="line"),
                element("text", name, x=right - 3, y=end + aside + 4, text_anchor="end"),
                class_=f"link {state}",
            )
        )
    return drawn


def cut(text: str, letters: int) -> str:
    """Truncate a text to fit `columns`. A wide (Chinese) character takes two columns."""
    room = letters
    for number, letter in enumerate(text):
        room -= 2 if unicodedata.east_asian_width(letter) in "WF" else 1
        if room < 0:
            return text[: max(number - 1, 1)] + "\u2026"
    return text


# Incidents. An ongoing incident appears with the verdict at the top; a finished one appears in the history at the end
# of the page.


EARLIER_MAX = 5


def _going_on(view: PageView) -> list[Element]:
    words = view.words
    return [
        element(
            "a",
            words("pages.going-on", what=words.plain(each.text), at=words.moment(each.began_at)),
            href=paths.incident(each.id),
            class_="follow",
        )
        for each in view.status.incidents
        if each.ended_at is None
    ]


def _earlier(view: PageView) -> Element | None:
    found = [each for each in view.status.incidents if each.ended_at is not None]
    if not found:
        return None
    rest = found[EARLIER_MAX:]
    return section(
        view.words("pages.earlier"),
        _incident_list(view, found[:EARLIER_MAX]),
        element("details", element("summary", view.words("pages.more", count=len(rest))), _incident_list(view, rest))
        if rest
        else None,
        name="earlier",
        class_="quiet",
    )


def _incident_list(view: PageView, found: list[Incident]) -> Element:
    return element("ul", [_incident(view, each) for each in found], class_="rows")


def _incident(view: PageView, incident: Incident) -> Element:
    words = view.words
    when = words(
        "pages.lasted",
        at=words.moment(incident.began_at),
        span=words.span((incident.ended_at or words.now) - incident.began_at),
    )
    return row("off", words.text(incident.text), when, href=paths.incident(incident.id))
