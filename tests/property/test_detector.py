"""Test the detector on arbitrary observations, and the keepalived.conf parser on arbitrary text."""

from __future__ import annotations

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from quorate.detector.core import (
    AddressObservation,
    ClusterObservation,
    ExpectedNodeRole,
    NodeObservation,
    PluginState,
    ProbeAnswer,
    check_observation,
    worst_state,
)
from quorate.detector.core.keepalived import check_configurations
from quorate.model.files import keepalived as keepalived_conf

MACS = [f"52:54:00:00:00:0{n}" for n in range(5)]
VIPS = ["192.0.2.100", "2001:db8::100"]
truths = st.sampled_from(ProbeAnswer)


@st.composite
def observations(draw: st.DrawFn) -> ClusterObservation:
    names = ["n1", "n2", "n3"][: draw(st.integers(1, 3))]
    nodes = tuple(
        NodeObservation(
            name=name,
            role=draw(st.sampled_from(ExpectedNodeRole)),
            alive=draw(truths),
            macs=frozenset({MACS[number]}) if draw(st.booleans()) else frozenset(),
            services=draw(st.dictionaries(st.sampled_from(["web", "db"]), truths)),
            held_addresses=draw(st.dictionaries(st.sampled_from(VIPS), truths)),
            dc=draw(st.sampled_from([None, "", *names])),
            locks=draw(st.dictionaries(st.just("lock"), truths)),
        )
        for number, name in enumerate(names)
    )
    addresses = tuple(
        AddressObservation(
            address=address,
            macs=draw(st.frozensets(st.sampled_from(MACS))),
            was_probed=draw(st.booleans()),
            primary=draw(st.sampled_from(["", *names])),
        )
        for address in VIPS[: draw(st.integers(0, 2))]
    )
    return ClusterObservation(nodes=nodes, addresses=addresses)


@given(observations())
def test_the_order_of_nodes_and_addresses_changes_nothing(seen: ClusterObservation) -> None:
    reversed_observation = msgspec.structs.replace(seen, nodes=seen.nodes[::-1], addresses=seen.addresses[::-1])
    assert worst_state(check_observation(seen)) is worst_state(check_observation(reversed_observation))
    assert {(f.code, f.subject) for f in check_observation(seen)} == {
        (f.code, f.subject) for f in check_observation(reversed_observation)
    }


@given(observations())
def test_seeing_less_never_makes_a_split_brain(seen: ClusterObservation) -> None:
    """Remove one fact at a time. Less evidence must never produce a split brain."""
    if worst_state(check_observation(seen)) is PluginState.SPLIT_BRAIN:
        return
    for index, node in enumerate(seen.nodes):
        for reduced in (
            msgspec.structs.replace(node, alive=ProbeAnswer.UNKNOWN),
            msgspec.structs.replace(node, held_addresses={}),
            msgspec.structs.replace(node, dc=None),
            msgspec.structs.replace(node, locks={}),
            msgspec.structs.replace(node, services=dict.fromkeys(node.services, ProbeAnswer.UNKNOWN)),
        ):
            nodes = (*seen.nodes[:index], reduced, *seen.nodes[index + 1 :])
            assert (
                worst_state(check_observation(msgspec.structs.replace(seen, nodes=nodes)))
                is not PluginState.SPLIT_BRAIN
            )


@given(observations())
def test_a_split_brain_names_what_is_held_twice_or_beside_a_living_primary(seen: ClusterObservation) -> None:
    for finding in check_observation(seen):
        if finding.code in ("two-holders", "two-dcs", "two-lock-holders"):
            assert len(set(finding.nodes)) >= 2
        if finding.code == "split-brain":
            primary = next(node for node in seen.nodes if node.name == finding.nodes[1])
            assert primary.alive is ProbeAnswer.YES and set(primary.services.values()) <= {ProbeAnswer.YES}


WORDS = ["vrrp_instance", "web", "{", "}", "virtual_router_id", "51", "state", "MASTER", "priority", "virtual_ipaddress", "\n",
         "192.0.2.1/24", '"', "#", "!", "@n1", "$A=5", "$A", "include", "authentication", "auth_pass", "x", "é"]  # fmt: skip


@given(st.lists(st.sampled_from(WORDS), max_size=60).map(" ".join) | st.text(max_size=300))
def test_any_text_is_a_keepalived_configuration_with_problems(text: str) -> None:
    config = keepalived_conf.parse(text, "n1")
    for instance in config.instances:
        assert instance.router_id is None or 1 <= instance.router_id <= 255
    assert len(config.problems) <= 64
    for finding in check_configurations({"n1": config, "n2": keepalived_conf.parse(text, "n1")}):
        assert finding.state is PluginState.WARNING


@given(st.integers(1, 255), st.integers(1, 255), st.sampled_from(["multicast", "unicast"]))
def test_ids_that_differ_are_always_found(one: int, other: int, how: str) -> None:
    peers = "unicast_peer { 192.0.2.9 }\n" if how == "unicast" else ""
    files = {
        name: keepalived_conf.parse(
            f"vrrp_instance v {{\nvirtual_router_id {number}\n{peers}virtual_ipaddress {{\n192.0.2.1\n}}\n}}\n"
        )
        for name, number in (("n1", one), ("n2", other))
    }
    codes = [finding.code for finding in check_configurations(files)]
    assert ("router-id-mismatch" in codes) == (one != other)
