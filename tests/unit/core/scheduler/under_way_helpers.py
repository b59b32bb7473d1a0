"""Helpers for scheduling with pending operations, shared by test_under_way.py and other test files."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.cib import Cib
from quorate.model.cib.status import record_pending
from quorate.model.graph import Action, Graph
from tests.build import NOW
from tests.entries import make_request


def begun(root: etree._Element, *operations: tuple[str, str, str], **meta: str) -> etree._Element:
    """Return the CIB with pending operations, given as (resource, task, node). Their keys end with TASK-NODE."""
    document = Cib.parse(etree.tostring(root))
    for number, (name, task, node) in enumerate(operations, 9):
        request = make_request(
            key=f"9:{number}:0:{task}-{node}", node=node, resource=name, provider="pacemaker", operation=task, meta=meta
        )
        assert record_pending(document, request)
    return etree.fromstring(document.serialize())


class Plan:
    def __init__(self, root: etree._Element) -> None:
        self.graph: Graph = schedule(root, NOW).graph
        self.inputs = {action.id: synapse.inputs for synapse in self.graph.synapses for action in synapse.actions}
        self.actions = [action for synapse in self.graph.synapses for action in synapse.actions]

    def find(self, key: str, node: str | None = None) -> Action | None:
        return next((one for one in self.actions if one.key == key and node in (None, one.node)), None)

    def get(self, key: str, node: str | None = None) -> Action:
        found = self.find(key, node)
        assert found is not None, sorted((one.key, one.node or "") for one in self.actions)
        return found

    def waits(self, then: Action, first: Action) -> bool:
        seen, work = set(), [then.id]
        while work:
            for number in self.inputs[work.pop()]:
                if number not in seen:
                    seen.add(number)
                    work.append(number)
        return first.id in seen

    def adopted(self) -> set[tuple[str, str | None]]:
        return {(one.key, one.node) for one in self.actions if one.in_flight_key}
