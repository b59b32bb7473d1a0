"""Synthetic events for crm_simulate: they are injected into the input CIB and reported as text or XML.

Events are applied in a fixed order, regardless of the order of the options: quorum and watchdog, then nodes (up, down,
failing), then tickets. Operations come last, because they are interpreted against the resulting node states.
"""

from __future__ import annotations

from collections.abc import Iterable

from lxml import etree

from quorate.core.scheduler import unpack
from quorate.core.scheduler.execution import InjectedFailure, Outcome, build_unplanned_action, write_outcome
from quorate.model.cib import Cib
from quorate.model.cib.trial_edits import ensure_child, ensure_ticket_state
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits
from quorate.tools.failure import CommandFailed, Exit

from .events import Event, describe_attributes

_OPERATION_SPEC = lazy_pattern(r"^(.+)_([a-z_-]{1,64}?)_(\d+)@([^=@]+)=(\d{1,9})$")
# Option -> (XML action, message template).
_NODE_EVENTS = {
    "node-up": ("Online", "Bringing node {} online"),
    "node-down": ("Offline", "Taking node {} offline"),
    "node-fail": ("Failing", "Failing node {}"),
}
# Option -> (ticket attribute, its new value, XML action, message template).
_TICKET_EVENTS = {
    "ticket-grant": ("granted", "true", "Granting", "Granting ticket {}"),
    "ticket-revoke": ("granted", "false", "Revoking", "Revoking ticket {}"),
    "ticket-standby": ("standby", "true", "Standby", "Making ticket {} standby"),
    "ticket-activate": ("standby", "false", "Activating", "Activating ticket {}"),
}
EVENT_ORDER = ("quorum", "watchdog", *_NODE_EVENTS, *_TICKET_EVENTS, "op-inject")


def parse_operation_spec(text: str) -> InjectedFailure:
    """Parse RESOURCE_TASK_INTERVALMS@NODE=RC. Raises CommandFailed(USAGE) if the text has another form."""
    match = _OPERATION_SPEC.match(text)
    if match is None:
        raise CommandFailed(
            Exit.USAGE, f"'{text}' is not RESOURCE_TASK_INTERVALMS@NODE=RC, as in web_monitor_10000@node1=7"
        )
    return InjectedFailure(f"{match[1]}_{match[2]}_{match[3]}", match[4], int(match[5]))


def inject_events(options: Iterable[tuple[str, str]], root: etree._Element, now: int) -> list[Event]:
    """Apply the events among the command-line `options` to `root`, and return them.

    Raises CommandFailed for an unknown node or resource.
    """
    events: list[Event] = []
    for key, value in sorted(
        ((key, value) for key, value in options if key in EVENT_ORDER), key=lambda item: EVENT_ORDER.index(item[0])
    ):
        if key == "quorum":
            root.set("have-quorum", value)
            events.append(Event("", {"quorum": value}, f"Setting quorum: {value}"))
        elif key == "watchdog":
            _inject_watchdog(root, value)
            events.append(Event("", {"watchdog": value}, f"Setting watchdog: {value}"))
        elif key in _NODE_EVENTS:
            _inject_node_event(root, key, value)
            action, text = _NODE_EVENTS[key]
            events.append(Event("modify_node", {"action": action, "node": value}, text.format(value)))
        elif key in _TICKET_EVENTS:
            name, new_value, action, text = _TICKET_EVENTS[key]
            ensure_ticket_state(ensure_child(root, "status"), value).set(name, new_value)
            events.append(Event("modify_ticket", {"action": action, "ticket": value}, text.format(value)))
        else:
            events += _inject_operation(root, value, now)
    return events


def _inject_watchdog(root: etree._Element, value: str) -> None:
    config = root.find("configuration/crm_config")
    if config is not None:
        property_set = etree.SubElement(
            config, "cluster_property_set", {"id": "simulated-watchdog", "score": "INFINITY"}
        )
        etree.SubElement(
            property_set, "nvpair", {"id": "simulated-have-watchdog", "name": "have-watchdog", "value": value}
        )


def _inject_node_event(root: etree._Element, option: str, name: str) -> None:
    """Change a node's state as the option `option` requests.

    node-up: the node is an online member.

    node-down: the node has left cleanly, and nothing runs on it.

    node-fail: the node was lost unexpectedly, and its resources may still be running.
    """
    state = _node_state(root, name)
    if state is None:
        if option != "node-up":
            raise CommandFailed(Exit.NOSUCH, f"--{option}: there is no node '{name}'")
        state = etree.SubElement(ensure_child(root, "status"), "node_state", {"id": name, "uname": name})
    if option == "node-up":
        _configure_node(root, state.get("id") or name, name)
    is_down = option == "node-down"
    state.attrib.update(
        {
            "in_ccm": "true" if option == "node-up" else "false",
            "crmd": "offline" if is_down else "online",
            "join": "down" if is_down else "member",
            "expected": "down" if is_down else "member",
        }
    )
    if option == "node-down":
        for tag in ("lrm", "transient_attributes"):
            for element in list(state.iterfind(tag)):
                state.remove(element)


def _configure_node(root: etree._Element, node_id: str, name: str) -> None:
    """Add a joining node to the `nodes` section, unless it is already listed."""
    nodes = root.find("configuration/nodes")
    if nodes is not None and all(name != node.get("uname") and node_id != node.get("id") for node in nodes):
        etree.SubElement(nodes, "node", {"id": node_id, "uname": name})


def _node_state(root: etree._Element, name: str) -> etree._Element | None:
    """Return the node's `node_state` element, creating it for a configured node. Return None for an unknown node."""
    status = ensure_child(root, "status")
    for element in status.iterfind("node_state"):
        if element.get("uname") == name:
            return element
    for node in root.iterfind("configuration/nodes/node"):
        if node.get("uname") == name:
            return etree.SubElement(status, "node_state", {"id": node.get("id") or name, "uname": name})
    return None


def _inject_operation(root: etree._Element, text: str, now: int) -> list[Event]:
    """Record the operation result that `--op-inject` specifies in `text`, and return the resulting events."""
    failure = parse_operation_spec(text)
    match = _OPERATION_SPEC.match(text)
    assert match is not None
    resource, task, interval = match[1], match[2], parse_digits(match[3])
    cluster = unpack(root, now)
    rsc = cluster.resource_by_id.get(resource) or cluster.resource_by_id.get(f"{resource}:0")
    if rsc is None:
        raise CommandFailed(Exit.NOSUCH, f"--op-inject: there is no resource '{resource}'")
    if failure.node not in cluster.node_by_name:
        raise CommandFailed(Exit.NOSUCH, f"--op-inject: there is no node '{failure.node}'")
    action = build_unplanned_action(rsc, resource, cluster.node_by_name[failure.node], task, interval)
    outcome = Outcome(action, failure.rc, "Simulated action result")
    spec_event = Event("inject_spec", {"spec": text}, f"Injecting {text} into the configuration")
    return [spec_event, *describe_attributes(outcome, write_outcome(Cib(root), cluster, outcome))]
