"""Renders the fields of a form: a label, a control that suits the parameter's type, and its description."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from urllib.parse import quote

import msgspec

from quorate.model.sentences import Sentence

from ...configuration_values import InheritedValue, Parameter
from ...web.elements import AttributeValue, Child, Element, element
from ..language import Localizer
from .submission import UNSET, FormValues, is_secret_field

_BOOLEAN_VALUES = ("true", "false")


class FormFields(msgspec.Struct, frozen=True):
    """Renders fields with the values that the configuration has (`shown`), or else that the user has typed."""

    i18n: Localizer
    shown: FormValues
    changes: FormValues
    inherited: Mapping[str, InheritedValue] = {}  # What applies if a field is empty.
    notes: Mapping[str, Sentence] = {}  # What somebody else has done to a field that the user has changed too.

    def value(self, field: str) -> str:
        return self.changes.get(field, self.shown.get(field, ""))

    def text_input(self, field: str, **attributes: AttributeValue) -> Element:
        value = self.value(field)
        common = {"id": _html_id(field), "name": field, "autocapitalize": "none", "spellcheck": "false", **attributes}
        if "\n" in value:  # A browser drops the first line break of a text area.
            return element("textarea", f"\n{value}", rows=min(value.count("\n") + 1, 10), **common)
        return element("input", value=value, autocomplete="off", **common)

    def select(
        self, field: str, choices: Iterable[str], empty_label: str = "", **attributes: AttributeValue
    ) -> Element:
        """Return a list of choices. It always includes the present value, so that saving the form does not change it."""
        value = self.value(field)
        options = [
            element("option", choice or empty_label or "\u2014", value=choice, selected=choice == value)
            for choice in dict.fromkeys(("", *choices, value))
        ]
        # After Back, a browser would otherwise restore old choices, by their position, into a form with newer values.
        return element("select", options, id=_html_id(field), name=field, autocomplete="off", **attributes)

    def labelled(self, field: str, label: Child, control: Element, *help_texts: Child) -> Element:
        note = None
        if field in self.notes:
            note = element(
                "p", self.i18n.message(self.notes[field]), id=f"{_html_id(field)}-note", class_="note warning"
            )
            control.set("aria-describedby", note.get("id", ""))
        label_element = element("label", label, for_=_html_id(field))
        return element("div", label_element, control, note, *help_texts, class_="field")

    def parameter(self, prefix: str, parameter: Parameter) -> Element:
        i18n, field = self.i18n, prefix + parameter.name
        if inherited := self.inherited.get(field):
            parameter = msgspec.structs.replace(parameter, default=inherited.value, is_required=False)
        label = [
            element("code", parameter.name),
            element("span", i18n("forms.required"), class_="tag") if parameter.is_required else None,
        ]
        help_texts: list[Child] = [hint(i18n.english(parameter.summary)) if parameter.summary else None]
        if parameter.description and parameter.description != parameter.summary:
            description = element("p", i18n.english(" ".join(parameter.description.split())))
            summary = element("summary", i18n.english(parameter.summary) if parameter.summary else i18n("forms.about"))
            help_texts = [element("details", summary, description, class_="hint")]
        if inherited and inherited.source:
            help_texts.insert(0, hint(i18n("forms.inherited", value=inherited.value, source=inherited.source)))
        if is_secret_field(field):
            return self.labelled(field, label, self._secret_input(field), self._secret_notes(field), help_texts)
        default = i18n("forms.default", value=parameter.default) if parameter.default else ""
        if choices := parameter.values or (_BOOLEAN_VALUES if parameter.kind == "boolean" else ()):
            return self.labelled(field, label, self.select(field, choices, default), help_texts)
        placeholder = default or (parameter.kind if parameter.kind != "string" else None)
        return self.labelled(field, label, self.text_input(field, placeholder=placeholder), help_texts)

    def _secret_input(self, field: str) -> Element:
        """Return an empty field. A secret that was typed before an error is not sent back, and must be typed again."""
        return element(
            "input",
            type="password",
            id=_html_id(field),
            name=field,
            autocomplete="new-password",
            required=bool(self.changes.get(field)),
            placeholder=self.i18n("forms.unchanged") if field in self.shown else None,
        )

    def _secret_notes(self, field: str) -> Child:
        checkbox = element("input", type="checkbox", name=UNSET + field, checked=self.changes.get(field) == "")
        return [
            hint(self.i18n("forms.type-again")) if self.changes.get(field) else None,
            element("label", checkbox, self.i18n("forms.remove-secret"), class_="check")
            if field in self.shown
            else None,
        ]

    def parameters(self, prefix: str, declared: Sequence[Parameter]) -> Child:
        """Return the fields of the declared parameters, and of others that are set or inherited. The remaining advanced
        ones are collapsed.
        """
        names = {parameter.name for parameter in declared}
        set_names = [
            field.removeprefix(prefix)
            for field in dict.fromkeys((*self.shown, *self.changes, *self.inherited))
            if field.startswith(prefix)
        ]
        parameters = [*declared, *(Parameter(name=name) for name in set_names if name not in names)]
        visible: list[Element] = []
        collapsed: list[Element] = []
        for parameter in sorted(parameters, key=lambda parameter: not parameter.is_required):
            field = self.parameter(prefix, parameter)
            (collapsed if parameter.is_advanced and parameter.name not in set_names else visible).append(field)
        summary = element("summary", self.i18n("forms.advanced", count=len(collapsed)))
        return [
            element("div", visible, class_="fields") if visible else None,
            element("details", summary, element("div", collapsed, class_="fields")) if collapsed else None,
        ]


def hint(text: Child) -> Element:
    return element("p", text, class_="hint")


def _html_id(field: str) -> str:
    return f"field-{quote(field, safe='')}"
