"""Simulated execution of a transition graph on a copy of the CIB, for crm_simulate and for predictions.

Every action succeeds unless it was asked to fail, and its result is recorded in the status section.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec
from lxml import etree

from quorate.model.cib.digests import parameters_digest
from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from quorate.model.graph import Action, ActionKind, Graph, Synapse
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK
from quorate.model.values import INFINITY, add_scores, format_score, parse_digits, parse_integer, parse_score

from .cluster import Cluster
from .cluster.queries import strip_instance_number

FEATURE_SET = "3.20.0"
# The UUID in the transition keys of simulated results. Histories from other simulations use the same UUID, so their
# entries and these can be ordered against each other.
SIMULATED_UUID = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"


class InjectedFailure(msgspec.Struct, frozen=True):
    """An action that must fail in the simulation, as given by `--op-fail KEY@NODE=RC`."""

    key: str
    node: str
    rc: int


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
        self.root, self.cluster, self.print_line, self.failures, self.now = root, cluster, print_line, failures, now
        status = root.find("status")
        if status is None:
            status = etree.SubElement(root, "status")
        self.status = status
        self.resource_ids = {rsc.id for rsc in cluster.all_resources} | {
            rsc.history_id for rsc in cluster.all_resources
        }
        self.call_id = 0
        # What was executed, one entry per event: XML tag, XML attributes, and the line for the text output.
        self.events: list[tuple[str, dict[str, str], str]] = []

    def _report_event(self, tag: str, text: str, **attributes: str | None) -> None:
        self.events.append((tag, {name: value for name, value in attributes.items() if value is not None}, text))
        self.print_line(f"  * {text}")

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
        if action.kind is ActionKind.PSEUDO:
            node_suffix = f" on {action.node}" if action.node else ""
            self._report_event(
                "pseudo_action", f"Pseudo action:   {action.key}{node_suffix}", node=action.node, task=action.key
            )
            return True
        if action.operation == "stonith":
            self._fence(action)
            return True
        if action.kind is ActionKind.CLUSTER:
            resource_suffix = f" for {action.resource}" if action.resource else ""
            node_suffix = f" on {action.node}" if action.node else ""
            self._report_event(
                "cluster_action",
                f"Cluster action:  {action.operation}{resource_suffix}{node_suffix}",
                task=action.operation,
                id=action.resource,
                node=action.node,
            )
            return True
        return self._execute_resource_action(action)

    def _execute_resource_action(self, action: Action) -> bool:
        assert action.resource is not None and action.node is not None
        task = action.operation
        interval = action.attributes.get("CRM_meta_interval", "0")
        display_name = action.resource if action.resource in self.resource_ids else history_name(action)
        suffix = f"={interval}" if interval != "0" else ""
        self._report_event(
            "rsc_action",
            f"Resource action: {display_name:<15} {task}{suffix} on {action.node}",
            resource=display_name,
            op=task,
            node=action.node,
            interval=interval if interval != "0" else None,
        )
        if task in ("notify", "meta-data", "delete"):
            return True
        rc = int(action.attributes.get("CRM_meta_op_target_rc", "0"))
        target_rc = rc
        succeeded = True
        for failure in self.failures:
            if failure.node.lower() == action.node.lower() and failure.key in (
                action.key,
                f"{action.resource}_{task}_{interval}",
                f"{display_name}_{task}_{interval}",
                f"{strip_instance_number(display_name)}_{task}_{interval}",
            ):
                rc, succeeded = failure.rc, False
                self.print_line(f"Pretending action {action.id} failed with rc={rc}")
        self.record_result(action.node, action, rc, target_rc, succeeded, "" if succeeded else "User-injected result")
        return succeeded

    def _node_state(self, name: str) -> etree._Element:
        """Return the node's `node_state` element.

        If there is none, create one, which shows a cluster node as online.
        """
        node = self.cluster.node_by_name.get(name)
        for element in self.status.iterfind("node_state"):
            if element.get("uname") == name or node is not None and element.get("id") == node.id:
                return element
        element = etree.SubElement(
            self.status, "node_state", {"id": node.id if node is not None else name, "uname": name}
        )
        if node is not None and node.is_remote_or_guest:
            element.set("remote_node", "true")
        else:
            element.set("in_ccm", "true")
            element.set("crmd", "online")
            element.set("join", "member")
            element.set("expected", "member")
        return element

    def _lrm_resource(self, state: etree._Element, action: Action) -> etree._Element:
        """Return the `lrm_resource` element of the action's resource under `state`, creating it if necessary."""
        lrm = state.find("lrm")
        if lrm is None:
            lrm = etree.SubElement(state, "lrm", {"id": state.get("id") or ""})
        resources = lrm.find("lrm_resources")
        if resources is None:
            resources = etree.SubElement(lrm, "lrm_resources")
        for name in (history_name(action), action.resource):
            for element in reversed(resources):  # if the history lists a resource twice, use the last entry
                if element.get("id") == name:
                    return element
        element = etree.SubElement(resources, "lrm_resource", {"id": str(action.resource)})
        element.set("class", action.resource_class or "")
        if action.resource_provider:
            element.set("provider", action.resource_provider)
        element.set("type", action.resource_type or "")
        return element

    def record_result(self, node: str, action: Action, rc: int, target_rc: int, succeeded: bool, reason: str) -> None:
        """Record the action's result in the operation history of `node`. A failure also gets a `last_failure` entry.
        It raises the fail count unless its exit code is 0, or 7 from a one-time operation, as in Pacemaker's simulation.
        """
        task, interval = action.operation, int(action.attributes.get("CRM_meta_interval", "0") or 0)
        if not interval:
            interval = parse_digits(action.key.rpartition("_")[2]) if action.key.rpartition("_")[2].isdecimal() else 0
        state = self._node_state(node)
        element = self._lrm_resource(state, action)
        name = str(element.get("id"))
        if not interval and ARRIVING_FROM_ATTRIBUTE in element.attrib and task != "monitor":
            del element.attrib[ARRIVING_FROM_ATTRIBUTE]  # The target of a live migration has now reported.
        # A successful reload proves that the resource runs with its current parameters, so it is recorded as a start. A
        # failed one is recorded as a monitor.
        if task in ("reload", "reload-agent"):
            task = "start" if succeeded else "monitor"
        if interval or task in ("migrate_to", "migrate_from"):
            entry_ids = [f"{name}_{task}_{interval}"]
        else:
            entry_ids = [f"{name}_last_0"]
        if not succeeded:
            entry_ids.insert(0, f"{name}_last_failure_0")
        self.call_id = max([self.call_id, *(parse_integer(op.get("call-id", "")) or 0 for op in element)]) + 1
        for op in list(element):
            is_pending = (
                op.get("op-status") == "-1" and op.get("operation") == task and op.get("interval", "0") == str(interval)
            )
            if op.get("id") in entry_ids or is_pending:
                element.remove(op)
        transition_key = f"{self.call_id}:-1:{target_rc}:{SIMULATED_UUID}"
        for entry_id in entry_ids:
            op = etree.SubElement(
                element,
                "lrm_rsc_op",
                {
                    "id": entry_id,
                    "operation_key": f"{name}_{task}_{interval}",
                    "operation": task,
                    "crm-debug-origin": "crm_simulate",
                    "crm_feature_set": FEATURE_SET,
                    "transition-key": transition_key,
                    "transition-magic": f"0:{rc};{transition_key}",
                    "exit-reason": reason,
                    "call-id": str(self.call_id),
                    "rc-code": str(rc),
                    "op-status": "0",
                    "interval": str(interval),
                    "last-rc-change": str(self.now),
                    "exec-time": "0",
                },
            )
            if action.attributes:  # an injected result has no parameters
                op.set("op-digest", _digest(action, interval))
            for attribute in ("migrate_source", "migrate_target"):
                value = action.attributes.get(f"CRM_meta_{attribute}")
                if value is not None:
                    op.set(attribute, value)
        if not succeeded and rc != OCF_OK and (interval or rc != OCF_NOT_RUNNING):
            self._count_failure(state, node, name, task, interval)

    def _count_failure(self, state: etree._Element, node: str, name: str, task: str, interval: int) -> None:
        """Raise the fail count of an operation, and set the time of its last failure."""
        is_fatal = task == "stop" or (task == "start" and self.cluster.options.start_failure_is_fatal)
        increment = INFINITY if is_fatal else 1
        transient_attributes = state.find("transient_attributes")
        if transient_attributes is None:
            transient_attributes = etree.SubElement(state, "transient_attributes", {"id": state.get("id") or ""})
        attributes = transient_attributes.find("instance_attributes")
        if attributes is None:
            attributes = etree.SubElement(
                transient_attributes, "instance_attributes", {"id": f"status-{state.get('id')}"}
            )
        suffix = f"{name if ':' in name else strip_instance_number(name)}#{task}_{interval}"
        node_id = state.get("id") or node
        for key, is_counter in ((f"fail-count-{suffix}", True), (f"last-failure-{suffix}", False)):
            pair = next((pair for pair in attributes if pair.get("name") == key), None)
            if pair is None:
                pair = etree.SubElement(attributes, "nvpair", {"id": f"status-{state.get('id')}-{key}", "name": key})
            value = (
                format_score(add_scores(parse_score(pair.get("value"), 0) or 0, increment))
                if is_counter
                else str(self.now)
            )
            pair.set("value", value)
            self._report_event(
                "inject_attr",
                f"Injecting attribute {key}={value} into /node_state '{node_id}'",
                name=key,
                value=value,
                node_path="/node_state",
                cib_node=node_id,
            )

    def _fence(self, action: Action) -> None:
        """Simulate fencing. Unless the action is "on", mark the node as down and clear its history and transient
        attributes.
        """
        operation = action.attributes.get("CRM_meta_stonith_action", "reboot")
        self._report_event("fencing_action", f"Fencing {action.node} ({operation})", target=action.node, op=operation)
        if operation == "on" or action.node is None:
            return
        state = self._node_state(action.node)
        for tag in ("lrm", "transient_attributes"):
            for element in list(state.iterfind(tag)):
                state.remove(element)
        for name, value in (("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "down")):
            state.set(name, value)
