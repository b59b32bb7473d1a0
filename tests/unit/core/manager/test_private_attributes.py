"""Tests for `attrd_updater --private`: all nodes know the attribute, but it never appears in a CIB that a
client reads.
"""

from __future__ import annotations

import pytest

from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element
from quorate.model.messages import protocol

from .rig import ManagerRig

WHOLE = b"""<cib admin_epoch="0" epoch="9" num_updates="0"><configuration><crm_config/><nodes/><resources/><constraints/></configuration>
</cib>"""


@pytest.fixture
def alone() -> ManagerRig:
    rig = ManagerRig()
    rig.form()
    assert put(rig, "secret", "5", private=True) == 0
    return rig


def put(alone: ManagerRig, name: str, value: str | None, **more: bool) -> int:
    request = protocol.AttributeSet(serial=1, request=f"r{alone.now}", name=name, value=value, wait=True, **more)
    alone.now += 1
    return int(alone.ask(request).rc)


def value(alone: ManagerRig, name: str = "secret") -> list[str]:
    return [attribute.value for attribute in alone.ask(protocol.AttributeQuery(serial=1, name=name)).values]


def document(alone: ManagerRig) -> bytes:
    return bytes(alone.ask(protocol.StatusQuery(serial=1, cib=True)).cib)


def test_a_private_attribute_can_be_queried_and_is_in_no_document(alone: ManagerRig) -> None:
    assert value(alone) == ["5"]
    assert b"secret" not in document(alone) and b"private" not in document(alone)
    assert alone.ask(protocol.CibQuery(serial=1, xpath="//nvpair[@name='secret']")).rc != 0


def test_an_attribute_stays_private_whoever_sets_it_later_even_after_deletion(alone: ManagerRig) -> None:
    assert put(alone, "secret", "++") == 0 and value(alone) == ["6"]
    assert put(alone, "secret", None) == 0 and value(alone) == []
    assert put(alone, "secret", "7") == 0 and value(alone) == ["7"]
    assert put(alone, "se.*t", None, pattern=True) == 0 and value(alone) == []
    assert b"secret" not in document(alone)


def test_the_option_makes_no_attribute_private_that_the_cib_has(alone: ManagerRig) -> None:
    put(alone, "open", "1")
    put(alone, "open", "2", private=True)
    assert b'name="open" value="2"' in document(alone)


def test_changes_of_the_status_and_of_the_whole_cib_keep_private_attributes(alone: ManagerRig) -> None:
    for number, (kind, section, xml) in enumerate((("replace", None, WHOLE), ("modify", "status", b"<status/>"))):
        change = protocol.CibChange(
            serial=1, request=f"c{number}", kind=kind, section=section, xml=xml, allow_create=True
        )
        assert alone.ask(change).rc == 0
        assert value(alone) == ["5"]


def test_a_joining_member_gets_private_attributes_with_the_state(alone: ManagerRig) -> None:
    state = alone.manager.state
    assert b"secret" in ReplicatedState.decode(state.encode(), state.position).encode()


def test_an_attribute_of_one_node_is_not_looked_for_node_by_node(
    alone: ManagerRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Every member applies every update, and a ping resource on many nodes sends many."""
    state, usual = alone.manager.state, status.find_node_state
    lookups: list[str] = []
    for number in range(50):
        status.set_attribute(state.cib, f"other{number}", "pingd", "1")

    def counted(cib: Cib, name: str) -> Element | None:
        lookups.append(name)
        return usual(cib, name)

    for module in (status, status.actions, status.attributes, status.histories, status.nodes):
        monkeypatch.setattr(module, "find_node_state", counted)
    assert put(alone, "pingd", "1000") == 0
    assert value(alone, "pingd") == ["1000"] and 0 < len(lookups) < 25
