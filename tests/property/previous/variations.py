"""Varies a CIB by seed. Applied to the corpus, this reaches what is not drawn: remote nodes, shutdowns, unfencing,
reloads, and every `on-fail`. A variation does nothing to a CIB that lacks its subject.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from random import Random

from lxml import etree

_RESOURCES = "configuration/resources//*[self::primitive or self::group or self::clone or self::bundle]"
_OUTERMOST = "configuration/resources/*[not(self::template)]"
_ONLINE_NODES = "status/node_state[@crmd='online' or @crmd > 0]"
_RUNNING_MONITORS = "status//lrm_rsc_op[@operation='monitor'][@interval > 0][@rc-code=0 or @rc-code=8]"
_OPTIONS = (
    "fencing-enabled=true fencing-enabled=false maintenance-mode=true stop-all-resources=true shutdown-lock=true "
    "start-failure-is-fatal=false symmetric-cluster=false concurrent-fencing=false priority-fencing-delay=15s "
    "placement-strategy=balanced enable-startup-probes=false"
)
_META_BY_PATH = {
    _RESOURCES: "target-role=Stopped target-role=Stopped target-role=Started is-managed=false maintenance=true "
    "priority=10 resource-stickiness=100 migration-threshold=1 critical=false failure-timeout=60s",
    "configuration//primitive": "allow-migrate=true allow-migrate=true requires=nothing requires=quorum "
    "multiple-active=block multiple-active=stop_only multiple-active=stop_unexpected",
    "configuration//clone": "interleave=true interleave=false notify=true notify=true ordered=true clone-max=1 "
    "clone-min=2 promoted-max=2",
    "configuration//primitive[@class='stonith']": "provides=unfencing",
}


class _Editor:
    """Edits one CIB at random places."""

    def __init__(self, cib: etree._Element, now: int, rng: Random) -> None:
        self.cib, self.now, self.rng = cib, now, rng

    def draw(self, path: str, count: int = 1) -> list[etree._Element]:
        """Return that many matches, or none if there are too few."""
        matches = self.cib.xpath(path)
        return self.rng.sample(matches, count) if len(matches) >= count else []

    def choose(self, words: str) -> str:
        return self.rng.choice(words.split())

    def add(self, parent: etree._Element, tag: str, **attributes: str) -> etree._Element:
        return etree.SubElement(parent, tag, attributes, id=f"varied-{self.rng.getrandbits(32)}")

    def ensure(self, parent: etree._Element, tag: str) -> etree._Element:
        child = parent.find(tag)
        return self.add(parent, tag) if child is None else child

    def set_pair(self, owner: etree._Element, tag: str, assignment: str) -> None:
        name, value = assignment.split("=")
        for pair in owner.findall(f"{tag}/nvpair[@name='{name}']"):
            pair.getparent().remove(pair)
        self.add(self.ensure(owner, tag), "nvpair", name=name, value=value)

    def set_attribute(self, state: etree._Element, assignment: str) -> None:
        self.set_pair(self.ensure(state, "transient_attributes"), "instance_attributes", assignment)

    def set_option(self, assignment: str) -> None:
        self.set_pair(self.cib.find("configuration/crm_config"), "cluster_property_set", assignment)

    def add_constraint(self, tag: str, **attributes: str) -> None:
        self.add(self.cib.find("configuration/constraints"), tag, **attributes)

    def record_failure(self, sibling: etree._Element, task: str, interval: str, rc: str) -> None:
        """Add a failure as the latest call in the history that `sibling` is part of, and count it."""
        history, state = sibling.getparent(), next(sibling.iterancestors("node_state"))
        name, expected_rc = history.get("id"), sibling.get("rc-code") if task == "monitor" else "0"
        key = f"1:1:{expected_rc}:00000000-0000-4000-8000-000000000001"
        call = 1 + max(map(int, state.xpath(".//@call-id")), default=0)
        history[:] = [record for record in history if record.get("id") != f"{name}_last_failure_0"]
        record = etree.SubElement(history, "lrm_rsc_op", sibling.attrib, operation=task, interval=interval)
        record.attrib.update({"id": f"{name}_last_failure_0", "operation_key": f"{name}_{task}_{interval}"})
        record.attrib.update({"call-id": str(call), "rc-code": rc, "op-status": "0", "last-rc-change": str(self.now)})
        record.attrib.update({"transition-key": key, "transition-magic": f"0:{rc};{key}"})
        self.set_attribute(state, f"fail-count-{name}#{task}_{interval}={1 if task == 'monitor' else 'INFINITY'}")
        self.set_attribute(state, f"last-failure-{name}#{task}_{interval}={self.now}")


def _change_presence(editor: _Editor) -> None:
    for state in editor.draw(f"{_ONLINE_NODES}[not(@id = /cib/@dc-uuid)]"):
        presence = editor.choose("lost lost lost down joining unprobed")
        if presence != "lost":
            del state[:]
        if presence == "joining":
            state.attrib.update({"join": "pending", "expected": "down"})
        elif presence != "unprobed":
            expected = "member" if presence == "lost" else "down"
            state.attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down", "expected": expected})


def _drain_node(editor: _Editor) -> None:
    for state in editor.draw(f"{_ONLINE_NODES} | status/node_state[@remote_node]"):
        shutdown = f"shutdown={editor.now}"
        assignments = f"standby=on standby=on {shutdown} {shutdown} maintenance=true terminate=true"
        editor.set_attribute(state, editor.choose(assignments))


def _lose_quorum(editor: _Editor) -> None:
    editor.cib.set("have-quorum", "0")
    editor.set_option(f"no-quorum-policy={editor.choose('stop stop freeze demote fence')}")


def _change_option(editor: _Editor) -> None:
    editor.set_option(editor.choose(_OPTIONS))


def _change_meta_attribute(editor: _Editor) -> None:
    path = editor.rng.choices(list(_META_BY_PATH), (4, 2, 3, 1))[0]
    for resource in editor.draw(path):
        editor.set_pair(resource, "meta_attributes", editor.choose(_META_BY_PATH[path]))


def _change_parameter(editor: _Editor) -> None:
    """Cause a restart, or a reload if the history names the parameters that need a restart."""
    for primitive in editor.draw("configuration//primitive"):
        editor.set_pair(primitive, "instance_attributes", "varied=1")


def _change_monitor(editor: _Editor) -> None:
    for operation in editor.draw("configuration//op[@name='monitor']"):
        operation.set(*editor.choose("interval=77s timeout=77s enabled=false").split("="))


def _fail_monitor(editor: _Editor) -> None:
    for record in editor.draw(_RUNNING_MONITORS):
        name = record.getparent().get("id").partition(":")[0]
        editor.record_failure(record, "monitor", record.get("interval"), editor.choose("1 1 1 7 7 7 5 6"))
        on_fail = editor.choose("restart restart restart ignore block stop standby fence demote restart-container")
        for operation in editor.cib.iterfind(f"configuration//primitive[@id='{name}']//op[@name='monitor']"):
            operation.set("on-fail", on_fail)


def _fail_action(editor: _Editor) -> None:
    for record in editor.draw("status//lrm_rsc_op[@operation='start' or @operation='promote'][@rc-code=0]"):
        task = editor.choose("start stop" if record.get("operation") == "start" else "promote demote")
        editor.record_failure(record, task, "0", "1")


def _remove_element(editor: _Editor) -> None:
    paths = ("status//lrm_resource", "configuration/constraints/*", f"{_OUTERMOST}[not(.//@id = //constraints//@*)]")
    for element in editor.draw(editor.rng.choice(paths)):
        element.getparent().remove(element)


def _add_location(editor: _Editor) -> None:
    for resource, node in zip(editor.draw(_OUTERMOST), editor.draw("status/node_state[@uname]"), strict=False):
        score = editor.choose("-INFINITY -INFINITY INFINITY 50")
        editor.add_constraint("rsc_location", rsc=resource.get("id"), node=node.get("uname"), score=score)


def _add_dependency(editor: _Editor) -> None:
    """Relate two resources, of which one has no such constraint yet. This avoids most cycles."""
    unrelated = f"{_OUTERMOST}[not(.//@id = //rsc_order//@* | //rsc_colocation//@*)]"
    ids = [resource.get("id") for resource in editor.draw(unrelated) + editor.draw(_OUTERMOST)]
    if len(set(ids)) < 2:
        return
    first, then = editor.rng.sample(ids, 2)
    if editor.rng.random() < 0.7:
        editor.add_constraint("rsc_order", first=first, then=then, kind=editor.choose("Mandatory Mandatory Optional"))
    if editor.rng.random() < 0.7:
        score = editor.choose("INFINITY INFINITY -INFINITY 100 -100")
        editor.add_constraint("rsc_colocation", rsc=then, score=score, **{"with-rsc": first})


_WEIGHTS: dict[Callable[[_Editor], None], int] = {
    _change_presence: 4,
    _drain_node: 4,
    _lose_quorum: 1,
    _change_option: 1,
    _change_meta_attribute: 5,
    _change_parameter: 2,
    _change_monitor: 1,
    _fail_monitor: 5,
    _fail_action: 3,
    _remove_element: 2,
    _add_location: 2,
    _add_dependency: 2,
}


def vary(cib: etree._Element, now: int, rng: Random) -> etree._Element:
    """Return a copy of the CIB with at least one change."""
    editor, original = _Editor(deepcopy(cib), now, rng), etree.tostring(cib)
    while etree.tostring(editor.cib) == original:
        for variation in rng.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=rng.randint(1, 3)):
            variation(editor)
    return editor.cib
