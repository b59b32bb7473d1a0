"""A helper that lists scheduled actions, shared by test_schedule.py and other test files."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from tests.build import NOW

DUMMY = 'class="ocf" provider="pacemaker" type="Dummy"'


def actions(root: etree._Element) -> set[tuple[str, str | None]]:
    graph = schedule(root, NOW).graph
    return {(action.key, action.node) for synapse in graph.synapses for action in synapse.actions}
