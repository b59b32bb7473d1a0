"""Test the scope of provisional changes, their marks, and the offer in a hello."""

import zlib
from types import SimpleNamespace

import pytest

from quorate.core.recording.masked import _Masker
from quorate.core.replication.provisional import build_offer
from quorate.core.replication.provisional_scope import changes_only_harmless_services
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.entries import Position
from quorate.model.state import history

DOCUMENT = """<cib admin_epoch="0" epoch="1" num_updates="0"><configuration>
<crm_config><cluster_property_set id="options"><nvpair id-ref="shared"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes>
<resources><primitive id="power" class="stonith" type="fence_ipmilan"/>
<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="meta">
<nvpair id="overlap" name="overlap" value="harmless"/><nvpair id="shared" name="stonith-enabled" value="true"/>
<nvpair id="password" name="password" value="sesame"/>
</meta_attributes></primitive></resources><constraints/></configuration><status/></cib>"""
BASE = Position(5, 2)


@pytest.mark.parametrize(
    ("old", "new", "is_allowed"),
    [
        ("Dummy", "nginx", True),
        ("Dummy", "Filesystem", False),
        ("</resources>", '<primitive id="db" class="lsb" type="db"/></resources>', False),
        ("fence_ipmilan", "fence_dummy", False),
        ('value="true"', 'value="false"', False),
        ('admin_epoch="0"', 'admin_epoch="9"', False),
        ('<node id="1" uname="n1"/>', "", False),
    ],
)
def test_the_scope_is_the_same_in_both_directions(old, new, is_allowed):
    before, after = Cib.parse(DOCUMENT.encode()), Cib.parse(DOCUMENT.replace(old, new).encode())
    assert changes_only_harmless_services(before, after) == changes_only_harmless_services(after, before) == is_allowed


def test_many_changes_keep_their_base_on_disk():
    lineages = confirmed = history.with_change((), BASE, "first")
    for index in range(3, 100):
        lineages = history.with_provisional_change(lineages, Position(5, index), str(index))
    lineages = history.parse_lineages_comment(history.format_lineages_comment(lineages))
    assert history.without_provisional_changes(lineages, Position(5, 99)) == BASE
    assert history.without_provisional_changes(lineages, Position(6, 0)) == Position(6, 0)
    assert history.contains_all_changes(lineages, confirmed) and history.changes_since(lineages, BASE) == 97


def test_a_report_masks_the_secrets_of_an_offer():
    lineages = history.with_provisional_change((), BASE, "change")
    offer = build_offer(ReplicatedState(cib=Cib.parse(DOCUMENT.encode()), position=BASE, lineages=lineages))
    masker = _Masker(SimpleNamespace(mask_xml=lambda xml: xml.replace(b"sesame", b"masked")))
    document = zlib.decompress(masker.mask_value(offer, "provisional_cib"))
    assert b"sesame" not in document and history.parse_lineages_comment(document) == lineages
