"""The web console's front page: the cluster's state in one sentence (the *verdict*), any open questions, and then the
services, nodes and arbiters.

A *question* is a decision that only an operator can make, such as whether a lost node is off. An *arbiter* is a third
party that helps to decide quorum.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.model.messages.doctor_report import DoctorReport

from ..reading.resources import is_service
from ..values import Answer, Arbiter, Incident, Maintenance, Node, Question, Resource, Text
from ..web.elements import Child, Element, element
from . import paths
from .diagram import node_diagram
from .doctor import doctor_section, qualify_verdict
from .document import PageView, button, page_document, section, status_row
from .marks import (
    ARBITER_ICONS,
    NODE_ICONS,
    format_arbiter_state,
    format_node_state_since,
    format_resource_state,
    icon,
    node_icon,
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
        _cluster_actions(view),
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
    """Return the buttons for the whole cluster. A reader may open the results of a simulation."""
    turn_on = not view.status.is_maintenance
    text = view.i18n("pages.act-maintenance-all" if turn_on else "pages.act-maintenance-all-off")
    proof_button = button(view.i18n("pages.proof"), paths.proof())
    return element(
        "p",
        proof_button,
        button(text, paths.action_preview(Maintenance(on=turn_on))) if view.may_act else None,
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
    diagram = node_diagram(view)
    sorted_nodes = sorted(status.nodes, key=lambda node: NODE_ICONS[node.state] != "error")
    visible_count = max(NODES_SHOWN_MAX, sum(node.state != "online" for node in sorted_nodes))
    collapsed_nodes = sorted_nodes[visible_count:] if len(sorted_nodes) > visible_count + 1 else []
    return section(
        i18n("pages.nodes"),
        diagram,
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
            class_=None if diagram is None else "narrow",
        ),
        name="nodes",
    )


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
