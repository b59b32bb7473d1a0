# Derived from Pacemaker (pcmk_injections.c, pcmk_simulate.c, pcmk_sched_actions.c): recorded_task,
# _compute_failure_attributes.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Simulates a transition on a copy of the CIB, for crm_simulate and for predictions.

The graph and the injected failures alone decide the outcomes. They are then written to the status section.

Source: docs/dev/scheduler/simulation.md.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from quorate.model.cib import Cib, status
from quorate.model.cib.digests import META_TIMEOUT, parameters_digest
from quorate.model.cib.document import element_xpath
from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE, numeric_attribute
from quorate.model.cib.resolved import DEFAULT_TIMEOUT_MS
from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OP_STATUS_COMPLETE, OP_STATUS_PENDING
from quorate.model.values import INFINITY, add_scores, format_score, parse_digits, parse_score

from .cluster import Cluster, Node, Resource
from .cluster.queries import strip_instance_number

FEATURE_SET = "3.20.0"
# The UUID in the transition keys of simulated results. Histories from other simulations use the same UUID, so their
# entries and these can be ordered against each other.
SIMULATED_UUID = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
_find_later_namesakes = element_xpath("following-sibling::lrm_resource[@id=$name]")


class InjectedFailure(msgspec.Struct, frozen=True):
    """An action that must fail in the simulation, as given by `--op-fail KEY@NODE=RC`."""

    key: str
    node: str
    rc: int


class Outcome(msgspec.Struct, frozen=True):
    """An action, and the exit code that is forced on it. Without one, it ends as the plan expects."""

    action: Action
    forced_rc: int | None = None
    exit_reason: str = ""

    @property
    def interval_ms(self) -> int:
        return parse_digits(self.action.attributes.get("CRM_meta_interval", "0"))

    @property
    def expected_rc(self) -> int:
        return parse_digits(self.action.attributes.get("CRM_meta_op_target_rc", "0"))

    @property
    def rc(self) -> int:
        return self.expected_rc if self.forced_rc is None else self.forced_rc

    @property
    def recorded_task(self) -> str | None:
        """The task under which a history lists the action, or None if it does not."""
        task = self.action.operation
        if task in ("reload", "reload-agent"):
            return "start" if self.rc == OCF_OK else "monitor"
        return task if self.action.kind is ActionKind.RESOURCE and task not in ("notify", "delete") else None

    @property
    def name(self) -> str:
        """The resource's name in the operation key. It may have a number even if the instance is anonymous."""
        base = strip_instance_number(self.action.resource or "")
        return base + self.action.key.removeprefix(base).partition("_")[0]


def walk_graph(graph: Graph, attempt: Callable[[Action], bool]) -> None:
    """Attempt each action whose inputs have succeeded, in repeated passes over the graph."""
    succeeded: set[int] = set()
    waiting = list(graph.synapses)
    while True:
        postponed = []
        for synapse in waiting:
            if succeeded.issuperset(synapse.inputs):
                succeeded.update(action.id for action in synapse.actions if attempt(action))
            else:
                postponed.append(synapse)
        if len(postponed) == len(waiting):
            return
        waiting = postponed


def list_outcomes(graph: Graph, failures: Sequence[InjectedFailure] = ()) -> list[Outcome]:
    """Return the outcomes of the actions that are reached, in their order."""
    planned = [Outcome(action) for synapse in graph.synapses for action in synapse.actions]
    forced = {
        outcome.action.id: Outcome(outcome.action, failure.rc, "User-injected result")
        for failure in reversed(failures)
        for outcome in planned
        if outcome.recorded_task and outcome.action.node == failure.node and failure.key in _list_keys(outcome)
    }
    reached: list[Outcome] = []

    def attempt(action: Action) -> bool:
        reached.append(forced.get(action.id) or Outcome(action))
        return action.id not in forced

    walk_graph(graph, attempt)
    return reached


def is_complete(graph: Graph, outcomes: Sequence[Outcome]) -> bool:
    """Return whether every action of the graph has succeeded."""
    action_count = sum(len(synapse.actions) for synapse in graph.synapses)
    return sum(outcome.forced_rc is None for outcome in outcomes) == action_count


def build_unplanned_action(rsc: Resource, name: str, node: Node, task: str, interval_ms: int) -> Action:
    """Return an action that is in no graph. `name` is the resource's name in the history."""
    expected_rc = OCF_NOT_RUNNING if task == "monitor" and not interval_ms else OCF_OK
    return Action(
        id=0,
        kind=ActionKind.RESOURCE,
        operation=task,
        key=f"{name}_{task}_{interval_ms}",
        node=node.name,
        node_uuid=node.id,
        resource=name,
        resource_class=rsc.agent_class,
        resource_provider=rsc.agent_provider,
        resource_type=rsc.agent_type,
        attributes={"CRM_meta_interval": str(interval_ms), "CRM_meta_op_target_rc": str(expected_rc)},
    )


