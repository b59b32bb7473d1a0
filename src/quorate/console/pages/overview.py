"""The web console's front page: the cluster's state in one sentence (the *verdict*), any open questions, and then the
services, nodes and arbiters.

A *question* is a decision that only an operator can make, such as whether a lost node is off. An *arbiter* is a third
party that helps to decide quorum.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Sequence

from quorate.model.messages.doctor_report import DoctorReport

from ..reading.resources import is_service
from ..values import Answer, Arbiter, Incident, Link, Maintenance, Node, Question, Resource, Status, Text
from ..web.elements import Child, Element, element
from . import paths
from .doctor import doctor_section, qualify_verdict
from .document import PageView, button, page_document, section, status_row
from .marks import (
    ARBITER_ICONS,
    NODE_ICONS,
    IconName,
    format_arbiter_state,
    format_node_state,
    format_node_state_since,
    format_resource_state,
    icon,
    icon_shape,
    resource_icon,
    resource_notes,
    urgency,
)
from .outage import device_buttons, is_outage_incident, is_outage_text, outage_lines, shorten_headline, shorten_note

# Fragments of the commands that answer a question. The question's buttons do the same.
ANSWER_COMMANDS = ("takeover now", "--confirm")


def overview_page(view: PageView, report: DoctorReport | None, *, may_see_doctor: bool) -> Element:
    i18n, status = view.i18n, view.status
    headline = shorten_headline(qualify_verdict(status.verdict, report))
    inner_notes, urgent_notes, later_notes = _place_notes(view)
    command = status.verdict.command if _should_show_command(status.verdict, status.notes) else ""
    verdict = element(
        "section",
        icon(headline.level),
        element("h1", i18n.text(headline)),
        element("p", element("code", command), class_="note") if command and not status.outage else None,
        inner_notes,
        outage_lines(view, status.outage, command) if status.outage else None,
        _ongoing_incidents(view),
        class_=f"verdict {headline.level}",
        role="status",
    )
    return page_document(
        view,
        status.cluster,
        verdict,
        question_sections(view, status.questions),
        urgent_notes,
        _failover_line(view) if may_see_doctor else None,
        element(
            "div",
            element(
                "div",
                services_section(view),
                later_notes,
                doctor_section(view, report) if may_see_doctor else None,
                class_="column",
            ),
            element("div", nodes_section(view), _fence_devices_section(view), arbiters_section(view), class_="column"),
            class_="columns",
        ),
        _past_incidents(view),
        _cluster_actions(view) if view.may_act else None,
        level=headline.level,
    )


def _failover_line(view: PageView) -> Element | None:
    """Return the doctor's verdict on the next failover, as a link to its details."""
    if view.status.failover is None:
        return None
    i18n, text = view.i18n, view.status.failover.text
    line = element("span", element("strong", i18n("pages.failover")), " ", i18n.text(text))
    link = element("a", icon(text.level), line, href=paths.DOCTOR, class_="row")
    return element("div", link, id="failover", class_="rows")


def _place_notes(view: PageView) -> tuple[list[Element], list[Element], list[Element]]:
    """Return the notes that stand in the banner, below the questions, and below the services.

    An outage has the banner to itself. If it names no repair, the manager's warnings do, so they follow at once.
    """
    outage = view.status.outage
    inner_notes: list[Element] = []
    urgent_notes: list[Element] = []
    later_notes: list[Element] = []
    for note in view.status.notes:
        if note.code == "cluster.question" and view.status.questions:
            continue  # The question itself is on the page.
        if outage is None:
            (urgent_notes if _repeats_question(view, note) else inner_notes).append(_note(view, note))
        elif not is_outage_text(outage, note):
            (urgent_notes if note.level == "error" or not outage.commands else later_notes).append(_note(view, note))
    return inner_notes, urgent_notes, later_notes


def _repeats_question(view: PageView, note: Text) -> bool:
    """Return whether a note names the command that answers an open question. Such a note is placed below the question's
    buttons.
    """
    return any(
        f"{command} {question.node}" in note.text for question in view.status.questions for command in ANSWER_COMMANDS
    )


def _should_show_command(text: Text, notes: Sequence[Text]) -> bool:
    """Return whether to show the text's command next to it.

    The command is omitted if a later note has the same command, because that note explains when it helps.
    """
    later_notes = notes[notes.index(text) + 1 :] if text in notes else notes
    return bool(text.command) and not any(
        text.command == note.command or f"`{text.command}`" in note.text for note in later_notes
    )


def _note(view: PageView, note: Text) -> Element:
    return element(
        "p",
        view.i18n.text(shorten_note(view.status.verdict, note)),
        [" ", element("code", note.command)] if _should_show_command(note, view.status.notes) else None,
        class_=f"note {note.level}",
    )


