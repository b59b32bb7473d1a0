"""The `maintenance` level of the crm shell: put the cluster or one resource into maintenance mode, and run agent
actions by hand meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.cib import options_at
from quorate.model.values import is_true

from .. import completions
from ..language.kinds import Element
from ..language.lexer import LanguageError
from ..session import Session
from . import Command, Level
from .resource import resource

_ACTIONS = {  # The `crm_resource` option for each agent action.
    "start": "force-start",
    "stop": "force-stop",
    "monitor": "force-check",
    "status": "force-check",
    "promote": "force-promote",
    "demote": "force-demote",
    "validate-all": "validate",
}


def _switch(value: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets maintenance mode to `value` for the named resource, or for the cluster if none
    is named.
    """

    def run(session: Session, words: list[str]) -> int:
        if len(words) > 1:
            raise session.usage("on|off [RESOURCE]")
        if words:
            resource(session, words[0])
            arguments = ["-r", words[0], "--meta", "-p", "maintenance", "-v", value]
            code = session.run("crm_resource", *arguments)
        else:
            code = session.run("crm_attribute", "-t", "crm_config", "-n", "maintenance-mode", "-v", value)
        session.drop_staged()
        return code

    return run


def _value(element: Element, name: str) -> str | None:
    pair = element.find(f"meta_attributes/nvpair[@name='{name}']")
    return pair.get("value") if pair is not None else None


def in_maintenance(session: Session, name: str) -> bool:
    """Return True if the cluster is in maintenance mode, or the resource or one of its parents is in maintenance or
    unmanaged.
    """
    found = resource(session, name).element
    if options_at(session.cib(), session.call.now()).maintenance_mode:
        return True
    return any(
        is_true(_value(each, "maintenance")) or not is_true(_value(each, "is-managed"), True)
        for each in (found, *found.iterancestors("group", "clone", "master", "bundle"))
    )


def _action(session: Session, words: list[str]) -> int:
    """Run an agent action on this node, bypassing the cluster. This is refused while the cluster manages the resource."""
    if len(words) != 2 or words[1] not in _ACTIONS:
        raise session.usage(f"action RESOURCE {'|'.join(_ACTIONS)}")
    if not in_maintenance(session, words[0]):
        raise LanguageError(f"{words[0]} is managed by the cluster", remedy=f"first: crm maintenance on {words[0]}")
    return session.run("crm_resource", f"--{_ACTIONS[words[1]]}", "-r", words[0])


_RESOURCE = completions.first(completions.resources)

LEVEL = Level(
    name="maintenance",
    summary="Leave the cluster or a resource alone; run an agent by hand",
    commands=(
        Command(
            name="on",
            usage="[RESOURCE]",
            summary="The cluster leaves everything, or the resource, alone",
            example="maintenance on",
            run=_switch("true"),
            complete=_RESOURCE,
        ),
        Command(
            name="off",
            usage="[RESOURCE]",
            summary="The cluster takes over again",
            example="maintenance off web",
            run=_switch("false"),
            complete=_RESOURCE,
        ),
        Command(
            name="action",
            usage="RESOURCE ACTION",
            summary="Run the agent on this node, past the cluster",
            example="maintenance action web monitor",
            run=_action,
            complete=completions.sequence(completions.resources, completions.words(*_ACTIONS)),
        ),
    ),
)
