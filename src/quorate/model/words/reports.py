"""Turns a report (a structured log event) into a sentence for the log, the status display or an alert.

A report consists of a code and named fields. A code may have several templates, and the first one whose fields are all
present is used. Fields that the template does not use are appended. If a code has no template, only the fields are
shown.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.ids import SELF_FENCING_DEVICE
from quorate.model.sentences import LocalizedText, say
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words, template_fields
from quorate.model.words.english.reports import LOG_VARIANTS, SENTENCES


def format_log_entry(code: str, fields: Mapping[str, LocalizedText]) -> str:
    """Return the text of a report for the log, which may differ from the fixed text that alert agents receive."""
    if code == "fencing-failed" and fields.get("action") != "on" and "reason" in fields:
        fields = {**fields, "reason": explain_fencing_failure(fields["reason"])}
    for condition, template in LOG_VARIANTS.get(code, ()):
        if condition.items() <= fields.items() and all(map(fields.get, template_fields(template))):
            other_fields = {name: value for name, value in fields.items() if name not in condition}
            return _fill_template((template,), other_fields, with_unused_fields=True)
    return format_report(code, fields)


def explain_fencing_failure(reason: LocalizedText) -> LocalizedText:
    """Return why a fencing failed. If its executor was lost, say that it may have powered itself off.

    The stored reason has a fixed wording, and some readers have only its text.
    """
    text, ending = in_words(reason), in_words(say("reasons.executor-gone", node=""))
    return say("reasons.wrong-machine", node=text.removesuffix(ending)) if text.endswith(ending) else reason


def format_report(code: str, fields: Mapping[str, LocalizedText], *, with_unused_fields: bool = True) -> str:
    """Return the text of a report.

    An empty field counts as absent when a template is chosen, unless no template fits otherwise. If
    `with_unused_fields` is set, the fields that the template does not use are appended.
    """
    return _fill_template(SENTENCES.get(code, ()), fields, with_unused_fields=with_unused_fields) or code


def _fill_template(templates: Sequence[str], fields: Mapping[str, LocalizedText], *, with_unused_fields: bool) -> str:
    texts = {name: in_words(value) for name, value in fields.items()}
    for name in texts.keys() & {"device", "devices"}:
        texts[name] = texts[name].replace(SELF_FENCING_DEVICE, "self-fencing")
    non_empty_texts = {name: value for name, value in texts.items() if value}
    for candidate_fields in (non_empty_texts, texts):
        for template in templates:
            try:
                text = _one_line(template.format_map(candidate_fields)).rstrip(" :;")
            except (KeyError, IndexError, ValueError):
                continue
            unused_fields = {name: value for name, value in non_empty_texts.items() if f"{{{name}}}" not in template}
            return f"{text} ({_format_fields(unused_fields)})" if unused_fields and with_unused_fields else text
    return _format_fields(texts)


def _format_fields(fields: Mapping[str, str]) -> str:
    return " ".join(f"{name}={_one_line(value)}" for name, value in fields.items())


def _one_line(value: str) -> str:
    """Join multi-line text, such as an agent's output, because a report is shown as one sentence."""
    return escape_one_line(" ".join(value.split()) if any(c in value for c in "\n\r\t") else value)
