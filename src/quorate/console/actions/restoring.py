"""Stages the change that restores an earlier configuration, by the rules of `quorate history restore`."""

from __future__ import annotations

from quorate.model.cib import Cib, CibError
from quorate.model.cib.masks import owner_id
from quorate.model.masking.masks import masked_copy
from quorate.model.reports import ExitCode
from quorate.model.secrets import MARK
from quorate.model.sentences import say

from ..cluster import CommandRefused
from ..reading.texts import message_text
from .changes import StagedChange, stage_cib
from .plan import PlanContext


def stage_restore(context: PlanContext, number: str, past_xml: bytes) -> StagedChange:
    """Return the staged change that leads to a configuration from the history. Raises CommandFailed."""
    from quorate.tools.history.restore import with_past_configuration

    current = context.visible_cib()
    messages = [say("forms.restores", number=number)]
    try:
        target = with_past_configuration(current, Cib.parse(past_xml), report=messages.append)
    except CibError as error:
        raise CommandRefused(ExitCode.DATAERR, say("forms.unreadable", why=str(error))) from None
    notes = [message_text(message, "notice") for message in messages]
    past_secrets = _secrets_by_place(target)
    # The difference shows a mask on both sides, so a password that has been replaced since is easy to overlook.
    notes += [
        message_text(say("forms.restores-secret", name=owner, field=name), "warning")
        for (owner, name), values in _secrets_by_place(current).items()
        if target.find_configured(owner) is not None and past_secrets.get((owner, name)) != values
    ]
    return stage_cib(context, current, target, tuple(notes))


def _secrets_by_place(cib: Cib) -> dict[tuple[str, str], set[str]]:
    """Return the values that contain a secret or refer to one, by the id of their owner and their name."""
    secrets: dict[tuple[str, str], set[str]] = {}
    tags = ("nvpair", "recipient")
    for element, masked in zip(cib.configuration.iter(*tags), masked_copy(cib.configuration).iter(*tags), strict=True):
        value = element.get("value", "")
        if value == MARK or value != masked.get("value", ""):
            secrets.setdefault((owner_id(element), element.get("name", "recipient")), set()).add(value)
    return secrets
