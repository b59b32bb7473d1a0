"""The web console's confirmation pages for actions (standby, move, fence and so on) and for staged changes (uploaded
configurations that are not committed yet).

A page shows the predicted *effects*: what the cluster would do because of the action. Submitting its form either has
exactly those effects or does nothing.

When a node is lost, the cluster may ask the operator a *question*. An `Answer` is the action that answers it. Its
`word` is "now" (fail over at once), "no" (do not fail over) or "off" (the node is off). `i18n` turns a message code
into text in the user's language; the texts of "pages.*" are in `model/words/english/pages`.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterable, Mapping

import msgspec

from ..cluster import RequestRefused
from ..reading.titles import format_title
from ..values import (
    Answer,
    Change,
    Cleanup,
    Clear,
    ConfirmOff,
    ConsoleAction,
    Effects,
    Fence,
    Maintenance,
    Move,
    Restart,
    Run,
    Standby,
    Status,
    Text,
)
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, back_link, button, hidden_fields, page_document
from .language import Localizer
from .marks import icon

# Actions that need a typed confirmation. The URL of their preview page does not contain it, so it defaults to "".
_ACTIONS_WITH_CONFIRMATION = ("fence", "confirm")


def parse_action(kind: str, fields: Mapping[str, str]) -> ConsoleAction:
    """Return the action that form fields or query parameters describe. Raises RequestRefused if they describe none."""
    values = {**({"confirm": ""} if kind in _ACTIONS_WITH_CONFIRMATION else {}), **fields, "act": kind}
    try:
        action: ConsoleAction = msgspec.convert(values, type=ConsoleAction, strict=False)
    except msgspec.ValidationError as error:
        raise RequestRefused(400, "bad-act", f"This address says nothing that can be done: {error}") from None
    return action


# The label of each action, and an explanation for users who have never executed it.


_ANSWER_EXPLANATIONS = {"now": "pages.about-now", "no": "pages.about-no", "off": "pages.about-confirm"}


def action_label(i18n: Localizer, action: ConsoleAction, status: Status) -> Child:
    """Return the label of an action's button."""
    match action:
        case Standby(node=node, on=on):
            return i18n("pages.act-standby" if on else "pages.act-standby-off", node=node)
        case Maintenance():
            return _maintenance_label(i18n, action)
        case Move(resource=resource, source=source) if source:
            return i18n("pages.act-ban", resource=resource, node=source)
        case Move(resource=resource, node=node):
            return (
                i18n("pages.act-move", resource=resource, node=node)
                if node
                else i18n("pages.act-move-away", resource=resource)
            )
        case Clear(resource=resource):
            return i18n("pages.act-clear", resource=resource)
        case Cleanup(resource=resource):
            return i18n("pages.act-cleanup", resource=resource) if resource else i18n("pages.act-cleanup-all")
        case Run(resource=resource, on=on):
            return i18n("pages.act-start" if on else "pages.act-stop", resource=resource)
        case Restart(resource=resource):
            return i18n("forms.restart-title", resource=resource)
        case Fence(node=node, action=fence_action):
            return i18n("pages.act-reboot" if fence_action == "reboot" else "pages.act-off", node=node)
        case ConfirmOff(node=node):
            return i18n("pages.act-confirm", node=node)
        case Answer(question=question, word=answer):
            texts = [
                choice.text
                for candidate in status.questions
                if candidate.id == question
                for choice in candidate.choices
                if choice.word == answer
            ]
            return i18n.text(texts[0]) if texts else answer


def _maintenance_label(i18n: Localizer, action: Maintenance) -> str:
    if name := action.node or action.resource:
        return i18n("pages.act-maintenance" if action.on else "pages.act-maintenance-off", name=name)
    return i18n("pages.act-maintenance-all" if action.on else "pages.act-maintenance-all-off")


