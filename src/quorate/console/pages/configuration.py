"""The web console's views of the configuration: the list of all objects, a resource's definition, the history, and the
log around an incident.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.messages.console_logins import HistoryChange, LogExcerpt

from ..configuration_values import Definition, Definitions, Operation
from ..reading.agents import FENCE_PREFIX
from ..reading.definitions import CONSTRAINT_ATTRIBUTES
from ..reading.titles import format_title
from ..values import Change
from ..web.elements import Child, Element, element, with_commands
from . import paths
from .actions import difference_block
from .document import PageView, back_link, button, hidden_fields, page_document, section, status_row
from .language import Localizer

NEW_TITLES: Mapping[str, str] = {
    "resource": "forms.new-resource",
    "group": "forms.new-group",
    "clone": "forms.new-clone",
    "fence-device": "forms.new-fence-device",
    "location": "forms.new-location",
    "colocation": "forms.new-colocation",
    "order": "forms.new-order",
}
# The kinds of which exactly one definition exists. It can be neither created nor deleted.
SECTION_TITLES: Mapping[str, str] = {
    "fencing_topology": "forms.levels",
    "rsc_defaults": "forms.resource-defaults",
    "op_defaults": "forms.operation-defaults",
    "property": "forms.properties",
}
_CONSTRAINT_KINDS = (*CONSTRAINT_ATTRIBUTES, "rsc_ticket")


def configuration_page(view: PageView, configuration: Definitions, drafts: Sequence[Change]) -> Element:
    i18n = view.i18n
    definitions = [definition for definition in configuration.definitions if definition.kind not in SECTION_TITLES]
    constraints = [definition for definition in definitions if definition.kind in _CONSTRAINT_KINDS]
    others = [definition for definition in definitions if definition.kind not in _CONSTRAINT_KINDS]
    devices = [definition for definition in others if definition.agent.startswith(FENCE_PREFIX)]
    resources = [definition for definition in others if not definition.agent.startswith(FENCE_PREFIX)]
    return page_document(
        view,
        f"{i18n('forms.configuration')} \u00b7 {view.status.cluster}",
        element("h1", i18n("forms.configuration")),
        draft_note(view),
        _drafts_section(i18n, drafts) if drafts else None,
        section(
            i18n("pages.fence-devices"), _rows(view, devices), _new_buttons(view, ("fence-device",)), name="devices"
        ),
        section(
            i18n("forms.resources"),
            _rows(view, resources),
            _new_buttons(view, ("resource", "group", "clone")),
            name="resources",
        ),
        section(
            i18n("forms.constraints"),
            _rows(view, constraints),
            _new_buttons(view, tuple(CONSTRAINT_ATTRIBUTES)),
            name="constraints",
        ),
        [
            _settings_section(view, definition)
            for definition in configuration.definitions
            if definition.kind in SECTION_TITLES
        ],
        auto_update=False,
    )


def draft_note(view: PageView) -> Element | None:
    if not view.draft:
        return None
    link = button(view.i18n("forms.review-draft"), paths.change(view.draft))
    return element("p", element("span", view.i18n("forms.in-draft")), link, class_="note warning choices")


def _drafts_section(i18n: Localizer, drafts: Sequence[Change]) -> Element:
    rows = [
        status_row(
            "notice",
            i18n.message(format_title(change.effects.difference)),
            i18n.format_time(change.created_at),
            href=paths.change(change.id),
        )
        for change in drafts
    ]
    return section(i18n("forms.drafts"), element("ul", rows, class_="rows"), name="drafts")


def _settings_section(view: PageView, definition: Definition) -> Element:
    i18n = view.i18n
    title = i18n(SECTION_TITLES[definition.kind])
    pairs = [*definition.parameters.items(), *definition.meta.items()]
    pairs += sorted(
        (f"{level.target} \u00b7 {i18n('forms.level')} {level.index}", level.devices) for level in definition.levels
    )
    return section(
        title,
        element("pre", definition.text, tabindex=0) if definition.has_more else _pairs(i18n, pairs),
        _edit_button(view, definition),
        name="properties" if definition.kind == "property" else definition.kind,
    )


def _rows(view: PageView, definitions: Sequence[Definition]) -> Element:
    if not definitions:
        return element("p", view.i18n("forms.none"), class_="soft")
    return element("ul", [element("li", _row(view, definition)) for definition in definitions], class_="rows")


def _row(view: PageView, definition: Definition) -> Element:
    text = " ".join(line.removesuffix("\\").strip() for line in definition.text.splitlines())
    content = element("span", element("strong", definition.id), element("code", text, class_="soft"), class_="what")
    if view.may_configure and definition.is_editable:
        return element("a", content, href=paths.edit_object(definition.id, view.draft), class_="row")
    return element("div", content, class_="row")


def _new_buttons(view: PageView, kinds: Sequence[str], resource: str = "") -> Element | None:
    buttons = [
        button(view.i18n(NEW_TITLES[kind]), paths.new_object(kind, resource=resource, draft=view.draft))
        for kind in kinds
    ]
    return element("p", buttons, class_="choices") if view.may_configure else None


def _edit_button(view: PageView, definition: Definition) -> Element | None:
    link = button(view.i18n("forms.edit"), paths.edit_object(definition.id, view.draft))
    return element("p", link, class_="choices") if view.may_configure and definition.is_editable else None


def _pairs(i18n: Localizer, pairs: Mapping[str, str] | Sequence[tuple[str, str]]) -> Element:
    items = pairs.items() if isinstance(pairs, Mapping) else pairs
    rows = [element("div", element("dt", name), element("dd", element("code", value))) for name, value in items]
    return element("dl", rows, class_="pairs") if rows else element("p", i18n("forms.none"), class_="soft")


def definition_text(i18n: Localizer, definition: Definition) -> Element:
    return element("pre", definition.text, tabindex=0, role="region", aria_label=i18n("forms.definition"))


def definition_sections(view: PageView, about: Definitions, history: Sequence[HistoryChange] | None) -> Child:
    """Return the sections of a resource's page that show its configuration. `history` is None if it is not available."""
    if not about.definitions:  # The resource still runs, but has been deleted.
        return None
    i18n, (definition, *constraints) = view.i18n, about.definitions
    is_primitive = definition.kind == "primitive"
    operations = [(operation.name, _format_operation(operation)) for operation in definition.operations]
    parts = (
        (i18n("forms.parameters"), definition.parameters, is_primitive),
        (i18n("forms.operations"), operations, is_primitive),
        (i18n("forms.meta"), definition.meta, not is_primitive),
    )
    cards = [
        element("li", element("h3", title), _pairs(i18n, pairs), class_="card")
        for title, pairs, is_always_shown in parts
        if pairs or is_always_shown
    ]
    whole_text = element(
        "details",
        element("summary", i18n("forms.definition")),
        definition_text(i18n, definition),
        open=definition.has_more,
    )
    return [
        section(
            i18n("forms.configuration"),
            element("ul", cards, class_="cards"),
            whole_text,
            _last_change(i18n, definition, history),
            _edit_button(view, definition),
            name="configuration",
        ),
        section(
            i18n("forms.constraints"),
            _rows(view, constraints),
            _new_buttons(view, tuple(CONSTRAINT_ATTRIBUTES), definition.id),
            name="constraints",
        ),
    ]


