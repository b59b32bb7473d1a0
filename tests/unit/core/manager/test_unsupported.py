"""Tests that an unsupported configuration is refused on entry with a remedy, and that what is already stored stays."""

from __future__ import annotations

import pytest

from tests.messages import has_message
from tests.unit.core.manager.requests_helpers import change
from tests.unit.core.manager.rig import ManagerRig

REMOTE = b'<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
GUEST = (
    b'<primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="vm-m">'
    b'<nvpair id="vm-r" name="remote-node" value="inside"/></meta_attributes></primitive>'
)
INSIDE = (
    b'<bundle id="b"><rkt image="x"/><network ip-range-start="10.0.0.9"/>'
    b'<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></bundle>'
)
FILLED = INSIDE.replace(b"rkt", b"podman")
PLAIN = b'<bundle id="b"><podman image="x"/></bundle>'


def resources(xml: bytes) -> bytes:
    return b"<resources>" + xml + b"</resources>"


def test_an_unsupported_configuration_is_refused_with_a_remedy() -> None:
    node = ManagerRig()
    node.form()
    answer = node.ask(change(1, resources(INSIDE), section="resources"))
    assert answer.rc == 78 and has_message(answer.message, "configuration.in-bundle") and "--force" in answer.message
    place = b'<change operation="create" path="/cib/configuration/resources" position="0">'
    created = b'<diff format="2">' + place + INSIDE + b"</change></diff>"
    assert has_message(node.ask(change(2, created, section="resources")).message, "configuration.in-bundle")


@pytest.mark.parametrize("xml", [REMOTE, GUEST, PLAIN, FILLED])
def test_remote_nodes_guests_and_bundles_are_accepted(xml: bytes) -> None:
    node = ManagerRig()
    node.form()
    assert node.ask(change(1, resources(xml), section="resources")).rc == 0


def test_a_stored_unsupported_configuration_can_be_changed_and_loaded_again() -> None:
    node = ManagerRig()
    node.form()
    assert node.ask(change(1, resources(INSIDE), section="resources", forced=True)).rc == 0
    described = INSIDE.replace(b'id="web"', b'id="web" description="old"')
    assert node.ask(change(2, resources(described), section="resources")).rc == 0


def test_a_remote_node_has_a_name_of_its_own() -> None:
    node = ManagerRig()
    node.form()
    for serial, xml in enumerate((REMOTE.replace(b'"far"', b'"n1"'), GUEST.replace(b'"inside"', b'"n1"')), start=1):
        answer = node.ask(change(serial, resources(xml), section="resources", forced=True))
        assert answer.rc == 78 and has_message(answer.message, "refusals.name-taken", node="n1")
