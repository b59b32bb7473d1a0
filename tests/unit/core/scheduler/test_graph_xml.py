"""Tests that the graph's text has the same bytes as its serialized XML tree, whatever the names and values."""

from __future__ import annotations

from itertools import count

from hypothesis import given
from hypothesis import strategies as st
from lxml import etree
from msgspec.structs import replace

from quorate.model.graph import Action, ActionKind, Graph, Synapse, to_bytes, to_element
from tests.unit.core.scheduler.graph_reading import from_element

TEXT = st.text(
    st.characters(codec="utf-8", exclude_categories=("Cc", "Cs"), exclude_characters="\ufffe\uffff")
    | st.sampled_from("&<>\"'\t\n\r"),
    max_size=8,
)
ACTIONS = st.builds(
    Action,
    id=st.integers(1, 9),
    kind=st.sampled_from(ActionKind),
    operation=TEXT,
    key=TEXT,
    node=st.none() | TEXT,
    node_uuid=st.none() | TEXT,
    router_node=st.none() | TEXT,
    resource=st.none() | TEXT,
    resource_long_id=st.none() | TEXT,
    resource_class=st.none() | TEXT,
    resource_provider=st.none() | TEXT,
    resource_type=st.none() | TEXT,
    attributes=st.dictionaries(
        TEXT | st.sampled_from(("state", "1st", "CRM_meta_timeout", "a b", "x:y")), TEXT, max_size=4
    ),
    downed_nodes=st.lists(TEXT, max_size=2).map(tuple),
)
SYNAPSES = st.builds(
    Synapse,
    id=st.integers(0, 9),
    actions=st.lists(ACTIONS, max_size=2).map(tuple),
    inputs=st.lists(st.integers(0, 9), max_size=3).map(tuple),
    priority=st.integers(0, 3),
)


def numbered(synapses: list[Synapse]) -> tuple[Synapse, ...]:
    """Give each action a unique id."""
    numbers = count(1)
    return tuple(
        replace(synapse, actions=tuple(replace(action, id=next(numbers)) for action in synapse.actions))
        for synapse in synapses
    )


GRAPHS = st.builds(
    Graph, synapses=st.lists(SYNAPSES, max_size=2).map(numbered), recheck_at=st.none() | st.integers(1, 99)
)


@given(GRAPHS)
def test_the_text_is_the_tree_printed(graph: Graph) -> None:
    assert to_bytes(graph) == etree.tostring(to_element(graph), pretty_print=True)


def test_an_invalid_attribute_name_becomes_a_param_and_survives_a_round_trip() -> None:
    action = Action(
        id=1,
        kind=ActionKind.RESOURCE,
        operation="start",
        key="a_start_0",
        attributes={"state": "x", "1st": 'a"b', "a b": "c"},
    )
    graph = Graph(synapses=(Synapse(id=0, actions=(action,), inputs=()),))
    assert from_element(etree.fromstring(to_bytes(graph))) == graph
