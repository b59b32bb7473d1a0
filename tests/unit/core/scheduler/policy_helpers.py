"""Builds small inputs of a live cluster, and reads their plans as calls such as "web start n1"."""

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.cib.digests import parameters_digest
from quorate.model.graph import ActionKind
from tests.build import DUMMY, NOW, attribute_set, dashed, live_cib, lrm_resource, lrm_rsc_op, meta, primitive
from tests.unit.core.scheduler.under_way_helpers import Plan

CONNECTION = "ocf:pacemaker:remote"
FAR = primitive("far", agent=CONNECTION)
POWER = primitive("power", meta("power", target_role="Stopped"), "stonith:fence_x")
FENCING = {"fencing_enabled": "true"}

# History entries, as arguments of `lrm_rsc_op`.
ABSENT = {"task": "monitor", "rc": 7, "target": 7}
STARTED, STOPPED, PROMOTED = {"task": "start"}, {"task": "stop"}, {"task": "promote"}
MONITORED = {"task": "monitor", "interval_ms": 10_000}
FAILED = {"rc": 1}
IN_FLIGHT = {"rc": 193, "status": -1, "call": -1, "crm_debug_origin": "quorate"}
OUTDATED = {"op_digest": parameters_digest({"former": "value"})}


def ran(name, *entries, agent=DUMMY, **marks):
    """Build a resource's history on one node, oldest entry first. `marks` are attributes of the history itself."""
    records = "".join(
        lrm_rsc_op(name, **{"call": number, "action": number, "at": NOW - 100 + number, **entry})
        for number, entry in enumerate(entries, 1)
    ).replace(" migrate-", " migrate_")
    attributes = "".join(f' {mark}="{value}"' for mark, value in dashed(marks).items())
    return lrm_resource(name, records, agent).replace(">", f"{attributes}>", 1)


def connected(name, *entries, **marks):
    return ran(name, *entries, agent=CONNECTION, **marks)


def migrated(task, source, target):
    return {"task": task, "migrate_source": source, "migrate_target": target}


def build(resources, constraints="", *, n1="", n2="", n3=None, states=None, quorum=True, **options):
    """Build a cluster with the given histories. It has a third node only if that has a history."""
    options = {"dc-version": "quorate-0.1.0", **dashed(options)}
    status = {1: n1, 2: n2} if n3 is None else {1: n1, 2: n2, 3: n3}
    root = live_cib(resources, constraints, options=options, nodes=len(status), status=status, states=states)
    root.set("have-quorum", str(int(quorum)))
    return root


def add_remote(root, name, histories="", **marks):
    state = etree.SubElement(root.find("status"), "node_state", id=name, uname=name, remote_node="true", **marks)
    state.append(etree.fromstring(f'<lrm id="{name}"><lrm_resources>{histories}</lrm_resources></lrm>'))
    return root


def add_attributes(root, node, values):
    attributes = etree.SubElement(root.find(f"status/node_state[@uname='{node}']"), "transient_attributes", id=node)
    attributes.append(etree.fromstring(attribute_set("instance_attributes", f"status-{node}", values)))
    return root


def message_codes(root):
    return {message.code for message in schedule(root, NOW).messages}


class Calls(Plan):
    """The real actions of a plan. A fencing is "reboot NODE", an unfencing "on NODE", and a probe "RESOURCE probe NODE"."""

    def __init__(self, root):
        super().__init__(root)
        self.by_name = {_format_call(action): action for action in self.actions if action.kind is not ActionKind.PSEUDO}
        self.changes = {name for name, action in self.by_name.items() if action.operation != "monitor"}

    def __contains__(self, name):
        return name in self.by_name

    def __repr__(self):
        return repr(sorted(self.by_name))

    def in_order(self, *names):
        actions = [self.by_name[name] for name in names]
        return all(map(self.waits, actions[1:], actions))

    def meta(self, name, attribute):
        return self.by_name[name].attributes.get(f"CRM_meta_{attribute}")


def _format_call(action):
    task = "probe" if action.key.endswith("_monitor_0") else action.operation
    task = action.attributes.get("CRM_meta_stonith_action", task)
    return " ".join(filter(None, (action.resource, task, action.node)))
