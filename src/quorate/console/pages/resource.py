"""The web console's page of a resource: its state and the reasons for it, where else it could run, its failures, and
the available actions.

`Why` is the scheduler's explanation of the placement, with a *verdict* for each node: chosen, possible, forbidden or
unavailable.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from quorate.model.sentences import Sentence, say
from quorate.model.values import format_score

from ..cluster import RequestRefused
from ..reading.resources import is_service
from ..reading.texts import message_text
from ..values import (
    Cleanup,
    Clear,
    ConsoleAction,
    Failure,
    Maintenance,
    Move,
    NodeReasons,
    Reason,
    Resource,
    Restart,
    Run,
    Status,
    Text,
    Why,
)
from ..web.elements import Child, Element, element
from . import paths
from .actions import end_maintenance_button, inherited_maintenance, maintenance_note
from .document import PageView, back_link, button, page_document, section, status_row
from .language import Localizer
from .marks import IconName, format_failure, format_resource_state, icon, resource_icon, resource_notes
from .overview import address_line, service_row

_ICON_AND_LABEL_BY_VERDICT: Mapping[str, tuple[IconName, str]] = {
    "chosen": ("ok", "pages.chosen"),
    "possible": ("off", "pages.possible"),
    "forbidden": ("warning", "pages.forbidden"),
    "unavailable": ("error", "pages.unavailable"),
}
_PROMOTION_LABELS: Mapping[str, str] = {
    "chosen": "pages.promotion-chosen",
    "possible": "pages.promotion-possible",
    "forbidden": "pages.promotion-forbidden",
    "unavailable": "pages.promotion-held",
}


def _find_resource(status: Status, name: str) -> tuple[Resource, Resource | None]:
    """Return the resource with this name, and its parent. Raises RequestRefused if there is none."""

    def search(siblings: tuple[Resource, ...], parent: Resource | None) -> Iterator[tuple[Resource, Resource | None]]:
        for candidate in siblings:
            if candidate.id == name:
                yield candidate, parent
            yield from search(candidate.children, candidate)

    for match in search(status.resources, None):
        return match
    raise RequestRefused(404, "no-such-resource", say("reasons.no-resource", resource=name))


def resource_page(view: PageView, name: str, explanation: Why, configuration: Child = None) -> Element:
    """Return the page of a resource. `configuration` has the sections that show its definition."""
    i18n = view.i18n
    resource, parent = _find_resource(view.status, name)
    return page_document(
        view,
        f"{name} \u00b7 {view.status.cluster}",
        back_link(i18n, paths.resource(parent.id), parent.id) if parent else None,
        element(
            "section",
            icon(resource_icon(resource)),
            element("h1", name),
            element("p", format_resource_state(i18n, resource), class_="lead"),
            element("p", address_line(resource)) if resource.addresses else None,
            element("p", i18n.text(explanation.text)) if explanation.text.level != "ok" else None,
            [element("p", note, class_="soft") for note in _heading_notes(i18n, resource, explanation)],
            class_="verdict plain",
        ),
        _failures_section(view, resource),
        _promotion_section(view, explanation),
        _placement_section(view, resource, explanation) if is_service(resource) else None,
        _children_section(view, resource),
        _actions_section(view, resource),
        configuration,
        element("p", i18n("pages.agent", agent=resource.agent), class_="soft") if resource.agent else None,
    )


def _heading_notes(i18n: Localizer, resource: Resource, explanation: Why) -> Iterator[Child]:
    """Yield the reasons for a resource's state. The errors themselves are left to the list of failures."""
    has_failures = any(_all_failures(resource))
    if has_failures and resource.text is not None:
        resource = replace(resource, text=_without_error(resource.text))
    is_crash_loop = resource.text is not None and resource.text.code == "outage.crash-loop"
    yield from resource_notes(i18n, resource, with_reason=explanation.text.level == "ok" or is_crash_loop)
    reasons = {entry.text.text: entry for entry in explanation.reasons}
    for entry in reasons.values():
        if entry.kind == "unmanaged" and not resource.is_managed:
            continue  # The notes above say so.
        if not has_failures:
            yield format_reason(i18n, entry)
        elif entry.kind == "failed":
            yield i18n("pages.failed-everywhere", resource=entry.resource)
        elif entry.kind != "failure" and (text := _without_error(entry.text)):
            yield format_reason(i18n, replace(entry, text=text))