def _format_operation(operation: Operation) -> str:
    pairs = {
        "interval": operation.interval,
        "timeout": operation.timeout,
        "role": operation.role,
        "on-fail": operation.on_fail,
    }
    return " ".join(f"{name}={value}" for name, value in pairs.items() if value)


def _last_change(i18n: Localizer, definition: Definition, history: Sequence[HistoryChange] | None) -> Element | None:
    if history is None:
        return None
    change = next((change for change in history if definition.id in change.objects), None)
    text = (
        i18n("forms.no-last-change")
        if change is None
        else i18n("forms.last-change", change=_format_origin(i18n, change))
    )
    return element("a", text, href=paths.history(definition.id), class_="follow soft")


def _format_origin(i18n: Localizer, change: HistoryChange) -> str:
    author = "@".join(filter(None, (change.user, change.node)))
    return " \u00b7 ".join(filter(None, (i18n.format_time(change.at) if change.at else "", author)))


def history_page(view: PageView, history: Sequence[HistoryChange], resource: str) -> Element:
    """Return the latest changes of the configuration, or those of them that concern `resource`."""
    i18n = view.i18n
    title = i18n("forms.history-of", name=resource) if resource else i18n("forms.history")
    items = [
        _history_item(view, change, is_latest=change is history[0])
        for change in history
        if not resource or resource in change.objects
    ]
    return page_document(
        view,
        title,
        back_link(i18n, paths.resource(resource), resource) if resource else None,
        element("h1", title),
        element(
            "p",
            with_commands(i18n("forms.about-history", count=len(history), node=view.status.node)),
            [" ", i18n("forms.about-restore")] if view.may_configure else None,
            class_="soft",
        ),
        element("ol", items, class_="history") if items else element("p", i18n("forms.none")),
        auto_update=False,
    )


def _history_item(view: PageView, change: HistoryChange, *, is_latest: bool) -> Element:
    i18n = view.i18n
    title = i18n.message(format_title(change.difference)) if change.difference else ""
    title += " \u2026" if change.omitted_lines else ""
    can_restore = view.may_configure and change.number and not change.problem and not is_latest
    return element(
        "li",
        element("h2", f"#{change.number or '?'} {title}"),
        element("p", _format_origin(i18n, change), " \u00b7 ", i18n.english(change.command), class_="soft"),
        element("p", i18n.english(change.problem), class_="note warning") if change.problem else None,
        difference_block(change.difference, f"{i18n('pages.difference')} #{change.number}")
        if change.difference
        else None,
        _omission_note(i18n, change.omitted_lines, f"quorate history show {change.number}"),
        _restore_form(view, change.number) if can_restore else None,
        class_="card",
    )


def _restore_form(view: PageView, number: str) -> Element:
    return element(
        "form",
        hidden_fields({"number": number, **view.hidden_fields}),
        element("button", view.i18n("forms.restore", number=number), class_="button"),
        method="post",
        action=paths.RESTORE,
    )


def _omission_note(i18n: Localizer, count: int, command: str) -> Element | None:
    return (
        element("p", i18n("forms.omitted", count=count), " ", element("code", command), class_="soft")
        if count
        else None
    )


def log_page(view: PageView, incident_id: str, excerpt: LogExcerpt) -> Element:
    i18n = view.i18n
    title = i18n("forms.log", node=view.status.node)
    period = i18n("forms.about-log", since=i18n.format_time(excerpt.since), until=i18n.format_time(excerpt.until))
    lines = [element("span", f"{line}\n", class_=_severity_class(line)) for line in excerpt.lines]
    return page_document(
        view,
        title,
        back_link(i18n, paths.incident(incident_id), i18n("pages.incident")),
        element("h1", title),
        element("p", period, class_="soft"),
        element("pre", lines, class_="by-line", lang="en") if lines else element("p", i18n("forms.empty-log")),
        _omission_note(i18n, excerpt.omitted_lines, "quorate report"),
        auto_update=False,
    )


def _severity_class(line: str) -> str | None:
    """Return the CSS class for a line of the log file, whose fourth word is the severity."""
    severity = "".join(line.split(" ", 4)[3:4])
    return {"critical": "removed", "error": "removed", "warning": "warned"}.get(severity)
