"""Tests that no configuration change affects the cluster settings, although they are stored in the CIB."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum import agreement
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME, apply_guarded, hide_internal_sets
from quorate.model.cib import Cib, Operation
from quorate.model.cib.patchset import create_patchset
from quorate.model.settings import ConfiguredNode, Quorum, UdpLink
from quorate.model.settings.agreed import SETTINGS_SET_ID, AgreedSettings, agreed_settings, is_configured_node
from quorate.model.settings.changes import rename_node
from tests.messages import has_message

CIB = b"""<cib admin_epoch="0" epoch="3" num_updates="0" validate-with="pacemaker-3.9"><configuration><crm_config>
<cluster_property_set id="cib-bootstrap-options"><nvpair id="a" name="maintenance-mode" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources/><constraints/></configuration><status/></cib>"""
FIRST = AgreedSettings(
    cluster="web",
    nodes=(ConfiguredNode(name="n1", id=1), ConfiguredNode(name="n2", id=2)),
    links=(UdpLink(name="net0", port=5405, addresses={"n1": "10.0.0.1", "n2": "10.0.0.2"}),),
    engine="heartbeat",
    token_ms=1000,
    quorum=Quorum(two_node=True, wait_for_all=True),
    epoch=1,
    cluster_id="mine",
)
BY_HAND = b"<crm_config>" + agreement.settings_xml("{}") + b"</crm_config>"


def step(cib: Cib, following: AgreedSettings, client: str = INTERNAL_CLIENT_NAME) -> str:
    """Apply a settings change, and return why it was refused, or "" if it was accepted."""
    change = agreement.settings_change_entry(following, request="r", node="n1", at=0, client=client)
    operation = Operation(kind=change.kind, section=change.section, xml=change.xml, allow_create=True, client=client)
    return apply_guarded(cib, operation).message


@pytest.fixture
def cib() -> Cib:
    document = Cib.parse(CIB)
    assert step(document, FIRST) == ""
    assert agreed_settings(document) == FIRST
    return document


def foreign() -> bytes:
    other = agreement.settings_xml(msgspec.structs.replace(FIRST, cluster_id="theirs").text)
    return CIB.replace(b"<crm_config>", b"<crm_config>" + other).replace(b'epoch="3"', b'epoch="9"')


@pytest.mark.parametrize(
    "change",
    (
        Operation(kind="replace", xml=CIB.replace(b'epoch="3"', b'epoch="9"')),
        Operation(kind="replace", xml=foreign()),
        Operation(kind="replace", section="crm_config", xml=b"<crm_config/>"),
        Operation(kind="erase", force=True),
        Operation(kind="delete", section="crm_config", xml=f'<cluster_property_set id="{SETTINGS_SET_ID}"/>'.encode()),
        Operation(kind="delete", xpath="//cluster_property_set"),
        Operation(kind="modify", section="crm_config", xml=BY_HAND, allow_create=True),
    ),
    ids=("all", "by another cluster's", "options", "erased", "deleted", "by path", "written by hand"),
)
def test_no_configuration_change_touches_the_settings(cib: Cib, change: Operation) -> None:
    before = cib.configuration.find(f"crm_config/*[@id='{SETTINGS_SET_ID}']")
    apply_guarded(cib, change)
    assert agreed_settings(Cib.parse(cib.serialize())) == agreed_settings(cib) == FIRST
    assert cib.find_id(SETTINGS_SET_ID) is before is not None


def test_a_document_cannot_introduce_the_first_settings() -> None:
    cib = Cib.parse(CIB)
    assert apply_guarded(cib, Operation(kind="replace", xml=foreign())).rc == 0
    assert agreed_settings(cib) is None


def test_readers_do_not_see_the_settings_and_their_patches_still_apply(cib: Cib) -> None:
    whole = cib.serialize()
    with hide_internal_sets(cib):
        shown = Cib.parse(cib.serialize())
    assert cib.serialize() == whole and SETTINGS_SET_ID.encode() not in shown.serialize()
    wanted = Cib.parse(shown.serialize().replace(b'value="false"', b'value="true"'))
    patch = create_patchset(shown, wanted, with_digest=True)
    assert apply_guarded(cib, Operation(kind="patch", xml=patch)).message == ""
    assert agreed_settings(cib) == FIRST and b'value="true"' in cib.serialize()


def test_the_settings_change_one_step_at_a_time(cib: Cib) -> None:
    wanted = msgspec.structs.replace(FIRST, token_ms=2000)
    first = agreement.begin_change(FIRST, wanted)
    late = agreement.begin_change(FIRST, msgspec.structs.replace(FIRST, token_ms=3000))
    assert has_message(step(Cib.parse(CIB), first), "refusals.settings-too-early")
    assert has_message(step(cib, msgspec.structs.replace(first, cluster_id="theirs")), "refusals.settings-foreign")
    assert has_message(step(cib, agreement.complete_change(first)), "refusals.settings-old")
    assert step(cib, first) == ""
    assert has_message(step(cib, late), "refusals.settings-under-way")
    assert step(cib, agreement.complete_change(first)) == ""
    assert has_message(step(cib, late), "refusals.settings-old", epoch="2")
    now = agreed_settings(cib)
    assert now is not None and (now.epoch, now.token_ms, now.previous_settings) == (2, 2000, None)


def test_a_removed_node_has_no_place_in_the_configuration(cib: Cib) -> None:
    first = agreement.begin_change(FIRST, msgspec.structs.replace(FIRST, nodes=FIRST.nodes[:1]))
    assert step(cib, first) == ""
    assert len(cib.configuration.findall("nodes/node")) == 2
    assert step(cib, agreement.complete_change(first)) == ""
    assert [node.get("uname") for node in cib.configuration.findall("nodes/node")] == ["n1"]


def test_a_node_has_its_new_name_everywhere_from_the_first_step_on(cib: Cib) -> None:
    here = b'<constraints><rsc_location id="here" rsc-pattern="web" node="n2" score="5"/></constraints>'
    apply_guarded(cib, Operation(kind="replace", section="constraints", xml=here))
    following = agreement.begin_change(FIRST, rename_node(FIRST, "n2", "db2"))
    for settings in (following, agreement.complete_change(following)):
        assert step(cib, settings) == ""
        assert [node.get("uname") for node in cib.configuration.iterfind("nodes/node")] == ["n1", "db2"]
        assert b'node="db2" score="5"' in cib.serialize()
        assert [is_configured_node(cib, name) for name in ("db2", "n2", "n3")] == [
            True,
            settings.previous_settings is not None,
            False,
        ]
