"""Which evidence decides whether a node is unplugged, and what is logged. `tests/simulation/test_unplugged.py` has the
grid of cablings.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.arbitration.own_carrier import LINK_FAULT_DURATION_NS, OwnCarrier


def heartbeat_nic(has_carrier: bool) -> ev.NicsChanged:
    return ev.NicsChanged(nics=(ev.Nic(name="eth0", has_carrier=has_carrier, has_heartbeats=True),))


def test_send_errors_count_only_while_the_nics_are_unknown() -> None:
    carrier = OwnCarrier(("net0", "net1"))
    carrier.on_send_error("net0", 0)
    assert not carrier.is_unplugged(0)
    carrier.on_send_error("net1", 0)
    assert carrier.is_unplugged(0) and not carrier.is_unplugged(LINK_FAULT_DURATION_NS)
    carrier.on_nics_changed(heartbeat_nic(True))
    assert not carrier.is_unplugged(0), "a firewall causes send errors too"
    carrier.on_nics_changed(ev.NicsChanged(nics=()))
    assert carrier.is_unplugged(0)


def test_a_virtual_ip_has_no_carrier_if_either_source_says_so() -> None:
    for in_table, in_list in ((True, False), (False, True), (True, True)):
        carrier = OwnCarrier()
        carrier.on_nics_changed(ev.NicsChanged(nics=(ev.Nic(name="br0", has_carrier=in_list),)))
        carrier.on_nics_changed(ev.ClientCarrierChanged(has_carrier=in_table, nics=("br0",)))
        assert carrier.is_unplugged(0) != (in_table and in_list)


def test_one_virtual_ip_with_a_carrier_is_enough_even_on_a_nic_that_is_not_listed() -> None:
    carrier = OwnCarrier()
    carrier.on_nics_changed(heartbeat_nic(False))
    carrier.on_nics_changed(ev.ClientCarrierChanged(has_carrier=True, nics=("eth0", "veth1")))
    assert not carrier.is_unplugged(0)


def test_each_change_is_logged_once() -> None:
    carrier = OwnCarrier()
    reports = [
        report for state in (True, True, False, False, True) for report in carrier.on_nics_changed(heartbeat_nic(state))
    ]
    assert [report.code for report in reports] == ["client-nics", "client-nics-down", "client-nics"]
    assert reports[1].fields == {"heartbeat_nics": "eth0"}