def _without_error(text: Text) -> Text | None:
    match text.localized_text:
        case Sentence(code="cluster.failed-there"):
            return None
        case (
            Sentence(code="outage.crash-loop", fields=fields)
            | Sentence(code="why.blocked", fields={"by": Sentence(code="why.by-failed")} as fields)
        ):
            return message_text(Sentence(text.code, {**fields, "detail": ""}), text.level)
        case _:
            return text


def _may_act(view: PageView, resource: Resource) -> bool:
    """Return whether the user may act on a resource.

    A clone instance such as `web:0` has no actions, because the configuration contains only the clone.
    """
    return view.may_act and ":" not in resource.id


def _all_failures(resource: Resource) -> Iterator[Failure]:
    yield from resource.failures
    for child in resource.children:
        yield from _all_failures(child)


def _failures_section(view: PageView, resource: Resource) -> Element | None:
    failures = sorted(_all_failures(resource), key=lambda failure: -(failure.at or 0))
    if not failures:
        return None
    i18n = view.i18n
    rows = [
        status_row(
            "warning",
            i18n("pages.failure", operation=failure.operation, node=failure.node, reason=format_failure(i18n, failure)),
            element("q", i18n.text(Text(text=failure.exit_reason, localized_text=failure.localized_exit_reason)))
            if failure.exit_reason
            else None,
            i18n.time(failure.at) if failure.at is not None else None,
        )
        for failure in failures
    ]
    cleanup_button = button(i18n("pages.do-cleanup"), paths.action_preview(Cleanup(resource=resource.id)))
    return section(
        i18n("pages.failures"),
        element("ul", rows, class_="rows"),
        element("p", cleanup_button, class_="choices") if _may_act(view, resource) else None,
        name="failures",
    )


def _placement_section(view: PageView, resource: Resource, explanation: Why) -> Element | None:
    if not explanation.nodes:
        return None
    order = list(_ICON_AND_LABEL_BY_VERDICT)
    nodes = sorted(explanation.nodes, key=lambda node: order.index(node.verdict))
    return section(
        view.i18n("pages.where"),
        element("ul", [_node_card(view, resource, node_reasons) for node_reasons in nodes], class_="cards"),
        name="where",
    )


def _promotion_section(view: PageView, explanation: Why) -> Element | None:
    if not explanation.promotion:
        return None
    cards = [_promotion_card(view.i18n, rating) for rating in explanation.promotion]
    return section(view.i18n("pages.promotion"), element("ul", cards, class_="cards"), name="promotion")


def _promotion_card(i18n: Localizer, rating: NodeReasons) -> Element:
    """Return the card of one instance. Its reasons keep their scores, because they add up to the total."""
    mark, _ = _ICON_AND_LABEL_BY_VERDICT[rating.verdict]
    label = i18n(_PROMOTION_LABELS[rating.verdict], total=format_score(rating.score or 0))
    return element(
        "li",
        element("h3", icon(mark), rating.node, " ", element("span", label, class_="soft")),
        element("ul", [element("li", i18n.text(reason.text)) for reason in rating.reasons]),
        _suggestions(i18n, "pages.would-promote", rating),
        class_="card",
    )


def _suggestions(i18n: Localizer, heading: str, node_reasons: NodeReasons) -> Child:
    """Return the list of the changes that would bring the resource or its promoted role to this node."""
    items = [
        element("li", i18n.text(suggestion), [" ", element("code", suggestion.command)] if suggestion.command else None)
        for suggestion in node_reasons.moves
    ]
    return [element("p", i18n(heading)), element("ul", items)] if items else None


def _has_failed_on(resource: Resource, node: str) -> bool:
    """Return whether the resource has a failure on this node, and has not recovered."""
    if resource.kind == "clone":
        return any(_has_failed_on(child, node) for child in resource.children)
    return resource.state in ("failed", "blocked", "stopped") and any(
        failure.node == node for failure in _all_failures(resource)
    )


def _relevant_reasons(resource: Resource, node_reasons: NodeReasons) -> list[Reason]:
    """Return the reasons for a node, without those that repeat the page or would mislead."""
    is_omitted_by_kind = {
        "failure": any(failure.node == node_reasons.node for failure in _all_failures(resource)),
        "colocation": node_reasons.verdict == "unavailable",  # Nothing can run there.
        "unmanaged": not resource.is_managed,
        "best": resource.state == "failed",  # The node with the best score may be the broken one.
    }
    return [entry for entry in node_reasons.reasons if not is_omitted_by_kind.get(entry.kind)]


