"""The overview's banner during an outage: one cause, and the button for the next step.

The health summary decides on the repair. A button only leads to the preview or the form that does the same.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.model.sentences import Sentence
from quorate.model.words import problem_and_remedy

from ..reading.incidents import with_descendants
from ..reading.resources import is_service
from ..reading.texts import message_text
from ..values import Cleanup, Clear, ConsoleAction, Incident, Maintenance, Move, Outage, Run, Standby, Status, Text
from ..web.elements import Child, Element, element
from . import paths
from .actions import action_label
from .document import PageView, button

# The wording of a next step above its button. Any other step is shown in full, because it may state a precondition.
_STEPS_WITHOUT_COMMAND: Mapping[str, str] = {
    "outage.fix-and-clean-up": "pages.fix-first",
    "outage.fix-all": "pages.fix-first",
    "outage.move-away": "pages.until-fixed",
    "cluster.more-time": "pages.raise-first",
    "cluster.end-it": "pages.stop-first",
}


def shorten_headline(verdict: Text) -> Text:
    """Return the verdict on a lost node as one sentence. The rows of its services say that they may still run."""
    match verdict.localized_text:
        case Sentence(code="cluster.down-unseen", fields=fields):
            code = "pages.lost-waits" if fields.get("waits") else "pages.lost-unseen"
        case Sentence(code="cluster.down-fencing", fields=fields):
            code = "pages.lost-fencing"
        case _:
            return verdict
    return message_text(Sentence(code, fields), verdict.level)


def shorten_note(verdict: Text, note: Text) -> Text:
    """Return only the remedy of the manager's note on a lost node, if the headline is about that node alone."""
    match verdict.localized_text, note.localized_text:
        case (
            Sentence(code="cluster.down-unseen" | "cluster.down-asked", fields={"nodes": [node]}),
            Sentence(code="manager.unfenced") as message,
        ) if message.fields.get("node") == node:
            _, remedy = problem_and_remedy(message)
            return message_text(remedy, note.level) if isinstance(remedy, Sentence) else note
        case _:
            return note


def outage_lines(view: PageView, outage: Outage, verdict_command: str) -> Iterator[Element]:
    """Yield what follows the headline. Commands are collapsed if a button replaces them."""
    i18n, status, step = view.i18n, view.status, outage.next_step
    repairs = offer_repairs(view, outage)
    details = [_paragraph(view, text) for text in outage.details]
    if outage.cause:
        yield _paragraph(view, outage.cause)
    if step and repairs:
        is_unmanaged = outage.commands[0].startswith("crm resource manage ")
        code = "pages.manage-again" if is_unmanaged else _STEPS_WITHOUT_COMMAND.get(step.code)
        yield element("p", i18n(code) if code else i18n.text(step), class_="note")
        details += map(_command_paragraph, outage.commands)
    elif step:
        yield _paragraph(view, step)
    if verdict_command and (step or status.questions):
        details.append(_command_paragraph(verdict_command))
    elif verdict_command:
        yield _command_paragraph(verdict_command)
    if buttons := list(_buttons(view, outage, repairs)):
        yield element("p", buttons, class_="choices")
    if details:
        yield element("details", element("summary", i18n("pages.outage-details")), details)


def is_outage_text(outage: Outage, note: Text) -> bool:
    return note in (outage.cause, outage.next_step, *outage.details)


def is_outage_incident(status: Status, incident: Incident) -> bool:
    return incident is _find_incident(status)


def find_outage(status: Status, incident_id: str) -> Outage | None:
    """Return the overview's outage if it belongs to this incident."""
    incident = _find_incident(status)
    return status.outage if incident is not None and incident.id == incident_id else None


def offer_repairs(view: PageView, outage: Outage) -> list[Element]:
    """Return the buttons for the next step. An open question comes before any repair."""
    return _repair_buttons(view, outage.commands) if view.may_act and not view.status.questions else []