def _cluster_actions(view: PageView) -> Element:
    """Return the buttons for actions on the whole cluster."""
    turn_on = not view.status.is_maintenance
    text = view.i18n("pages.act-maintenance-all" if turn_on else "pages.act-maintenance-all-off")
    proof_button = button(view.i18n("pages.proof"), paths.proof())
    return element(
        "p",
        proof_button,
        button(text, paths.action_preview(Maintenance(on=turn_on))),
        class_="choices end",
    )


# Questions that only an operator can decide. Each answer links to a page that previews its effects.


def question_sections(view: PageView, open_questions: Iterable[Question]) -> list[Element]:
    return [_question_section(view, question) for question in open_questions]


def _question_section(view: PageView, question: Question) -> Element:
    i18n = view.i18n
    # a user who came through the link in an alert may also answer
    may_answer = view.may_act or bool(view.principal.incident)
    remedies = device_buttons(view)
    # A wrong confirmation that a node is off loses data, so that answer is never the highlighted one.
    choices: Child = remedies + [
        button(
            i18n.text(choice.text),
            paths.action_preview(Answer(question=question.id, word=choice.word)),
            "danger" if choice.confirm else "" if number or remedies else "main",
        )
        for number, choice in enumerate(question.choices)
    ]
    heading_id = f"question-{question.id}"
    return element(
        "section",
        element("h2", i18n.text(question.text), id=heading_id),
        _deadline_note(view, question.until) if question.until is not None else None,
        element("p", choices, class_="choices")
        if may_answer
        else element("p", i18n("pages.may-not-answer"), class_="soft"),
        aria_labelledby=heading_id,
        class_="question",
    )


def _deadline_note(view: PageView, deadline: int) -> Element:
    i18n = view.i18n
    time_left = i18n.format_duration(max(deadline - i18n.now, 0))
    return element("p", i18n("pages.time-left", left=time_left, until=i18n.format_time(deadline)), class_="soft")


# The services. Those that need attention come first. If many are healthy, the rest of the list is collapsed.


SERVICES_SHOWN_MAX = 12


def services_section(view: PageView) -> Element:
    resources = sorted((resource for resource in view.status.resources if is_service(resource)), key=urgency)
    content = (
        _service_list(view, resources) if resources else element("p", view.i18n("pages.no-services"), class_="soft")
    )
    if not resources and view.may_configure:
        has_device = bool(view.status.resources)
        buttons = [
            button(view.i18n("forms.new-fence-device"), paths.new_object("fence-device"), "" if has_device else "main"),
            button(view.i18n("forms.new-resource"), paths.new_object("resource"), "main" if has_device else ""),
        ]
        content = [content, element("p", buttons, class_="choices")]
    return section(view.i18n("pages.services"), content, name="services")


def _fence_devices_section(view: PageView) -> Element | None:
    devices = sorted((resource for resource in view.status.resources if not is_service(resource)), key=urgency)
    return (
        section(view.i18n("pages.fence-devices"), _service_list(view, devices), name="fence-devices", class_="quiet")
        if devices
        else None
    )


def _service_list(view: PageView, resources: Sequence[Resource]) -> Child:
    """Return the list of services, with its end collapsed if it is long. Unhealthy services are always visible."""
    visible_count = max(SERVICES_SHOWN_MAX, sum(resource_icon(resource) != "ok" for resource in resources))
    if len(resources) <= visible_count + 1:
        return element("ul", [_overview_row(view, resource) for resource in resources], class_="rows")
    return [
        element("ul", [_overview_row(view, resource) for resource in resources[:visible_count]], class_="rows"),
        element(
            "details",
            element("summary", view.i18n("pages.more-services", count=len(resources) - visible_count)),
            element("ul", [_overview_row(view, resource) for resource in resources[visible_count:]], class_="rows"),
        ),
    ]


def _overview_row(view: PageView, resource: Resource) -> Element:
    outage = view.status.outage
    is_in_banner = outage is not None and outage.services[:1] == (resource.id,)
    has_cause = resource.state != "unknown" and outage is not None and outage.cause is not None
    return service_row(view, resource, with_reason=not (is_in_banner and has_cause))


def address_line(resource: Resource) -> Element | None:
    return element("code", ", ".join(resource.addresses), class_="addresses") if resource.addresses else None


