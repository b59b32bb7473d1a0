"""The loads that a tracker keeps from entry to entry equal a full recount, whatever changes."""

from __future__ import annotations

import random

import pytest

from quorate.core.fencing.last_owners import SharedLoadTracker, load_of_node
from quorate.core.replication.apply import cib_operation_for
from quorate.core.replication.guard import apply_guarded
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib, status

NODES = ("n1", "n2")


def random_change(rng: random.Random) -> entries.Change:
    name, node, number = rng.choice("abc"), rng.choice(NODES), rng.randrange(3)
    priority = (
        f'<meta_attributes id="{name}-m"><nvpair id="{name}-p" name="priority" value="{number}"/></meta_attributes>'
    )
    primitive = f'<primitive id="{name}" class="ocf" provider="p" type="t">{rng.choice(("", "", priority))}</primitive>'
    history = (
        f'<node_state id="{node}" uname="{node}"><lrm id="{node}"><lrm_resources><lrm_resource id="{name}" class="ocf">'
        f'<lrm_rsc_op id="{name}_last_0" operation="{rng.choice(("start", "promote", "stop"))}" rc-code="0" call-id="1"/>'
        "</lrm_resource></lrm_resources></lrm></node_state>"
    )
    section, xml = rng.choice(
        (
            ("resources", primitive),
            ("resources", f'<group id="g">{primitive}</group>'),
            ("resources", f"<resources>{primitive}</resources>"),
            (
                "crm_config",
                f'<cluster_property_set id="s"><nvpair id="o" name="o" value="{number}"/></cluster_property_set>',
            ),
            ("status", history),
            (None, history),
        )
    )
    kind = rng.choice(("create", "modify", "modify", "replace", "delete"))
    return entries.Change(
        request_id="", origin="n1", client="c", user="", kind=kind, section=section, xml=xml.encode(), allow_create=True
    )


@pytest.mark.parametrize("seed", range(10))
def test_the_kept_loads_equal_a_recount_after_random_changes(seed: int) -> None:
    rng, state, tracker = random.Random(seed), ReplicatedState(cib=Cib.empty()), SharedLoadTracker()
    for node in NODES:
        state.record(node)
        status.set_node_state(state.cib, node, node)
    seen_loads = set()
    for _ in range(300):
        change = random_change(rng)
        apply_guarded(state.cib, cib_operation_for(change))
        tracker.on_entry_applied(change)
        loads = {node: load_of_node(state, node) for node in NODES}
        assert tracker._loads(state) == loads
        seen_loads |= set(loads.values())
    assert any(priority for priority, _, _ in seen_loads)