def _explanation(i18n: Localizer, action: ConsoleAction, status: Status) -> str | None:
    match action:
        case Answer(question=question, word=answer) if answer in _ANSWER_EXPLANATIONS:
            nodes = [candidate.node for candidate in status.questions if candidate.id == question]
            return i18n(_ANSWER_EXPLANATIONS[answer], node=nodes[0]) if nodes else None
        case Standby(on=True):
            return i18n("pages.about-standby")
        case Maintenance(on=True):
            return i18n("pages.about-maintenance")
        case Restart():
            return i18n("forms.about-restart")
        case Cleanup():
            return i18n("pages.about-cleanup")
        case Clear():
            return i18n("pages.about-clear")
        case Fence(node=node):
            return i18n("pages.about-fence", node=node)
        case ConfirmOff(node=node):
            return i18n("pages.about-confirm", node=node)
    return None


def _confirmation_text(action: ConsoleAction, status: Status) -> str:
    """Return the text that the user must type to confirm the action, or "" if there is none."""
    if isinstance(action, Fence | ConfirmOff):
        return action.node
    if isinstance(action, Answer):
        choices = (
            choice
            for question in status.questions
            if question.id == action.question
            for choice in question.choices
            if choice.word == action.word
        )
        return next((choice.confirm for choice in choices), "")
    return ""


def target_page_url(action: ConsoleAction) -> str:
    """Return the URL of the page that shows the action's target. The user returns there after the action, or on
    cancelling it.
    """
    if isinstance(action, Answer):
        return "/"
    resource, node = getattr(action, "resource", ""), getattr(action, "node", "")
    return paths.resource(resource) if resource else paths.node(node) if node else "/"


# The effects of an action or staged change. The summary comes first; the single steps and the configuration diff are
# collapsed.


def effects_summary(view: PageView, effects: Effects) -> Element:
    """Return the summary of the effects, which appears above the buttons."""
    # `effects.leftovers` has notes on what the action leaves behind, such as a constraint. `effects.findings` has the
    # warnings of the configuration checker. A finding that repeats one of those notes is omitted.
    leftover_commands = {note.command for note in effects.leftovers if note.command}
    return element(
        "div",
        element("p", view.i18n.text(effects.text), class_="lead"),
        _notes(view, [finding for finding in effects.findings if finding.command not in leftover_commands]),
        _notes(view, effects.leftovers),
        class_="effects",
    )


def _notes(view: PageView, texts: Iterable[Text]) -> list[Element]:
    return [
        element(
            "p",
            icon(note.level),
            element("span", view.i18n.text(note), _command_element(note)),
            class_=f"note {note.level}",
        )
        for note in texts
    ]


def _command_element(text: Text) -> Child:
    return [" ", element("code", text.command)] if text.command else None


def _effects_details(view: PageView, effects: Effects, *, shows_difference: bool = False) -> list[Element]:
    """Return the collapsed details of the effects, which appear below the buttons."""
    i18n, details = view.i18n, []
    if len(effects.stopped_s) > 1:  # the estimated downtime of each resource
        downtimes = sorted(effects.stopped_s.items(), key=lambda item: -item[1])
        rows = [
            element("div", element("dt", name), element("dd", i18n("pages.seconds", count=f"{seconds:g}")))
            for name, seconds in downtimes
        ]
        # "each-away" is the heading of the downtimes
        details.append(element("details", element("summary", i18n("pages.each-away")), element("dl", rows)))
    if effects.actions:
        steps = [element("li", i18n.text(action)) for action in effects.actions]
        details.append(
            element("details", element("summary", i18n("pages.steps", count=len(steps))), element("ol", steps))
        )
    if effects.difference:
        details.append(
            element(
                "details",
                element("summary", i18n("pages.difference")),
                difference_block(effects.difference, i18n("pages.difference")),
                open=shows_difference,
            )
        )
    return details


def difference_block(difference: Iterable[str], label: str) -> Element:
    lines = [element("span", f"{line}\n", class_={"+": "added", "-": "removed"}.get(line[:1])) for line in difference]
    return element("pre", lines, class_="by-line", tabindex=0, role="region", aria_label=label)


MOVE_LIFETIMES_MINUTES = (0, 60, 480)  # The lifetimes offered for a move. 0 means until it is cleared.


