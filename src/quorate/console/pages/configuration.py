"""The web console's views of the configuration: its services and rules, a resource's definition, the history, and the
log around an incident.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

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
_KIND_LABELS: Mapping[str, str] = {
    "group": "forms.kind-group",
    "clone": "forms.kind-clone",
    "ms": "forms.kind-promotable",
    "bundle": "forms.kind-bundle",
    "rsc_template": "forms.kind-template",
}
SETTINGS_SHOWN_MAX, SETTING_LENGTH_MAX = 4, 60  # The fold below a resource has the rest.


def configuration_page(view: PageView, configuration: Definitions, drafts: Sequence[Change]) -> Element:
    i18n = view.i18n
    definitions = [definition for definition in configuration.definitions if definition.kind not in SECTION_TITLES]
    constraints = [definition for definition in definitions if definition.kind in _CONSTRAINT_KINDS]
    others = [definition for definition in definitions if definition.kind not in _CONSTRAINT_KINDS]
    by_id = {definition.id: definition for definition in others}
    trees = [list(_walk(definition, by_id)) for definition in others if definition.parent not in by_id]
    devices = [tree for tree in trees if _is_fence_device(tree)]
    services = [tree for tree in trees if not _is_fence_device(tree)]
    devices_section = section(
        i18n("pages.fence-devices"), _cards(view, devices), _new_buttons(view, ("fence-device",)), name="devices"
    )
    return page_document(
        view,
        f"{i18n('forms.configuration')} \u00b7 {view.status.cluster}",
        element("h1", i18n("forms.configuration")),
        draft_note(view),
        _drafts_section(i18n, drafts) if drafts else None,
        None if devices else devices_section,  # A new cluster needs a fence device first.
        section(
            i18n("pages.services"),
            _cards(view, services),
            _new_buttons(view, ("resource", "group", "clone")),
            name="resources",
        ),
        section(
            i18n("forms.rules"),
            _rules(view, constraints),
            _new_buttons(view, tuple(CONSTRAINT_ATTRIBUTES)),
            name="constraints",
        ),
        devices_section if devices else None,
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


def _walk(definition: Definition, by_id: Mapping[str, Definition]) -> Iterator[Definition]:
    """Yield a resource and all that it contains, in their configured order."""
    yield definition
    for name in definition.members:
        if name in by_id:
            yield from _walk(by_id[name], by_id)


def _is_fence_device(tree: Sequence[Definition]) -> bool:
    return all(part.agent.startswith(FENCE_PREFIX) for part in tree if not part.members)


def _cards(view: PageView, trees: Sequence[Sequence[Definition]]) -> Element:
    """Return a card for each top-level resource. Each of `trees` is such a resource, followed by its descendants."""
    if not trees:
        return element("p", view.i18n("forms.none"), class_="soft")
    cards = [element("li", _resource_rows(view, tree[0], tree), _text_fold(view.i18n, tree)) for tree in trees]
    return element("ul", cards, class_="objects")


def _resource_rows(view: PageView, definition: Definition, tree: Sequence[Definition]) -> Child:
    """Return the row of a resource, with its members below it."""
    settings = [f"{name}={value}" for name, value in (*definition.parameters.items(), *definition.meta.items())]
    shown_settings = [
        setting if len(setting) <= SETTING_LENGTH_MAX else f"{setting[: SETTING_LENGTH_MAX - 1]}\u2026"
        for setting in settings[:SETTINGS_SHOWN_MAX]
    ]
    if settings[SETTINGS_SHOWN_MAX:] or (settings and definition.has_more):
        shown_settings.append("\u2026")
    name = element("strong", definition.id)
    heading = element("span", name, element("span", _format_kind(view.i18n, definition), class_="soft"))
    members = [element("li", _resource_rows(view, part, tree)) for part in tree if part.parent == definition.id]
    return [
        _row(view, definition, heading, element("code", " ".join(shown_settings), class_="soft") if settings else None),
        element("ol", members, class_="members") if members else None,
    ]


def _format_kind(i18n: Localizer, definition: Definition) -> str:
    is_promotable = definition.kind == "clone" and definition.meta.get("promotable") == "true"
    code = _KIND_LABELS.get("ms" if is_promotable else definition.kind)
    return definition.agent if code is None else i18n(code, agent=definition.agent)


def _rules(view: PageView, constraints: Sequence[Definition]) -> Element:
    """Return the constraints as sentences. One that has no sentence is shown as text."""
    if not constraints:
        return element("p", view.i18n("forms.none"), class_="soft")
    rows = [element("li", _row(view, rule, _describe_rule(view.i18n, rule))) for rule in constraints]
    return element("div", element("ul", rows), _text_fold(view.i18n, constraints), class_="rules")


def _describe_rule(i18n: Localizer, rule: Definition) -> Child:
    if rule.sentence is None:
        return element("code", " ".join(line.removesuffix("\\").strip() for line in rule.text.splitlines()))
    return [element("span", i18n.plain(rule.sentence)), element("span", rule.id, class_="soft")]


def _text_fold(i18n: Localizer, definitions: Sequence[Definition]) -> Element:
    text = element("pre", "\n".join(definition.text for definition in definitions), tabindex=0)
    return element("details", element("summary", i18n("forms.as-text")), text, class_="text-fold")


def _row(view: PageView, definition: Definition, *lines: Child) -> Element:
    """Return a row that leads to the object's form, if the user may edit it."""
    content = element("span", *lines, class_="what")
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
            _rules(view, constraints),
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
    items = [_history_item(view, change) for change in history if not resource or resource in change.objects]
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


def _history_item(view: PageView, change: HistoryChange) -> Element:
    i18n = view.i18n
    title = i18n.message(format_title(change.difference)) if change.difference else ""
    title += " \u2026" if change.omitted_lines else ""
    can_restore = view.may_configure and change.number and not change.problem and not change.is_current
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