def service_row(view: PageView, resource: Resource, *, with_reason: bool = True) -> Element:
    """Return the list item of a service. A group lists its members; an unhealthy member is reported in the notes."""
    members_text = (
        "" if resource.kind == "clone" else view.i18n("pages.row", names=tuple(child.id for child in resource.children))
    )
    return status_row(
        resource_icon(resource),
        resource.id,
        address_line(resource),
        format_resource_state(view.i18n, resource),
        *resource_notes(view.i18n, resource, with_reason=with_reason),
        members_text,
        href=paths.resource(resource.id),
    )


# The nodes, as a diagram with their links if there is room and otherwise as a list, and the arbiters.


NODES_SHOWN_MAX = 8


def nodes_section(view: PageView) -> Element:
    i18n, status = view.i18n, view.status
    has_diagram = _has_diagram(status)
    sorted_nodes = sorted(status.nodes, key=lambda node: NODE_ICONS[node.state] != "error")
    visible_count = max(NODES_SHOWN_MAX, sum(node.state != "online" for node in sorted_nodes))
    collapsed_nodes = sorted_nodes[visible_count:] if len(sorted_nodes) > visible_count + 1 else []
    return section(
        i18n("pages.nodes"),
        _diagram(view) if has_diagram else None,
        element(
            "div",
            element(
                "ul",
                [_node_row(view, node) for node in sorted_nodes[: len(sorted_nodes) - len(collapsed_nodes)]],
                class_="rows",
            ),
            element(
                "details",
                element("summary", i18n("pages.more-nodes", count=len(collapsed_nodes))),
                element("ul", [_node_row(view, node) for node in collapsed_nodes], class_="rows"),
            )
            if collapsed_nodes
            else None,
            class_="narrow" if has_diagram else None,
        ),
        name="nodes",
    )


def node_icon(node: Node) -> IconName:
    return "notice" if node.state == "online" and (node.is_standby or node.is_maintenance) else NODE_ICONS[node.state]


def _node_row(view: PageView, node: Node) -> Element:
    i18n = view.i18n
    down_links = (
        tuple(link.name for link in view.status.links if link.peer == node.name and not link.is_up)
        if node.state == "online"
        else ()
    )
    return status_row(
        node_icon(node),
        node.name,
        format_node_state_since(i18n, node),
        i18n("pages.links-down", names=down_links) if down_links else None,
        href=paths.node(node.name),
    )


def _arbiter_message(view: PageView, arbiter: Arbiter) -> Child:
    return view.i18n.text(Text(text=arbiter.text, localized_text=arbiter.localized_text)) if arbiter.text else None


def arbiters_section(view: PageView) -> Element | None:
    all_arbiters = view.status.arbiters
    if not all_arbiters:
        return None
    rows = [
        status_row(
            ARBITER_ICONS[arbiter.state],
            arbiter.name,
            format_arbiter_state(view.i18n, arbiter),
            _arbiter_message(view, arbiter),
        )
        for arbiter in all_arbiters
    ]
    return section(view.i18n("pages.arbiters"), element("ul", rows, class_="rows"), name="arbiters")


# The node diagram. The node that serves the page is on the left and its peers are on the right, with a line for each
# link.


DIAGRAM_PEERS_MAX = 6  # More would be an unreadable wall of boxes.
_WIDTH, _BOX_WIDTH, _BOX_HEIGHT, _ROW_HEIGHT = 440, 150, 60, 84
_LINK_SPACING = 16  # The distance between two links to the same node.
_NAME_COLUMNS, _NAME_WIDTH = 12, 98


def _has_diagram(status: Status) -> bool:
    return any(node.is_here for node in status.nodes) and 1 < len(status.nodes) <= DIAGRAM_PEERS_MAX + 1


def _diagram(view: PageView) -> Element:
    local_node = next(node for node in view.status.nodes if node.is_here)
    peers = [node for node in view.status.nodes if not node.is_here]
    height = len(peers) * _ROW_HEIGHT
    links = [
        _link_curves(
            peer, [link for link in view.status.links if link.peer == peer.name], height / 2, _row_centre_y(number)
        )
        for number, peer in enumerate(peers)
    ]
    return element(
        "svg",
        links,
        _node_box(view, local_node, 1, height / 2),
        [_node_box(view, peer, _WIDTH - _BOX_WIDTH - 1, _row_centre_y(number)) for number, peer in enumerate(peers)],
        class_="picture wide",
        viewBox=f"0 0 {_WIDTH} {height}",
        width=_WIDTH,
        height=height,
        role="group",
        aria_label=view.i18n("pages.picture"),
    )


def _row_centre_y(number: int) -> float:
    return (number + 0.5) * _ROW_HEIGHT


