"""Simulated execution of a transition graph on a copy of the CIB, for crm_simulate and for predictions.

Every action succeeds unless it was asked to fail, and its result is recorded by the code that a live cluster uses.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from quorate.model.cib import status
from quorate.model.cib.digests import parameters_digest
from quorate.model.cib.document import Cib
from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from quorate.model.graph import Action, ActionKind, Graph, Synapse
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OP_STATUS_COMPLETE, OP_STATUS_PENDING
from quorate.model.values import INFINITY, add_scores, format_score, parse_integer, parse_score

from .cluster import Cluster
from .cluster.queries import strip_instance_number

if TYPE_CHECKING:
    from lxml import etree

FEATURE_SET = "3.20.0"
# The UUID in the transition keys of simulated results. Histories from other simulations use the same UUID, so their
# entries and these can be ordered against each other.
SIMULATED_UUID = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"


class InjectedFailure(msgspec.Struct, frozen=True):
    """An action that must fail in the simulation, as given by `--op-fail KEY@NODE=RC`."""

    key: str
    node: str
    rc: int


class Event(NamedTuple):
    """What was executed, as an XML element and as a line of text."""

    tag: str
    attributes: dict[str, str]
    text: str


def history_name(action: Action) -> str:
    """Return the resource name at the start of the action's operation key. The operation history knows the resource by
    this name.
    """
    task = action.operation
    if task in ("notify", "notified") and "CRM_meta_notify_type" in action.attributes:
        task = (
            f"{action.attributes['CRM_meta_notify_type']}_notify_"
            f"{action.attributes.get('CRM_meta_notify_operation', '')}"
        )
    elif task == "cancel":
        task = action.attributes.get("CRM_meta_operation", "monitor")
    suffix = f"_{task}_{action.attributes.get('CRM_meta_interval', '0')}"
    if action.key.endswith(suffix):
        return action.key[: -len(suffix)]
    return action.resource or action.key


def _digest(action: Action, interval: int) -> str:
    """Return the digest that the executor would record. It covers the agent's parameters and, for a recurring
    operation, the timeout.
    """
    pairs = {name: value for name, value in action.attributes.items() if not name.startswith("CRM_meta_")}
    pairs.pop("pcmk_external_ip", None)
    if interval:
        pairs["CRM_meta_timeout"] = action.attributes.get("CRM_meta_timeout", "20000")
    return parameters_digest(pairs)


def _describe(action: Action, name: str) -> Event:
    """Return the event for an action. `name` is what its resource is called in the output."""
    task, node, resource = action.operation, action.node, action.resource
    where = f" on {node}" if node else ""
    if action.kind is ActionKind.PSEUDO:
        return _build_event("pseudo_action", f"Pseudo action:   {action.key}{where}", node=node, task=action.key)
    if task == "stonith":
        return _build_event(
            "fencing_action", f"Fencing {node} ({_fence_action(action)})", target=node, op=_fence_action(action)
        )
    if action.kind is ActionKind.CLUSTER:
        subject = f"{task} for {resource}" if resource else task
        return _build_event("cluster_action", f"Cluster action:  {subject}{where}", task=task, id=resource, node=node)
    interval = str(_interval_ms(action) or "")
    text = f"Resource action: {name:<15} {task}{interval and '='}{interval}{where}"
    return _build_event("rsc_action", text, resource=name, op=task, node=node, interval=interval)


def _build_event(tag: str, text: str, **attributes: str | None) -> Event:
    return Event(tag, {name: value for name, value in attributes.items() if value}, text)


def _fence_action(action: Action) -> str:
    return action.attributes.get("CRM_meta_stonith_action", "reboot")


def _interval_ms(action: Action) -> int:
    return parse_integer(action.attributes.get("CRM_meta_interval") or action.key.rpartition("_")[2]) or 0


class TransitionSimulator:
    """Applies the results of a transition to a CIB, without running any agent.

    `root` is modified in place. `print_line` is called with one line for each action.
    """

    def __init__(
        self,
        root: etree._Element,
        cluster: Cluster,
        print_line: Callable[[str], None],
        failures: tuple[InjectedFailure, ...] = (),
        now: int = 0,
    ) -> None:
        self.cluster, self.print_line, self.now = cluster, print_line, now
        self._cib = Cib(root)
        self._injected_rcs = {(failure.key, failure.node.lower()): failure.rc for failure in failures}
        self.resource_ids = {rsc.id for rsc in cluster.all_resources} | {
            rsc.history_id for rsc in cluster.all_resources
        }
        self.call_id = 0
        self.events: list[Event] = []

    def run(self, graph: Graph) -> bool:
        """Execute the synapses in passes until none is ready. Return whether the whole graph completed without a
        failure.
        """
        completed_ids: set[int] = set()
        has_failed = False
        waiting_synapses: list[Synapse] = list(graph.synapses)
        made_progress = True
        while waiting_synapses and made_progress:
            made_progress = False
            still_waiting: list[Synapse] = []
            for synapse in waiting_synapses:
                if all(action_id in completed_ids for action_id in synapse.inputs):
                    made_progress = True
                    for action in synapse.actions:
                        if self._execute_action(action):
                            completed_ids.add(action.id)
                        else:
                            has_failed = True
                else:
                    still_waiting.append(synapse)
            waiting_synapses = still_waiting
        return not waiting_synapses and not has_failed

    def _execute_action(self, action: Action) -> bool:
        """Simulate one action, and return whether it succeeded."""
        node = action.node or ""
        name = action.resource if action.resource and action.resource in self.resource_ids else history_name(action)
        self._report(event := _describe(action, name))
        if event.tag == "fencing_action" and _fence_action(action) != "on":
            node = self._ensure_node_state(node)
            status.erase_node_history_and_attributes(self._cib, node)
            status.set_node_state(self._cib, node, in_ccm=False, crmd="offline", join="down", expected="down")
        if event.tag != "rsc_action" or action.operation in ("notify", "delete"):
            return True
        target_rc = int(action.attributes.get("CRM_meta_op_target_rc", "0"))
        if (rc := self._find_injected_rc(action, name, node)) is None:
            self.record_result(node, action, target_rc, target_rc)
        else:
            self.print_line(f"Pretending action {action.id} failed with rc={rc}")
            self.record_result(node, action, rc, target_rc, "User-injected result")
        return rc is None

    def _find_injected_rc(self, action: Action, name: str, node: str) -> int | None:
        aliases = (action.resource, name, strip_instance_number(name))
        keys = (action.key, *(f"{alias}_{action.operation}_{_interval_ms(action)}" for alias in aliases))
        return next((rc for key in keys if (rc := self._injected_rcs.get((key, node.lower()))) is not None), None)

    def record_result(self, node: str, action: Action, rc: int, target_rc: int, reason: str = "") -> None:
        """Record the action's result in the history of `node`.

        A failure raises the fail count unless its exit code is 0, or 7 from a one-time operation, as in Pacemaker's
        simulation.
        """
        from quorate.model.entries import ActionResult  # It is imported late, so that planning alone starts faster.

        node, task, interval_ms = self._ensure_node_state(node), action.operation, _interval_ms(action)
        history = self._ensure_history(node, action)
        name = history.get("id", "")
        self.call_id = max([self.call_id, *(parse_integer(op.get("call-id", "")) or 0 for op in history)]) + 1
        _end_waiting(history, task, interval_ms)
        result = ActionResult(
            key=f"{self.call_id}:-1:{target_rc}:{SIMULATED_UUID}",
            node=node,
            executor=action.router_node or node,
            resource=name,
            agent_class=action.resource_class or "",
            provider=action.resource_provider,
            agent=action.resource_type or "",
            operation=task,
            interval_ms=interval_ms,
            rc=rc,
            status=OP_STATUS_COMPLETE,
            call_id=self.call_id,
            reason=reason,
            changed_at=self.now,
            digest=_digest(action, interval_ms) if action.attributes else "",
            migrate_source=action.attributes.get("CRM_meta_migrate_source"),
            migrate_target=action.attributes.get("CRM_meta_migrate_target"),
        )
        status.write_result(history, result, FEATURE_SET)
        for op in history.iterfind("*[@op-digest='']"):
            del op.attrib["op-digest"]  # An injected result has no parameters.
        if rc not in (target_rc, OCF_OK) and (interval_ms or rc != OCF_NOT_RUNNING):
            self._count_failure(node, name, task, interval_ms)

    def _count_failure(self, node: str, name: str, task: str, interval_ms: int) -> None:
        is_fatal = task == "stop" or (task == "start" and self.cluster.options.start_failure_is_fatal)
        suffix, node_id = f"{name}#{task}_{interval_ms}", status.ensure_node_state(self._cib, node).get("id")
        count = parse_score(status.get_attribute(self._cib, node, f"fail-count-{suffix}"), 0) or 0
        count = add_scores(count, INFINITY if is_fatal else 1)
        for key, value in ((f"fail-count-{suffix}", format_score(count)), (f"last-failure-{suffix}", str(self.now))):
            status.set_attribute(self._cib, node, key, value)
            text = f"Injecting attribute {key}={value} into /node_state '{node_id}'"
            self._report(
                _build_event("inject_attr", text, name=key, value=value, node_path="/node_state", cib_node=node_id)
            )

    def _ensure_history(self, node: str, action: Action) -> etree._Element:
        """Return the history of the action's resource. If the node lists it twice, that is the last one."""
        name = history_name(action)
        if status.find_history(self._cib, node, name) is None:
            name = action.resource or name
        agent = action.resource_class or "", action.resource_provider, action.resource_type or ""
        first = status.ensure_history(self._cib, node, name, *agent)
        return [first, *(other for other in first.itersiblings() if other.get("id") == name)][-1]

    def _ensure_node_state(self, name: str) -> str:
        """Return the name under which the node's state is found. A new state shows a cluster node as online."""
        node = self.cluster.node_by_name[name]
        for state in self._cib.status.iterchildren("node_state"):
            if state.get("id") == node.id or state.get("uname") == node.name:
                state.set("uname", node.name)
                return node.name
        if node.is_remote_or_guest:
            status.ensure_node_state(self._cib, node.name).set("remote_node", "true")
        else:
            status.set_node_state(self._cib, node.name, in_ccm=True, crmd="online", join="member", expected="member")
        return node.name

    def _report(self, event: Event) -> None:
        self.events.append(event)
        self.print_line(f"  * {event.text}")


def _end_waiting(history: etree._Element, task: str, interval_ms: int) -> None:
    """Remove what awaits the operation's result: its pending entries under any ID, and the mark of an arrival."""
    if task != "monitor" and not interval_ms:
        history.attrib.pop(ARRIVING_FROM_ATTRIBUTE, "")
    for op in history.findall(f"*[@op-status='{OP_STATUS_PENDING}']"):
        if (op.get("operation"), op.get("interval", "0")) == (task, str(interval_ms)):
            history.remove(op)
