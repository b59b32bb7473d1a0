"""A cluster that executes its plans one operation at a time, and records them as a manager does."""

from lxml import etree

from quorate.core.controller.requests import action_request
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.digests import operation_digest
from quorate.model.entries import ActionResult
from quorate.model.graph import ActionKind
from tests.build import NOW, QUORATE, VALIDATED, attribute_set, cib
from tests.unit.core.scheduler.under_way_helpers import Plan

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)
REQUEST_FIELDS = ("key", "node", "executor", "resource", "agent_class", "provider", "agent", "operation", "interval_ms")


def on_top_of(lower, upper, task="start", role="Started"):
    return (
        f'<rsc_order id="{upper}-after-{lower}" first="{lower}" first-action="{task}" then="{upper}" then-action="start"/>'
        f'<rsc_colocation id="{upper}-with-{lower}" rsc="{upper}" with-rsc="{lower}" with-rsc-role="{role}" score="INFINITY"/>'
    )


def location(resource, node, score):
    return f'<rsc_location id="{resource}-{node}-{score}" rsc="{resource}" node="{node}" score="{score}"/>'


class SteppedCluster:
    """Three nodes without fencing. `calls` has each finished operation but the monitors, as "RESOURCE TASK NODE"."""

    def __init__(self, resources, constraints="", **options):
        options = {"stonith-enabled": "false", **{name.replace("_", "-"): value for name, value in options.items()}}
        self.state = ReplicatedState(
            cib=cib(resources, constraints, options=options, nodes=3, header=VALIDATED | QUORATE)
        )
        self.calls, self.count = [], 0
        for number in (1, 2, 3):
            record = self.state.record(f"n{number}")
            record.id, record.presence, record.boot_id = number, Presence.ONLINE, f"boot-{number}"
            write_node_state(self.state, f"n{number}")

    def find(self, path):
        return self.state.cib.root.find(f".//{path}")

    def add(self, path, xml):
        self.find(path).append(etree.fromstring(xml))

    def remove(self, path):
        self.find(path).getparent().remove(self.find(path))

    def set_on_node(self, node, name, value, tag="instance_attributes"):
        self.add(f"node[@uname='{node}']", attribute_set(tag, f"{node}-{name}", {name: value}))

    def set_state(self, node, **values):
        self.find(f"node_state[@uname='{node}']").attrib.update(values)

    def plan(self):
        return Plan(etree.fromstring(etree.tostring(self.state.cib.root)))

    def run(self, until=None):
        """Execute one plan, and return its calls. The operations in flight finish as late as the plan allows.

        `until` is "begin CALL" or "end CALL", and aborts the plan there.
        """
        plan, done, self.calls = self.plan(), set(), []
        waiting = sorted(plan.actions, key=lambda action: bool(action.in_flight_key))
        adopted_keys = {action.in_flight_key for action in waiting}
        for request in list(self.state.pending_actions.values()):
            if request.key not in adopted_keys:
                self._finish(request)
        while waiting:
            ready = [action for action in waiting if done.issuperset(plan.inputs[action.id])]
            assert ready, f"these wait for each other: {[(action.key, action.node) for action in waiting]}"
            action = ready[0]
            waiting.remove(action)
            done.add(action.id)
            if action.kind is not ActionKind.RESOURCE:
                continue
            call = f"{action.resource} {action.operation} {action.node}"
            request = self.state.pending_actions.get(action.in_flight_key) or self._request(action)
            if until == f"begin {call}":
                return self.calls
            self._finish(request)
            if until == f"end {call}":
                return self.calls
        assert until is None, self.calls
        return self.calls

    def fail(self, key, node):
        """Request this action of the next plan, and let it fail."""
        self._finish(self._request(self.plan().get(key, node)), rc=1)

    def _request(self, action):
        self.count += 1
        expected_rc = action.attributes.get("CRM_meta_op_target_rc", "0")
        request = action_request(action, f"1:{self.count}:{expected_rc}:fa2abf77-44e2-40bb-895d-e60b4c6a7e42")
        apply_entry(self.state, request, RULES)
        return request

    def _finish(self, request, rc=None):
        self.count += 1
        result = ActionResult(
            **{name: getattr(request, name) for name in REQUEST_FIELDS},
            **{name: request.meta.get(name) for name in ("migrate_source", "migrate_target")},
            rc=request.target_rc if rc is None else rc,
            status=0,
            call_id=self.count,
            reason="",
            started_at=NOW,
            digest=operation_digest(request.parameters, interval_ms=0),
        )
        apply_entry(self.state, result, RULES)
        if request.operation != "monitor":
            self.calls.append(f"{request.resource} {request.operation} {request.node}")