def device_buttons(view: PageView) -> list[Element]:
    """Return a button for each disabled fence device that the cluster's messages advise to start."""
    status = view.status
    advice = " ".join(f"{text.text} {text.command} " for text in (status.verdict, *status.notes)).replace("`", " ")
    names = [
        resource.id
        for resource in with_descendants(status.resources)
        if resource.state == "disabled" and not is_service(resource) and f"crm resource start {resource.id} " in advice
    ]
    return [
        button(view.i18n("forms.start-device", name=name), paths.action_preview(Run(resource=name)), "main")
        for name in names
        if view.may_act
    ]


def _find_incident(status: Status) -> Incident | None:
    """Return the latest ongoing incident that concerns a service of the outage."""
    services = (service for service in status.resources if status.outage and service.id in status.outage.services)
    names = {resource.id for resource in with_descendants(services)}
    incidents = (incident for incident in status.incidents if incident.ended_at is None)
    return next((incident for incident in incidents if names.intersection(incident.resources)), None)


def _paragraph(view: PageView, text: Text) -> Element:
    command: Child = [" ", element("code", text.command)] if text.command else None
    return element("p", view.i18n.text(text), command, class_="note")


def _command_paragraph(command: str) -> Element:
    return element("p", element("code", command), class_="note")


def _buttons(view: PageView, outage: Outage, repairs: Sequence[Element]) -> Iterator[Element]:
    i18n, status = view.i18n, view.status
    if repairs:
        yield from repairs
    elif not status.questions:  # A question has these buttons itself.
        yield from device_buttons(view)
    if incident := _find_incident(status):
        yield button(i18n("pages.time-line"), paths.incident(incident.id))
    elif not repairs and not status.questions:
        names = [resource.id for resource in status.resources if resource.id in outage.services]
        yield from (button(i18n("pages.show-service", name=name), paths.resource(name)) for name in names[:1])


def _repair_buttons(view: PageView, commands: Sequence[str], style: str = "main") -> list[Element]:
    """Return the button for the first command of a repair. A form is followed by the button for the next command."""
    if not commands:
        return []
    if action := _parse_action(commands[0]):
        return [button(action_label(view.i18n, action, view.status), paths.action_preview(action), style)]
    name, resources = _parse_edited_name(commands[0]), with_descendants(view.status.resources)
    # Bundles and templates have no form.
    has_form = any(resource.id.partition(":")[0] == name and resource.kind != "bundle" for resource in resources)
    if view.may_configure and has_form:
        form_button = button(view.i18n("forms.edit-title", name=name), paths.edit_object(name), style)
        return [form_button, *_repair_buttons(view, commands[1:], "")]
    return []


def _parse_edited_name(command: str) -> str:
    """Return the resource whose form can do the same as a command, or "" if there is none."""
    match command.split():
        case ["crm", "configure", "set", path, _]:
            return path.rsplit(".", 2)[0]
        case ["crm", "resource", "manage", name]:
            return name
        case _:
            return ""


def _parse_action(command: str) -> ConsoleAction | None:
    """Return the action that does the same as a command, or None if the console has no such action."""
    match command.split():
        case ["crm", "resource", "cleanup", name]:
            return Cleanup(resource=name)
        case ["crm", "resource", "clear", name]:
            return Clear(resource=name)
        case ["crm", "resource", "start", name, *_]:
            return Run(resource=name)
        case ["crm", "resource", "ban", name, node]:
            return Move(resource=name, source=node)
        case ["crm", "resource", "maintenance", name, "off"]:
            return Maintenance(resource=name, on=False)
        case ["crm", "node", "online", node, *_]:
            return Standby(node=node, on=False)
        case ["crm", "node", "ready", node]:
            return Maintenance(node=node, on=False)
        case ["crm", "configure", "property", "maintenance-mode=false"]:
            return Maintenance(on=False)
        case _:
            return None
