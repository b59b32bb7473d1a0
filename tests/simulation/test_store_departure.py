"""A node stays in the cluster until its store has ended the jobs under its claims, but not for ever."""

import pytest

from quorate.model.messages import protocol
from quorate.model.store import notes

from .outages import Outage


def set_notes(outage, *, delays_departure):
    serial, request = outage.cluster.new_request("store")
    value = notes.format_attribute(notes.StoreNotes(delays_departure=delays_departure))
    outage.cluster.ask(
        "n2", protocol.AttributeSet(serial=serial, request=request, name=notes.ATTRIBUTE, value=value, private=True)
    )


def stop_n2():
    outage = Outage(2)
    set_notes(outage, delays_departure=True)
    outage.nodes["n2"].ask_to_stop()
    outage.wait(20)
    return outage


def has_left(outage):
    return outage.nodes["n1"].manager.state.presence("n2").value == "left"


@pytest.mark.parametrize("is_store_done", [True, False])
def test_a_node_waits_for_its_store(is_store_done):
    outage = stop_n2()
    assert not has_left(outage)
    if is_store_done:
        set_notes(outage, delays_departure=False)
    outage.wait(1 if is_store_done else 30)
    assert has_left(outage)
