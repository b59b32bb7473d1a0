"""Tests of the address planner's cache: it follows every change that matters, and ignores the others."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.addresses.interface import AddressPlan
from quorate.core.addresses.planner import AddressPlanner
from quorate.core.manager.cluster import initial_situation
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.operations import Operation, apply

from .address_states import IP, make_state

NIC_BY_RULE = (
    '<instance_attributes id="by-site"><rule id="rule" score="INFINITY">'
    '<expression id="is-east" attribute="site" operation="eq" value="east"/></rule>'
    '<nvpair id="nic" name="nic" value="eth1"/></instance_attributes>'
)


def set_value(state: ReplicatedState, section: str, pair: str, value: str) -> None:
    xml = f'<nvpair id="{pair}" value="{value}"/>'.encode()
    assert apply(state.cib, Operation(kind="modify", section=section, xml=xml)).config_changed


def ask(planner: AddressPlanner, state: ReplicatedState) -> AddressPlan | None:
    return planner.changed_plan(state, initial_situation("n1", incarnation=1), {"n1": 1}, 1000, 1_800_000_000)


def test_a_cluster_option_does_not_reload_stock_addresses() -> None:
    state, planner = make_state("heartbeat", "IPaddr2"), AddressPlanner("n1")
    plan = ask(planner, state)
    assert plan is not None and [address.resource for address in plan.addresses] == ["vip"]
    set_value(state, "crm_config", "maintenance", "true")
    with mock.patch.object(planner, "_load_configuration") as load:
        assert ask(planner, state) is None
    load.assert_not_called()
    assert ask(AddressPlanner("n1"), state) == plan


@pytest.mark.parametrize(
    ("primitive", "change"),
    [
        (("heartbeat", "IPaddr2"), ("resources", "ip", "192.0.2.2")),
        (("heartbeat", "IPaddr2", IP, "", "false"), ("rsc_defaults", "multiple", "stop_unexpected")),
        (("heartbeat", "IPaddr2", '<nvpair id-ref="shared"/>'), ("crm_config", "shared", "192.0.2.8")),
        (("heartbeat", "IPaddr2", IP, NIC_BY_RULE), ("nodes", "site", "east")),
        (("quorate", "address"), ("crm_config", "maintenance", "true")),
    ],
    ids=["parameter", "default", "reference", "rule", "maintenance"],
)
def test_a_change_that_matters_gives_a_new_plan(primitive: tuple[str, ...], change: tuple[str, str, str]) -> None:
    state, planner = make_state(*primitive), AddressPlanner("n1")
    ask(planner, state)
    set_value(state, *change)
    plan = ask(planner, state)
    assert plan is not None and plan == ask(AddressPlanner("n1"), state)