def _node_card(view: PageView, resource: Resource, node_reasons: NodeReasons) -> Element:
    i18n = view.i18n
    mark, code = _ICON_AND_LABEL_BY_VERDICT[node_reasons.verdict]
    runs_on_node = any(location.node == node_reasons.node for location in resource.places)
    if runs_on_node:
        is_unconfirmed = any(place.is_unconfirmed for place in resource.places if place.node == node_reasons.node)
        code = "pages.may-run-here" if is_unconfirmed else "pages.runs-here"
    has_failed = _has_failed_on(resource, node_reasons.node)
    if has_failed and (runs_on_node or node_reasons.verdict in ("chosen", "possible")):
        mark, code = "error", "pages.failed-here"
    elif code == "pages.runs-here" and resource.kind == "group" and resource.state == "stopped":
        mark, code = "warning", "pages.partly-here"
    elif mark == "ok" and not runs_on_node:
        mark = "off"
    reasons = [element("li", format_reason(i18n, entry)) for entry in _relevant_reasons(resource, node_reasons)]
    can_move = _may_act(view, resource) and code == "pages.possible" and resource.is_managed
    return element(
        "li",
        element(
            "h3",
            icon(mark),
            node_reasons.node,
            " ",
            element("span", i18n(code), class_="soft"),
        ),
        element("ul", reasons) if reasons else None,
        None if can_move else _suggestions(i18n, "pages.would-help", node_reasons),  # The button replaces them.
        element(
            "p",
            button(
                i18n("pages.do-move-here"), paths.action_preview(Move(resource=resource.id, node=node_reasons.node))
            ),
            class_="choices",
        )
        if can_move
        else None,
        class_="card",
    )


def _children_section(view: PageView, resource: Resource) -> Element | None:
    if not resource.children:
        return None
    return section(
        view.i18n("pages.inside"),
        element(
            "ul",
            [service_row(view, child, with_reason=not child.failures) for child in resource.children],
            class_="rows",
        ),
        name="inside",
    )


# Simple wordings of the reasons why a resource may or may not run on a node, for a reader who does not know the
# configuration. A kind of reason that is not listed here is shown in the wording of `quorate explain`.


INFINITY = 1_000_000
IMPLICIT_PREFIX = "#"  # Marks constraints that are not in the configuration, such as those within a group.
_REASON_MESSAGES: Mapping[str, str] = {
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


def format_reason(i18n: Localizer, reason: Reason) -> Child:
    code = _REASON_MESSAGES.get(reason.kind, "")
    if reason.kind == "location" and reason.score is not None:
        code = (
            "pages.why-forbids"
            if reason.score <= -INFINITY
            else "pages.why-against"
            if reason.score < 0
            else "pages.why-for"
        )
    if reason.kind == "maintenance":
        code = "pages.why-maintenance-node" if reason.node else "pages.why-maintenance"
    if reason.kind == "colocation" and reason.score is not None and reason.score < 0:
        code = (
            "pages.why-together-not"
            if reason.subject.startswith(IMPLICIT_PREFIX) or not reason.subject
            else "pages.why-apart"
        )
    if not code:
        return i18n.text(reason.text)
    return i18n(code, subject=reason.subject, resource=reason.resource, node=reason.node)


def _actions_section(view: PageView, resource: Resource) -> Element | None:
    if not _may_act(view, resource):
        return None
    inherited_action = (
        inherited_maintenance(view.status, {location.node for location in resource.places})
        if resource.is_maintenance
        else None
    )
    buttons = [
        button(view.i18n(code), paths.action_preview(action))
        for code, action in _available_actions(resource, len(view.status.nodes))
        if not (inherited_action and isinstance(action, Maintenance))
    ]
    return section(
        view.i18n("pages.acts"),
        maintenance_note(view, inherited_action) if inherited_action else None,
        element(
            "p", buttons, end_maintenance_button(view, inherited_action) if inherited_action else None, class_="choices"
        ),
        name="acts",
    )


def _available_actions(resource: Resource, node_count: int) -> Iterator[tuple[str, ConsoleAction]]:
    is_disabled = resource.state == "disabled"
    if is_service(resource) and node_count > 1 and not is_disabled:
        if resource.places and resource.kind != "clone":
            yield "pages.do-move-away", Move(resource=resource.id)
        yield "pages.do-clear", Clear(resource=resource.id)
    yield ("pages.do-start" if is_disabled else "pages.do-stop"), Run(resource=resource.id, on=is_disabled)
    if resource.state in ("running", "partly") and resource.is_managed:
        yield "forms.restart", Restart(resource=resource.id)
    turn_on = not resource.is_maintenance
    yield (
        ("pages.do-maintenance" if turn_on else "pages.do-maintenance-off"),
        Maintenance(resource=resource.id, on=turn_on),
    )