def confirmation_page(
    view: PageView, action: ConsoleAction, effects: Effects, refusal: RequestRefused | None = None
) -> Element:
    """Return the page that shows an action's effects and asks for confirmation. `refusal` is why the previous attempt
    was refused.
    """
    i18n = view.i18n
    label = action_label(i18n, action, view.status)
    is_risky = _is_risky(action, effects)
    submit = element("button", label, type="submit", class_="button danger" if is_risky else "button main")
    cancel = button(i18n("pages.cancel"), target_page_url(action), "main" if is_risky else "")
    choices = [cancel, submit] if is_risky else [submit, cancel]
    return page_document(
        view,
        i18n("pages.ask-title"),
        back_link(i18n, target_page_url(action), i18n("pages.back")),
        _refusal_note(view, refusal) if refusal else None,
        # "ask-behind" is the punctuation that turns the label into a question
        element("h1", _heading(i18n, action, view.status), i18n("pages.ask-behind")),
        element("p", explanation, class_="soft") if (explanation := _explanation(i18n, action, view.status)) else None,
        effects_summary(view, effects),
        _lifetime_choices(view, action) if isinstance(action, Move) else None,
        element(
            "form",
            hidden_fields(_form_fields(view, action, effects)),
            _confirmation_input(view, _confirmation_text(action, view.status)),
            element("p", choices, class_="choices"),
            method="post",
            action=paths.action_preview(action).partition("?")[0],
        ),
        element("p", i18n("pages.nothing-yet"), class_="soft"),
        _effects_details(view, effects),
        auto_update=False,
    )


def _heading(i18n: Localizer, action: ConsoleAction, status: Status) -> Child:
    """Return the title of a dialog. The answer "Yes, n1 is definitely off" would be a leading question."""
    if isinstance(action, Answer) and (node := _confirmation_text(action, status)):
        return i18n("pages.act-confirm", node=node)
    return action_label(i18n, action, status)


def _is_risky(action: ConsoleAction, effects: Effects) -> bool:
    """Return whether an action can lose data or end a service. Its dialog then highlights "Cancel"."""
    match action:
        case Fence() | ConfirmOff() | Answer(word="off") | Run(on=False):
            return True
        case Answer(word="no"):  # This is the cautious answer, whatever else the cluster is about to do.
            return False
        case _:
            return _predicts_harm(effects)


def _predicts_harm(effects: Effects) -> bool:
    return any(text.level == "error" for text in (effects.text, *effects.findings))


def _refusal_note(view: PageView, refusal: RequestRefused) -> Element:
    i18n = view.i18n
    text: Child = (
        # 412: the effects have changed since the preview
        i18n("pages.overtaken") if refusal.status == 412 else [i18n("pages.not-done"), " ", i18n.text(refusal.text)]
    )
    return element("p", icon("warning"), element("span", text), class_="note warning", role="alert")


def _form_fields(view: PageView, action: ConsoleAction, effects: Effects) -> dict[str, str]:
    """Return the hidden form fields: the action, the ETag of the displayed effects, and an idempotency key."""
    fields = paths.action_form_fields(action)
    del fields["act"]
    fields.pop("confirm", None)
    return {**fields, "etag": effects.etag, "request": secrets.token_hex(16), **view.hidden_fields}


def _confirmation_input(view: PageView, text: str) -> Element | None:
    if not text:
        return None
    return element(
        "p",
        element("label", view.i18n("pages.type", text=text), for_="confirm"),
        element(
            "input",
            id="confirm",
            name="confirm",
            required=True,
            autocomplete="off",
            autocapitalize="none",
            spellcheck="false",
        ),
        class_="typed",
    )