def _node_box(view: PageView, node: Node, x: float, centre_y: float) -> Element:

    top = centre_y - _BOX_HEIGHT / 2
    state = format_node_state(view.i18n, node)
    return element(
        "a",
        element("title", f"{node.name}: {state}"),
        element("rect", x=x, y=top, width=_BOX_WIDTH, height=_BOX_HEIGHT, rx=10, class_="box"),
        element("g", icon_shape(node_icon(node)), transform=f"translate({x + 12} {top + 10}) scale(0.9)"),
        _fitted_name(node.name, x + 38, top + 25),
        element("text", truncate(state, _NAME_COLUMNS + 4), x=x + 38, y=top + 45, class_="soft"),
        href=paths.node(node.name),
    )


def _fitted_name(name: str, x: float, y: float) -> Element:
    """Return a node's name for its box. A long name is given the width of the box, whichever font the browser has."""
    text = element("text", truncate(name, _NAME_COLUMNS), x=x, y=y, class_="name")
    if truncate(name, _NAME_COLUMNS - 3) != name:
        text.attrib.update({"textLength": str(_NAME_WIDTH), "lengthAdjust": "spacingAndGlyphs"})
    return text


def _link_curves(peer: Node, links: Sequence[Link], start_y: float, end_y: float) -> list[Element]:
    """Return the links to a peer as parallel curves that start and end horizontally."""
    left, right = 1 + _BOX_WIDTH, _WIDTH - _BOX_WIDTH - 1
    middle = (left + right) / 2
    curves = []
    for number, link in enumerate(links):
        offset = (number - (len(links) - 1) / 2) * _LINK_SPACING
        state = "up" if link.is_up else "off" if peer.state == "off" else "down"
        path = (
            f"M{left} {start_y + offset}C{middle} {start_y + offset} {middle} {end_y + offset} {right} {end_y + offset}"
        )
        name = truncate(link.name, 10) + (" \u2715" if state == "down" else "")
        curves.append(
            element(
                "g",
                element("title", f"{link.name}: {link.address}"),
                element("path", d=path, class_="line"),
                element("text", name, x=right - 3, y=end_y + offset + 4, text_anchor="end"),
                class_=f"link {state}",
            )
        )
    return curves


def truncate(text: str, columns: int) -> str:
    """Truncate a text to fit `columns`. A wide (Chinese) character takes two columns."""
    remaining = columns
    for number, character in enumerate(text):
        remaining -= 2 if unicodedata.east_asian_width(character) in "WF" else 1
        if remaining < 0:
            return text[: max(number - 1, 1)] + "\u2026"
    return text


# Incidents. An ongoing incident appears with the verdict at the top; a finished one appears in the history at the end
# of the page.


PAST_INCIDENTS_MAX = 5


def _ongoing_incidents(view: PageView) -> list[Element]:
    i18n = view.i18n
    return [
        element(
            "a",
            i18n("pages.going-on", what=i18n.plain(incident.text), at=i18n.format_time(incident.began_at)),
            href=paths.incident(incident.id),
            class_="follow",
        )
        for incident in view.status.incidents
        if incident.ended_at is None and not is_outage_incident(view.status, incident)
    ]


def _past_incidents(view: PageView) -> Element | None:
    incidents_by_title: dict[str, list[Incident]] = {}
    for incident in view.status.incidents:
        if incident.ended_at is not None:
            incidents_by_title.setdefault(incident.text.text, []).append(incident)
    incidents = [_series_row(view, *series) for series in incidents_by_title.values()]
    if not incidents:
        return None
    collapsed_incidents = incidents[PAST_INCIDENTS_MAX:]
    return section(
        view.i18n("pages.earlier"),
        element("ul", incidents[:PAST_INCIDENTS_MAX], class_="rows"),
        element(
            "details",
            element("summary", view.i18n("pages.more", count=len(collapsed_incidents))),
            element("ul", collapsed_incidents, class_="rows"),
        )
        if collapsed_incidents
        else None,
        name="earlier",
        class_="quiet",
    )


def _series_row(view: PageView, latest: Incident, *earlier: Incident) -> Element:
    """Return the row of an incident, with the earlier ones of the same title collapsed below it."""
    row = _incident_row(view, latest)
    if earlier:
        summary = element("summary", view.i18n("pages.times-before", count=len(earlier)))
        row.append(element("details", summary, element("ul", [_incident_row(view, incident) for incident in earlier])))
    return row


def _incident_row(view: PageView, incident: Incident) -> Element:
    i18n = view.i18n
    period_text = i18n(
        "pages.lasted",
        at=i18n.format_time(incident.began_at),
        span=i18n.format_duration((incident.ended_at or i18n.now) - incident.began_at),
    )
    return status_row("off", i18n.text(incident.text), period_text, href=paths.incident(incident.id))