def write_outcome(cib: Cib, cluster: Cluster, outcome: Outcome) -> dict[str, str]:
    """Write the outcome to the status section, and return the node attributes that it sets."""
    action, task = outcome.action, outcome.recorded_task
    is_fencing = action.kind is ActionKind.CLUSTER and action.operation == "stonith" and action.downed_nodes
    if action.node is None or not (task or is_fencing):
        return {}
    node = _prepare_node_state(cib, cluster.node_by_name[action.node])
    if task is None:
        status.set_node_state(cib, node, in_ccm=False, crmd="offline", join="down", expected="down")
        status.erase_node_history_and_attributes(cib, node)
        return {}
    name = outcome.name if status.find_history(cib, node, outcome.name) is not None else action.resource or ""
    _append_entry(cib, node, name, outcome, task, cluster.now)
    attributes = _compute_failure_attributes(cib, cluster, node, name, outcome, task)
    for attribute, value in attributes.items():
        status.set_attribute(cib, node, attribute, value)
    return attributes


def _list_keys(outcome: Outcome) -> set[str]:
    """Return the operation keys by which a user may name the action: with an instance number, or without."""
    action = outcome.action
    names = (action.resource, action.resource_long_id, strip_instance_number(action.resource or ""))
    return {action.key, *(f"{name}_{action.operation}_{outcome.interval_ms}" for name in names if name)}


def _prepare_node_state(cib: Cib, node: Node) -> str:
    """Return the name by which the writers find the node's state. A saved CIB may identify it only by its ID."""
    for state in cib.status.iterchildren("node_state"):
        if state.get("id") == node.id and state.get("uname", node.name).lower() == node.name.lower():
            state.set("uname", name := state.get("uname", node.name))
            return name
    if node.is_remote_or_guest:
        status.ensure_node_state(cib, node.name).set("remote_node", "true")
    return node.name


def _append_entry(cib: Cib, node: str, name: str, outcome: Outcome, task: str, now: int) -> None:
    action, interval_ms = outcome.action, outcome.interval_ms
    agent = action.resource_class or "", action.resource_provider, action.resource_type or ""
    first = status.ensure_history(cib, node, name, *agent)
    history = [first, *_find_later_namesakes(first, name=name)][-1]  # Old CIBs may have several.
    history.attrib.pop(ARRIVING_FROM_ATTRIBUTE, "")
    entries = history.findall("lrm_rsc_op")
    call_id = max([0, *(numeric_attribute(entry, "call-id") for entry in entries)]) + 1
    for entry in entries:
        is_pending = entry.get("op-status") == str(OP_STATUS_PENDING)
        if is_pending and (entry.get("operation"), entry.get("interval", "0")) == (task, str(interval_ms)):
            history.remove(entry)
    values = status.operation_values(
        resource=name,
        operation=task,
        interval_ms=interval_ms,
        key=f"{call_id}:-1:{outcome.expected_rc}:{SIMULATED_UUID}",
        feature_set=FEATURE_SET,
        rc=outcome.rc,
        status=OP_STATUS_COMPLETE,
        reason=outcome.exit_reason,
        executor=node,
        call_id=call_id,
    )
    del values["on_node"]  # No node has executed it.
    values |= {"crm-debug-origin": "crm_simulate", "last-rc-change": str(now), "exec-time": "0"}
    values["op-digest"] = _compute_digest(action, interval_ms)
    ends = action.attributes.get("CRM_meta_migrate_source"), action.attributes.get("CRM_meta_migrate_target")
    values |= status.migration_attributes(task, *ends)
    if outcome.rc != outcome.expected_rc:
        status.write_operation(history, f"{name}_last_failure_0", values)
    status.write_operation(history, status.success_record_id(name, task, interval_ms), values)


def _compute_digest(action: Action, interval_ms: int) -> str:
    """Return the digest that the executor would record: of the agent's parameters, and of the timeout if it recurs."""
    pairs = {name: value for name, value in action.attributes.items() if not name.startswith("CRM_meta_")}
    pairs.pop("pcmk_external_ip", None)
    if interval_ms:
        pairs[META_TIMEOUT] = action.attributes.get(META_TIMEOUT, str(DEFAULT_TIMEOUT_MS))
    return parameters_digest(pairs)


def _compute_failure_attributes(
    cib: Cib, cluster: Cluster, node: str, name: str, outcome: Outcome, task: str
) -> dict[str, str]:
    interval_ms = outcome.interval_ms
    if outcome.forced_rc in (None, OCF_OK) or (outcome.rc, interval_ms) == (OCF_NOT_RUNNING, 0):
        return {}
    suffix = status.failure_suffix(name, task, interval_ms)
    is_fatal = task == "stop" or (task == "start" and cluster.options.start_failure_is_fatal)
    earlier_count = parse_score(status.get_attribute(cib, node, f"fail-count-{suffix}"), 0) or 0
    count = add_scores(earlier_count, INFINITY if is_fatal else 1)
    return {f"fail-count-{suffix}": format_score(count), f"last-failure-{suffix}": str(cluster.now)}