def _lifetime_choices(view: PageView, action: Move) -> Element:
    i18n = view.i18n
    choices = [
        element(
            "a",
            i18n("pages.hours", count=minutes // 60) if minutes else i18n("pages.until-clear"),
            href=paths.action_preview(msgspec.structs.replace(action, minutes=minutes)),
            aria_current="true" if minutes == action.minutes else None,
        )
        for minutes in MOVE_LIFETIMES_MINUTES
    ]
    return element(
        "p", element("span", i18n("pages.keep-there" if action.node else "pages.keep-away")), choices, class_="either"
    )


COMMIT_BUTTON_VALUE, DROP_BUTTON_VALUE, REBASE_BUTTON_VALUE = "commit", "drop", "rebase"


def change_page(
    view: PageView, change: Change, refusal: RequestRefused | None = None, proof_paragraph: Element | None = None
) -> Element:
    """Return the page of a staged change. `proof_paragraph` is the paragraph about its fault simulation."""
    i18n = view.i18n
    title = format_title(change.effects.difference)
    stale_note = (
        element("p", icon("warning"), element("span", i18n("pages.stale")), class_="note warning")
        if change.is_stale
        else None
    )
    return page_document(
        view,
        f"{i18n('pages.change')} \u00b7 {i18n.message(title)}",
        _refusal_note(view, refusal) if refusal and not (change.is_stale and refusal.status == 412) else stale_note,
        element("h1", i18n("pages.change-ask", name=title)),
        element("p", i18n("pages.change-by", user=change.by, at=i18n.format_time(change.created_at)), class_="soft"),
        effects_summary(view, change.effects),
        proof_paragraph,
        _change_form(view, change) if view.may_act else None,
        _effects_details(view, change.effects, shows_difference=True),
        auto_update=False,
    )


def applied_change_page(view: PageView) -> Element:
    """Return what the address of a change shows once it is applied, for example after the browser's Back."""
    title = view.i18n("forms.applied")
    link = element("p", button(view.i18n("pages.overview"), "/", "main"), class_="choices")
    return page_document(view, title, element("h1", title), link, auto_update=False)


def _change_form(view: PageView, change: Change) -> Element:
    """Return the form that commits or drops a staged change. A change based on an outdated configuration can only be
    rebased or dropped.
    """
    i18n = view.i18n
    fields = {"etag": change.effects.etag, **view.hidden_fields}
    is_risky = not change.is_stale and _predicts_harm(change.effects)
    next_step = (
        element("button", i18n("forms.rebase"), name="do", value=REBASE_BUTTON_VALUE, class_="button main")
        if change.is_stale
        else button(i18n("forms.add-edit"), paths.configuration(change.id))
    )
    return element(
        "form",
        hidden_fields(fields),
        element(
            "p",
            button(i18n("pages.not-now"), paths.configuration(), "main") if is_risky else None,
            None
            if change.is_stale
            else element(
                "button",
                i18n("pages.commit"),
                type="submit",
                name="do",
                value=COMMIT_BUTTON_VALUE,
                class_="button danger" if is_risky else "button main",
            ),
            next_step if change.by == view.principal.user and (change.can_rebase or not change.is_stale) else None,
            element("button", i18n("pages.drop"), type="submit", name="do", value=DROP_BUTTON_VALUE, class_="button"),
            class_="choices",
        ),
        method="post",
        action=paths.change(change.id),
    )


# Maintenance mode that is inherited from the cluster or a node cannot be ended for a single service or node, so the
# page offers to end it where it was set.


def inherited_maintenance(status: Status, nodes: Collection[str] = ()) -> Maintenance | None:
    """Return the action that ends inherited maintenance mode, or None if there is none. `nodes` are the nodes that the
    service runs on.
    """
    if status.is_maintenance:
        return Maintenance(on=False)
    return next(
        (Maintenance(node=node.name, on=False) for node in status.nodes if node.is_maintenance and node.name in nodes),
        None,
    )


def maintenance_note(view: PageView, action: Maintenance) -> Element:
    i18n = view.i18n
    text = i18n("pages.maintained-node", node=action.node) if action.node else i18n("pages.maintained-all")
    return element("p", text, class_="soft")


def end_maintenance_button(view: PageView, action: Maintenance) -> Element:
    return button(action_label(view.i18n, action, view.status), paths.action_preview(action))
