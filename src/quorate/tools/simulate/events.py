"""What crm_simulate reports of its injections and of a simulated transition, in Pacemaker's formats."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec

from quorate.core.scheduler.execution import Outcome
from quorate.model.graph import ActionKind


class Event(msgspec.Struct, frozen=True):
    """One change to the CIB, or one simulated action.

    `tag` and `attributes` describe its XML element. Quorum and watchdog events have an empty tag, and their attributes
    go on the parent element.
    """

    tag: str
    attributes: dict[str, str]
    text: str


_TAGS = {ActionKind.RESOURCE: "rsc_action", ActionKind.PSEUDO: "pseudo_action", ActionKind.CLUSTER: "cluster_action"}
# For each element: its attributes, and how the line of text shows each one that has a value.
_FORMATS = {
    "rsc_action": {"resource": "Resource action: {:15}", "op": " {}", "interval": "={}", "node": " on {}"},
    "pseudo_action": {"task": "Pseudo action:   {}", "node": " on {}"},
    "cluster_action": {"task": "Cluster action:  {}", "id": " for {}", "node": " on {}"},
    "fencing_action": {"target": "Fencing {}", "op": " ({})"},
}


def describe_action(outcome: Outcome, history_names: Collection[str] = ()) -> Event:
    """Describe the action. An instance is shown without its number if that name is among `history_names`."""
    action = outcome.action
    is_fencing = action.kind is ActionKind.CLUSTER and action.operation == "stonith"
    tag = "fencing_action" if is_fencing else _TAGS[action.kind]
    facts = {
        "resource": action.resource if action.resource in history_names else outcome.name,
        "target": action.node,
        "task": action.key if action.kind is ActionKind.PSEUDO else action.operation,
        "id": action.resource,
        "op": action.attributes.get("CRM_meta_stonith_action") if is_fencing else action.operation,
        "node": action.node,
        "interval": outcome.interval_ms,
    }
    attributes = {name: str(value) for name, value in facts.items() if value and name in _FORMATS[tag]}
    text = "".join(part.format(attributes[name]) for name, part in _FORMATS[tag].items() if name in attributes)
    return Event(tag, attributes, text)


def describe_attributes(outcome: Outcome, attributes: Mapping[str, str]) -> list[Event]:
    """Return an event for each node attribute that the outcome has set."""
    node_id = outcome.action.node_uuid or ""
    return [
        Event(
            "inject_attr",
            {"name": name, "value": value, "node_path": "/node_state", "cib_node": node_id},
            f"Injecting attribute {name}={value} into /node_state '{node_id}'",
        )
        for name, value in attributes.items()
    ]
