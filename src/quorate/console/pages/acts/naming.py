"""What an act is called, and what a person who has never done it should know."""

from __future__ import annotations

from ...values import (
    Act,
    Answer,
    Cleanup,
    Clear,
    ConfirmOff,
    Fence,
    Maintenance,
    Move,
    Run,
    Standby,
    Status,
)
from ...web.elements import Child
from .. import paths
from ..language import Words

_ANSWERS = {"now": "pages.about-now", "no": "pages.about-no", "off": "pages.about-confirm"}


def name_of(words: Words, act: Act, status: Status) -> Child:
    """The name of an act, as it stands on the button."""
    match act:
        case Standby(node=node, on=on):
            return words("pages.act-standby" if on else "pages.act-standby-off", node=node)
        case Maintenance():
            return _maintenance(words, act)
        case Move(resource=resource, node=node):
            return (
                words("pages.act-move", resource=resource, node=node)
                if node
                else words("pages.act-move-away", resource=resource)
            )
        case Clear(resource=resource):
            return words("pages.act-clear", resource=resource)
        case Cleanup(resource=resource):
            return words("pages.act-cleanup", resource=resource) if resource else words("pages.act-cleanup-all")
        case Run(resource=resource, on=on):
            return words("pages.act-start" if on else "pages.act-stop", resource=resource)
        case Fence(node=node, action=action):
            return words("pages.act-reboot" if action == "reboot" else "pages.act-off", node=node)
        case ConfirmOff(node=node):
            return words("pages.act-confirm", node=node)
        case Answer(question=question, word=word):
            texts = [
                choice.text
                for each in status.questions
                if each.id == question
                for choice in each.choices
                if choice.word == word
            ]
            return words.text(texts[0]) if texts else word


def _maintenance(words: Words, act: Maintenance) -> str:
    if name := act.node or act.resource:
        return words("pages.act-maintenance" if act.on else "pages.act-maintenance-off", name=name)
    return words("pages.act-maintenance-all" if act.on else "pages.act-maintenance-all-off")


def about(words: Words, act: Act, status: Status) -> str | None:
    match act:
        case Answer(question=question, word=word) if word in _ANSWERS:
            nodes = [each.node for each in status.questions if each.id == question]
            return words(_ANSWERS[word], node=nodes[0]) if nodes else None
        case Standby(on=True):
            return words("pages.about-standby")
        case Maintenance(on=True):
            return words("pages.about-maintenance")
        case Cleanup():
            return words("pages.about-cleanup")
        case Clear():
            return words("pages.about-clear")
        case Fence(node=node):
            return words("pages.about-fence", node=node)
        case ConfirmOff(node=node):
            return words("pages.about-confirm", node=node)
    return None


def to_type(act: Act, status: Status) -> str:
    """What a person has to type for it."""
    if isinstance(act, Fence | ConfirmOff):
        return act.node
    if isinstance(act, Answer):
        choices = (
            choice
            for each in status.questions
            if each.id == act.question
            for choice in each.choices
            if choice.word == act.word
        )
        return next((choice.confirm for choice in choices), "")
    return ""


def page_of(act: Act) -> str:
    """Where its subject is shown, before and after."""
    if isinstance(act, Answer):
        return "/"
    resource, node = getattr(act, "resource", ""), getattr(act, "node", "")
    return paths.resource(resource) if resource else paths.node(node) if node else "/"
