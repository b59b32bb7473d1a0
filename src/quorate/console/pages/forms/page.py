"""The pages with the form of one object, and the page on which the user chooses the agent of a new resource."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import cast

import msgspec

from quorate.model.options import (
    CLUSTER_OPTIONS,
    OPERATION_OPTIONS,
    OPERATION_OPTIONS_BY_NAME,
    PRIMITIVE_OPTIONS,
    RESOURCE_OPTIONS,
)
from quorate.model.sentences import Field, LocalizedText, Sentence
from quorate.model.words import in_words
from quorate.tools.shell.language.constraints import ACTIONS, ORDER_KINDS

from ...cluster import RequestRefused
from ...configuration_values import Agent, Definition, Definitions, Inheritance
from ...reading.agents import FENCE_PREFIX, describe_options
from ...reading.definitions import DEFAULTS_SET_IDS, LEVEL_INDEXES
from ...values import Text
from ...web.elements import Child, Element, element
from .. import paths
from ..configuration import NEW_TITLES, SECTION_TITLES, definition_text, draft_note
from ..document import PageView, back_link, button, hidden_fields, page_document, section
from ..marks import icon
from .fields import FormFields, hint
from .submission import ATTRIBUTE, LEVEL, MEMBER, META, NEW_ROW, OPERATION, PARAMETER, SHOWN, FormValues, row_names

DELETE_BUTTON_VALUE = "delete"
_RESOURCE_KINDS = ("primitive", "group", "clone", "ms", "bundle")
_ROLES = ("Started", "Promoted", "Unpromoted")
_OPERATION_NAMES = ("monitor", "start", "stop", "promote", "demote", "notify", "reload", "migrate_to", "migrate_from")
_COMMON_PROPERTIES = ("stonith-enabled", "stonith-action", "no-quorum-policy", "maintenance-mode")
_COMMON_META: Mapping[str, tuple[str, ...]] = {
    "primitive": ("target-role", "resource-stickiness"),
    "group": ("target-role", "resource-stickiness"),
    "clone": ("promotable", "clone-max", "notify", "interleave"),
}
_COMMON_AGENTS = (
    "ocf:heartbeat:IPaddr2",
    "ocf:heartbeat:nginx",
    "ocf:heartbeat:apache",
    "ocf:heartbeat:Filesystem",
    "ocf:heartbeat:pgsql",
    "ocf:heartbeat:mysql",
    "stonith:fence_ipmilan",
    "stonith:fence_redfish",
)
_ATTRIBUTE_LABELS: Mapping[str, str] = {
    "rsc": "forms.resource",
    "node": "forms.node",
    "score": "forms.score",
    "role": "forms.role",
    "with-rsc": "forms.with-resource",
    "rsc-role": "forms.role",
    "with-rsc-role": "forms.with-role",
    "first": "forms.first",
    "then": "forms.then",
    "kind": "forms.order-kind",
    "first-action": "forms.first-action",
    "then-action": "forms.then-action",
    "symmetrical": "forms.symmetrical",
}
_ATTRIBUTE_CHOICES: Mapping[str, Sequence[str]] = {
    **dict.fromkeys(("role", "rsc-role", "with-rsc-role"), _ROLES),
    **dict.fromkeys(("first-action", "then-action"), ACTIONS),
    "kind": ORDER_KINDS,
    "symmetrical": ("true", "false"),
}
_ELEMENT_ID = re.compile(r"<[\w-]+ id='([^']*)'>")
_SPARE_MEMBER_ROWS = 3
_SPARE_LEVEL_ROWS = 4
_COMMON_DEFAULTS = ("resource-stickiness", "migration-threshold", "failure-timeout", "timeout", "on-fail")
_OPTIONS_OF_ONE_OPERATION = ("name", "interval", "role", "description")


class Form(msgspec.Struct, frozen=True, kw_only=True):
    """What a form is about. For a new object, `definition` has no id, and `changes` begins with the suggested values."""

    definition: Definition
    configuration: Definitions
    agent: Agent | None = None
    agent_problem: Child = None  # Why the metadata of the resource's agent is unknown.
    inheritance: Inheritance = Inheritance()
    shown: FormValues
    changes: FormValues
    notes: Mapping[str, Sentence] = {}
    url: str
    title: str


def form_page(view: PageView, form: Form, refusal: RequestRefused | None = None) -> Element:
    i18n, definition = view.i18n, form.definition
    groups = ((PARAMETER, form.inheritance.parameters), (META, form.inheritance.meta))
    inherited = {prefix + name: value for prefix, values in groups for name, value in values.items()}
    fields = FormFields(i18n, form.shown, form.changes, inherited, form.notes)
    has_page = bool(definition.id) and definition.kind in _RESOURCE_KINDS and not view.draft
    back_url = paths.resource(definition.id) if has_page else paths.configuration(view.draft)
    state = {SHOWN: msgspec.json.encode(form.shown).decode(), "agent": definition.agent}
    if definition.id:
        state["version"] = form.configuration.version
    delete_button = element(
        "button",
        i18n("forms.delete"),
        name="do",
        value=DELETE_BUTTON_VALUE,
        formnovalidate=True,
        class_="button danger",
    )
    return page_document(
        view,
        form.title,
        back_link(i18n, back_url, definition.id if has_page else i18n("forms.configuration")),
        element("h1", form.title),
        _agent_summary(view, form),
        draft_note(view),
        _refusal_note(view, refusal) if refusal is not None else None,
        element(
            "form",
            hidden_fields({**state, **view.hidden_fields}),
            None if definition.id else _name_section(fields, form),
            _sections(view, fields, form),
            hint(i18n("forms.hidden-defaults")) if form.inheritance.is_partial else None,
            [hint(i18n("forms.has-more")), definition_text(i18n, definition)] if definition.has_more else None,
            element(
                "p",
                element("button", i18n("forms.preview"), class_="button main"),
                button(i18n("pages.cancel"), back_url),
                delete_button if definition.id and definition.kind not in SECTION_TITLES else None,
                class_="choices",
            ),
            hint(i18n("forms.nothing-yet")),
            method="post",
            action=form.url,
            class_="editor",
        ),
        auto_update=False,
    )


def _agent_summary(view: PageView, form: Form) -> Element | None:
    if not form.definition.agent:
        return None
    summary = form.agent_problem if form.agent is None else view.i18n.english(form.agent.summary)
    return element("p", element("code", form.definition.agent), " ", summary, class_="soft")


def _refusal_note(view: PageView, refusal: RequestRefused) -> Element:
    text = view.i18n("forms.rebased") if refusal.status == 412 else view.i18n.text(_without_xml(refusal.text))
    return element("p", icon("error"), element("span", text, class_="lines"), class_="note error", role="alert")


def _without_xml(text: Text) -> Text:
    """Name the place of a problem by its id. The user of a form has never seen its XML element."""

    def rewrite(message: Sentence) -> Sentence:
        fields = {name: rewrite_field(field) for name, field in message.fields.items()}
        if message.code == "flaws.at" and (match := _ELEMENT_ID.match(in_words(cast(LocalizedText, fields["place"])))):
            fields["place"] = match[1]
        return Sentence(message.code, fields)

    def rewrite_field(field: Field) -> Field:
        if isinstance(field, tuple):
            return tuple(rewrite(item) if isinstance(item, Sentence) else item for item in field)
        return rewrite(field) if isinstance(field, Sentence) else field

    message = text.localized_text
    return msgspec.structs.replace(text, localized_text=rewrite(message)) if isinstance(message, Sentence) else text


def _name_section(fields: FormFields, form: Form) -> Element:
    i18n, definition = fields.i18n, form.definition
    rows = [
        fields.labelled(
            "id", i18n("forms.name"), fields.text_input("id", required=True), hint(i18n("forms.about-name"))
        )
    ]
    if definition.kind == "primitive" and not definition.agent.startswith(FENCE_PREFIX):
        groups = [other.id for other in form.configuration.definitions if other.kind == "group"]
        control = fields.text_input("group", list="groups")
        rows.append(
            fields.labelled(
                "group", i18n("forms.group"), control, _datalist("groups", groups), hint(i18n("forms.about-group"))
            )
        )
    return element("div", rows, class_="fields card")


def _datalist(name: str, values: Sequence[str]) -> Element:
    return element("datalist", [element("option", value=value) for value in values], id=name)


def _sections(view: PageView, fields: FormFields, form: Form) -> Child:
    i18n = view.i18n
    kind = "clone" if form.definition.kind == "ms" else form.definition.kind
    if kind == "property":
        return element(
            "div", fields.parameters(PARAMETER, describe_options(CLUSTER_OPTIONS, _COMMON_PROPERTIES)), class_="card"
        )
    if kind == "fencing_topology":
        return element("div", _level_fields(view, fields, form), class_="card")
    if kind in DEFAULTS_SET_IDS:
        operation_options = [option for option in OPERATION_OPTIONS if option.name not in _OPTIONS_OF_ONE_OPERATION]
        defaults = describe_options(
            PRIMITIVE_OPTIONS if kind == "rsc_defaults" else operation_options, _COMMON_DEFAULTS
        )
        return element("div", fields.parameters(META, defaults), hint(i18n("forms.about-defaults")), class_="card")
    if kind not in _COMMON_META:
        names = [
            name
            for name in _ATTRIBUTE_LABELS
            if name not in form.definition.attributes and ATTRIBUTE + name in form.changes
        ]
        rows = [_attribute_field(view, fields, form, name) for name in (*form.definition.attributes, *names)]
        return element("div", rows, class_="fields card") if rows else None
    parameters = form.agent.parameters if form.agent is not None else ()
    meta = describe_options(RESOURCE_OPTIONS if kind == "clone" else PRIMITIVE_OPTIONS, _COMMON_META[kind])
    return [
        _card(i18n("forms.members"), "members", _member_fields(fields, form)) if kind != "primitive" else None,
        _card(i18n("forms.parameters"), "parameters", fields.parameters(PARAMETER, parameters))
        if parameters or any(field.startswith(PARAMETER) for field in (*form.shown, *form.changes))
        else None,
        _card(i18n("forms.operations"), "operations", _operation_fields(fields, form)) if kind == "primitive" else None,
        _card(i18n("forms.meta"), "meta", fields.parameters(META, meta)),
    ]


def _card(title: str, name: str, content: Child) -> Element:
    return section(title, element("div", content, class_="card"), name=name)


def _attribute_field(view: PageView, fields: FormFields, form: Form, name: str) -> Element:
    i18n, field = view.i18n, ATTRIBUTE + name
    label: Child = [i18n(_ATTRIBUTE_LABELS[name]), " ", element("code", name, class_="soft")]
    if name == "score":
        return fields.labelled(field, label, fields.text_input(field), hint(i18n("forms.about-score")))
    if name in _ATTRIBUTE_CHOICES:
        return fields.labelled(field, label, fields.select(field, _ATTRIBUTE_CHOICES[name]))
    resources = [other.id for other in form.configuration.definitions if other.kind in _RESOURCE_KINDS]
    choices = [node.name for node in view.status.nodes] if name == "node" else resources
    return fields.labelled(field, label, fields.select(field, choices, required=True))


def _member_fields(fields: FormFields, form: Form) -> Child:
    i18n, definition = fields.i18n, form.definition
    is_group = definition.kind == "group"
    candidates = [
        other.id
        for other in form.configuration.definitions
        if other.kind in (("primitive",) if is_group else ("primitive", "group"))
        and other.parent in ("", definition.id)
    ]
    numbers = [field.removeprefix(MEMBER) for field in (*form.shown, *form.changes) if field.startswith(MEMBER)]
    used_count = len(set(numbers))
    count = max(1, used_count, min(len(candidates), used_count + _SPARE_MEMBER_ROWS)) if is_group else 1
    rows = [
        fields.labelled(
            f"{MEMBER}{number}",
            i18n("forms.member", number=number + 1) if is_group else i18n("forms.resource"),
            fields.select(f"{MEMBER}{number}", candidates),
        )
        for number in range(count)
    ]
    return [
        element("div", rows, class_="fields"),
        hint(i18n("forms.about-members" if is_group else "forms.about-clone")),
    ]


def _operation_fields(fields: FormFields, form: Form) -> Child:
    """Return a row for each operation, and an empty one for a new operation."""
    rows = [_operation_row(fields, prefix, form.inheritance) for prefix in _row_prefixes(form, OPERATION, 1)]
    return [rows, hint(fields.i18n("forms.about-operations"))]


def _row_prefixes(form: Form, prefix: str, spare_count: int) -> list[str]:
    """Return the prefix of the fields in each row: existing rows, those that the user has added, and empty ones."""
    rows = row_names(form.shown, prefix)
    rows += [row for row in row_names(form.changes, prefix) if row.startswith(NEW_ROW)]
    spare_rows = [row for number in range(len(rows) + spare_count) if (row := f"{NEW_ROW}{number}") not in rows]
    return [f"{prefix}{row}." for row in (*rows, *spare_rows[:spare_count])]


def _level_fields(view: PageView, fields: FormFields, form: Form) -> Child:
    devices = [
        other.id
        for other in form.configuration.definitions
        if other.kind == "primitive" and other.agent.startswith(FENCE_PREFIX)
    ]
    return [
        [_level_row(fields, prefix) for prefix in _row_prefixes(form, LEVEL, _SPARE_LEVEL_ROWS)],
        _datalist("targets", [node.name for node in view.status.nodes]),
        _datalist("devices", devices),
        hint(view.i18n("forms.about-levels")),
    ]


def _level_row(fields: FormFields, prefix: str) -> Element:
    i18n = fields.i18n
    controls = (
        ("target", i18n("forms.level-target"), fields.text_input(f"{prefix}target", list="targets")),
        ("index", i18n("forms.level"), fields.select(f"{prefix}index", LEVEL_INDEXES)),
        ("devices", i18n("forms.level-devices"), fields.text_input(f"{prefix}devices", list="devices")),
    )
    return element(
        "div",
        [fields.labelled(prefix + name, label, control) for name, label, control in controls],
        class_="operation level",
    )


def _operation_row(fields: FormFields, prefix: str, inheritance: Inheritance) -> Element:
    i18n, on_fail_values = fields.i18n, OPERATION_OPTIONS_BY_NAME["on-fail"].values
    action = fields.value(f"{prefix}name"), fields.value(f"{prefix}interval")
    defaults = inheritance.operations.get(action, inheritance.operations.get(("", ""), {}))
    timeout = defaults.get("timeout", OPERATION_OPTIONS_BY_NAME["timeout"].default)  # A phone has no room for a prefix.
    on_fail = i18n("forms.default", value=defaults["on-fail"]) if "on-fail" in defaults else ""
    controls = (
        ("name", i18n("forms.operation"), fields.select(f"{prefix}name", _OPERATION_NAMES)),
        ("interval", i18n("forms.interval"), fields.text_input(f"{prefix}interval")),
        ("timeout", i18n("forms.timeout"), fields.text_input(f"{prefix}timeout", placeholder=timeout)),
        ("role", i18n("forms.role"), fields.select(f"{prefix}role", (*_ROLES, "Stopped"))),
        ("on_fail", i18n("forms.on-fail"), fields.select(f"{prefix}on_fail", on_fail_values, on_fail)),
    )
    return element(
        "div", [fields.labelled(prefix + name, label, control) for name, label, control in controls], class_="operation"
    )


def agent_choice_page(
    view: PageView, kind: str, agents: Sequence[str], typed: str, refusal: RequestRefused | None
) -> Element:
    """Return the page on which the user chooses the agent of a new resource or fence device."""
    i18n = view.i18n
    names = [name for name in agents if name.startswith(FENCE_PREFIX) == (kind == "fence-device")]
    fields = FormFields(i18n, {}, {"agent": typed})
    names_by_prefix: dict[str, list[str]] = {}
    for name in names:
        names_by_prefix.setdefault(name.rpartition(":")[0], []).append(name)

    def links(selection: Sequence[str]) -> Element:
        buttons = [
            button(name.rpartition(":")[2], paths.new_object(kind, agent=name, draft=view.draft)) for name in selection
        ]
        return element("p", buttons, class_="choices")

    common_names = [name for name in _COMMON_AGENTS if name in names]
    return page_document(
        view,
        i18n(NEW_TITLES[kind]),
        back_link(i18n, paths.configuration(view.draft), i18n("forms.configuration")),
        element("h1", i18n(NEW_TITLES[kind])),
        element("p", i18n("forms.about-agents", node=view.status.node), class_="soft"),
        _refusal_note(view, refusal) if refusal is not None else None,
        element(
            "form",
            fields.labelled("agent", i18n("forms.agent"), fields.text_input("agent", list="agents", required=True)),
            _datalist("agents", names),
            hidden_fields({"draft": view.draft}) if view.draft else None,
            element("button", i18n("forms.continue"), class_="button main"),
            method="get",
            action=paths.new_object(kind),
            class_="search",
        ),
        section(i18n("forms.common-agents"), links(common_names), name="common") if common_names else None,
        section(
            i18n("forms.all-agents"),
            [
                element(
                    "details",
                    element("summary", f"{prefix} ({len(selection)})"),
                    links(selection),
                    open=len(names_by_prefix) == 1,
                )
                for prefix, selection in names_by_prefix.items()
            ],
            name="all",
        ),
        auto_update=False,
    )
